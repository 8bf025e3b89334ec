"""Checks tokens in this process, without asking a node about any of them."""

from __future__ import annotations

import asyncio
import concurrent.futures
import hashlib
import os
import threading
import time
import weakref
from dataclasses import dataclass
from typing import Any, Callable, Dict, Iterable, List, Mapping, Optional, Sequence, Tuple, TypeVar, Union

from . import _proofs
from ._claims import MAX_LIFETIME, MAX_TOKEN, Claims, Parsed, parse
from ._client import Client, Cluster
from ._clock import boot_clock
from ._follower import Follower, KeySet
from ._settings import Credentials
from ._signatures import minted, need_signatures
from ._transport import Call, Identify, finished
from .errors import ConfigurationError, NotFresh, TokenError

MAX_LEEWAY = 60.0  # seconds; revocations are kept that much longer than tokens live
MAX_SKEW = 2000  # milliseconds that a token's time of issue may lie in the future
CACHED_TOKENS = 1 << 13  # whose signature is remembered
START_SECONDS = 5.0  # in which a call waits for what a new validator has to learn first
DEFAULT_TIMEOUT = 5.0

T = TypeVar("T")

Headers = Union[Mapping[str, str], Iterable[Tuple[str, str]]]


@dataclass(frozen=True)
class Shown:
    """How a token came with a request."""

    scheme: str  # of the Authorization header: Bearer or DPoP
    token: str  # the rest of that header
    proofs: Sequence[str] = ()  # every DPoP header
    method: str = ""  # of the request
    urls: Sequence[str] = ()  # under which the request may have been sent, without query


@dataclass(frozen=True)
class ValidatorState:
    """The status of a validator, for people and for health checks."""

    fresh: bool
    remaining: float  # seconds of the lease
    reason: str  # why it is not fresh
    node: str  # whose stream is followed; empty: none at the moment
    index: int  # up to which everything is known
    handles: int  # known to be revoked


class _Cache:
    """Tokens whose signature held, by the hash of their text. It does not cover times, keys or revocations.

    What was not used since half of the places were taken anew is forgotten. Only tokens that nodes have signed get in,
    so callers cannot fill it with noise.
    """

    def __init__(self) -> None:
        self._young: Dict[bytes, Parsed] = {}
        self._old: Dict[bytes, Parsed] = {}

    def find(self, digest: bytes) -> Optional[Parsed]:
        found = self._young.get(digest)
        if found is None:
            found = self._old.get(digest)
            if found is not None:
                self.add(digest, found)
        return found

    def add(self, digest: bytes, token: Parsed) -> None:
        if len(self._young) >= CACHED_TOKENS // 2:
            self._old, self._young = self._young, {}
        self._young[digest] = token


class _Checker:
    """What both validators have in common: all but how they wait."""

    def __init__(
        self,
        audience: str,
        client: Optional[Cluster] = None,
        *,
        credentials: Optional[Credentials] = None,
        issuer: str = "",
        leeway: float = 0.0,
        urls: Sequence[str] = (),
        now: Callable[[], float] = time.time,
        boot: Optional[Callable[[], float]] = None,
    ) -> None:
        if not isinstance(audience, str) or not audience:
            raise ValueError("a validator needs an audience: a token that is meant for others must not be accepted")
        if not 0 <= leeway <= MAX_LEEWAY:
            raise ValueError(f"leeway is {leeway} s; it must be between 0 and {MAX_LEEWAY:.0f}")
        if isinstance(urls, str):
            raise TypeError("urls is a list of strings, not one string")
        need_signatures()
        client = client or Client.from_environment()
        self._caller = client._transport
        self._tls = client._tls
        try:
            self._caller.headers(Call("GET", "", identify=Identify.EITHER, credentials=credentials))
        except ConfigurationError:
            raise ConfigurationError(
                "a validator needs the application's credentials: set DEPUTY_CLIENT_ID and DEPUTY_CLIENT_SECRET, or give"
                " credentials=…"
            ) from None
        self._credentials = credentials
        self._audience = audience
        self._issuer = issuer
        self._leeway = int(leeway * 1000)
        self._urls = [url.rstrip("/") for url in urls]
        self._wall = now
        self._boot = boot or boot_clock()
        self._lock = threading.Lock()
        self._follower: Optional[Follower] = None
        self._forked = False  # it ran in the process that this one was forked from
        self._parents: Optional[Follower] = None  # kept as it is: its connections are the parent's to close
        self._begin()
        _alive.add(self)

    def _begin(self) -> None:
        self._cache = _Cache()
        self._seen = _proofs.Replay()
        self._started = self._now()  # proofs from before may have been seen by another process

    def start(self) -> None:
        """Begins to follow the cluster, in a thread of its own, until :meth:`close`. It does not wait: see
        :meth:`ready`. Where it runs already, nothing happens."""
        with self._lock:
            if self._follower is None:
                follower = Follower(self._caller, self._tls, self._credentials, self._issuer, self._wall, self._boot)
                follower.start()
                self._follower, self._forked = follower, False
                # If it is never closed, its thread ends with the validator, or with the process.
                self._finalizer = weakref.finalize(self, follower.stop)

    @property
    def accepts_bound(self) -> bool:
        """Whether tokens that are bound to a key can be accepted: it has the URLs that proofs must be for."""
        return bool(self._urls)

    def state(self) -> ValidatorState:
        """Describes the validator as it is now."""
        follower = self._follower
        if follower is None:
            return ValidatorState(False, 0.0, "it does not run", "", 0, 0)
        fresh = follower.fresh
        reason = "" if fresh else follower.why()
        return ValidatorState(fresh, follower.remaining, reason, follower.node, follower.at.index, len(follower.revoked))

    def _stop(self) -> None:
        with self._lock:
            follower, self._follower, self._forked = self._follower, None, False
        if follower is not None:
            self._finalizer()

    def _after_fork(self) -> None:
        """In the child there is no thread that follows. The next call begins anew."""
        self._lock = threading.Lock()
        if self._follower is not None:
            self._finalizer.detach()
            self._parents, self._follower, self._forked = self._follower, None, True
        self._begin()

    def _now(self) -> int:
        return int(self._wall() * 1000)

    def _running(self) -> Follower:
        follower = self._follower
        if follower is None and self._forked:
            self.start()
            follower = self._follower
        if follower is None:
            raise NotFresh("it does not run; start it")
        return follower

    async def _result(self, future: "concurrent.futures.Future[T]", seconds: float) -> Optional[T]:
        """Waits for what the follower does, and returns None where that takes too long."""
        raise NotImplementedError

    async def _ready(self, timeout: float) -> None:
        follower = self._running()
        if not follower.fresh:
            await self._result(follower.submit(follower.become_fresh()), timeout)
        if not follower.fresh:
            raise NotFresh(follower.why())

    async def _plain(self, token: str, timeout: float) -> Claims:
        def unbound(claims: Claims) -> None:
            if claims.confirmation:
                raise TokenError("proof", "it is bound to a key, whose possession was not shown", claims)

        return await self._check(token, unbound, timeout)

    async def _request(self, method: str, path: str, headers: Headers, timeout: float) -> Claims:
        return await self._shown(read_request(method, path, headers, self._urls), timeout)

    async def _shown(self, shown: Shown, timeout: float) -> Claims:
        scheme = shown.scheme.lower()
        if scheme not in ("bearer", "dpop"):
            raise TokenError("missing", "the request must have one Authorization header, which is Bearer or DPoP")
        if not shown.token:
            raise TokenError("missing", "the Authorization header holds no token")

        def proved(claims: Claims) -> None:
            if claims.confirmation and scheme != "dpop":
                raise TokenError("proof", "it is bound to a key, and was shown as if it were not", claims)
            if not claims.confirmation and scheme == "dpop":  # RFC 9449 section 7.1
                raise TokenError("proof", "it is not bound to a key, and was shown as if it were", claims)
            if claims.confirmation:
                self._prove(claims, shown)

        return await self._check(shown.token, proved, timeout)

    def _prove(self, claims: Claims, shown: Shown) -> None:
        """Holds a request to the proof that it must carry."""
        if not shown.urls:
            why = "it is bound to a key, but this validator has no URLs to check proofs against: pass urls=[…]"
            raise TokenError("proof", why, claims)
        if len(shown.proofs) != 1:
            raise TokenError("proof", "it is bound to a key: the request must have one DPoP header, with a proof", claims)
        rules = _proofs.Rules(shown.method, shown.urls, shown.token, claims.confirmation, self._started)
        try:
            _proofs.verify(shown.proofs[0], rules, self._seen, self._now())
        except _proofs.Refused as e:
            raise TokenError("proof", str(e), claims) from None
        except _proofs.Full:
            raise NotFresh("it can't remember more proofs at the moment") from None

    async def _check(self, token: str, also: Callable[[Claims], None], timeout: float) -> Claims:
        """Checks the token, what is asked of it besides, and last the lease."""
        follower = self._running()
        left = START_SECONDS - (time.monotonic() - follower.began)
        if not follower.was_fresh and left > 0:
            await self._result(follower.submit(follower.become_fresh()), min(left, timeout))
        held = follower.lease  # noted first: one that is won meanwhile does not cover the earlier checks
        claims = await self._authentic(follower, token, timeout)
        if not claims.has_audience(self._audience):
            raise TokenError("audience", f"it is not meant for {self._audience}", claims)
        also(claims)
        if follower.holds(held):
            return claims
        # It may have taken long, such as to ask for keys. What may have changed meanwhile is looked at once more.
        held = follower.lease
        if held.until:
            claims = self._verify(follower, token)
            if follower.holds(held):
                return claims
        raise NotFresh(follower.why())

    async def _authentic(self, follower: Follower, token: str, timeout: float) -> Claims:
        """Verifies a token by the keys that are known, and asks for them where they may be too old."""
        if follower.keys.ring is None:
            raise NotFresh(follower.why())
        try:
            return self._verify(follower, token)
        except TokenError as e:
            if e.reason != "unknown-key":
                raise
        # A node may have joined since. Only keys that were asked for after the token was shown can prove that none has.
        failed = await self._result(follower.submit(follower.refresh_keys()), timeout)
        try:
            return self._verify(follower, token)
        except TokenError as e:
            if e.reason != "unknown-key" or failed == "":
                raise
        why = failed or "there was no time to ask for them"
        raise NotFresh(f"the token's key is not among those that are known: {why}")

    def _verify(self, follower: Follower, token: str) -> Claims:
        """Looks at form, key, signature, times, issuer and handles, in this order. Form and signature of the same text
        are checked once while the cache remembers them, all else every time."""
        if len(token) > MAX_TOKEN:
            raise TokenError("too-long", f"at most {MAX_TOKEN} characters are allowed")
        keys = follower.keys
        digest = hashlib.sha256(token.encode("utf-8", "surrogatepass")).digest()
        parsed = self._cache.find(digest)
        if parsed is None:
            parsed = parse(token)
            key = (keys.ring or {}).get(parsed.claims.kid)
            if key is None:
                raise _unknown_key(parsed)
            if key.algorithm != parsed.algorithm or not minted(key, parsed.signature, parsed.signed):
                raise TokenError("signature", f"key {parsed.claims.kid} did not sign it")
            self._cache.add(digest, parsed)
        elif parsed.claims.kid not in (keys.ring or {}):
            raise _unknown_key(parsed)
        self._judge(follower, keys, parsed)
        return parsed.claims

    def _judge(self, follower: Follower, keys: KeySet, token: Parsed) -> None:
        """Decides what can change from one moment to the next. The handles come last, so that nothing done here can make
        the answer about them older."""
        claims = token.claims
        if not 0 < token.expires - token.issued <= MAX_LIFETIME:
            raise TokenError(
                "lifetime", f"it lives {token.expires - token.issued} seconds; 1 to {MAX_LIFETIME} are allowed", claims
            )
        now = self._now()
        if token.issued * 1000 > now + MAX_SKEW:
            raise TokenError("not-yet", f"it was issued at {claims.issued_at}, which is in the future here", claims)
        if now >= token.expires * 1000 + self._leeway:
            raise TokenError("expired", f"it ended at {claims.expires_at}", claims)
        if claims.issuer != keys.issuer:
            raise TokenError("issuer", f"its issuer is {claims.issuer}; it must be {keys.issuer}", claims)
        if follower.revoked.any(token.hidden):
            for handle, hidden in zip(claims.handles, token.hidden):
                if follower.revoked.any((hidden,)):
                    raise TokenError("revoked", f"handle {handle} is revoked", claims, handle)
            raise TokenError("revoked", "", claims)


class Validator(_Checker):
    """Checks tokens in this process, without asking a node about any of them.

        with deputy.Validator("https://company.zendesk.com") as validator:
            claims = validator.validate(token)

    It follows the nodes' public keys and the revocation stream, and trusts itself only while it holds a lease: proof, by
    a node that holds one itself, that it has received everything that was committed at some instant less than the
    cluster's lease ago. So where the nodes can't be reached, or this process was paused, it raises
    :class:`deputy.NotFresh`, for which a service answers 503; it accepts no token whose revocation was committed longer
    ago than that. A token that is not good is a :class:`deputy.TokenError`, for which a service answers 401.

    ``audience`` is the URI of the application that tokens must be for. ``client`` knows the nodes and has an API token
    with a role that may follow revocations, or there are ``credentials``, the application's own; without a client both
    come from the environment. ``issuer`` is what tokens must have, or else what the nodes name. ``leeway`` is how many
    seconds after its end a token is accepted, at most 60. ``urls`` are those under which this service is reached: they
    are needed for tokens that are bound to a key, whose proofs name the URL that they are for.

    Keep one for the process. It may be used from several threads, and after a fork.
    """

    def close(self) -> None:
        """Ends what :meth:`start` began. From then on nothing is known."""
        self._stop()

    def ready(self, timeout: float = 30.0) -> None:
        """Returns once the validator holds a valid lease, or raises :class:`deputy.NotFresh` after so many
        seconds, which explains why it can't."""
        finished(self._ready(timeout))

    def validate(self, token: str, *, timeout: float = DEFAULT_TIMEOUT) -> Claims:
        """Returns the claims of a token that is good now. One that is bound to a key (RFC 9449) is refused: see
        :meth:`validate_request`. It waits only where the validator was just started, and where the token names a key that
        is unknown: for so many seconds at most."""
        return finished(self._plain(token, timeout))

    def validate_request(self, method: str, path: str, headers: Headers, *, timeout: float = DEFAULT_TIMEOUT) -> Claims:
        """Is :meth:`validate` for the token in a request's Authorization header. ``path`` is as it was sent, escaped.

        A token that is bound to a key is accepted with the scheme DPoP alone, and with a proof of possession that is for
        this request at one of the validator's ``urls``, from about now, and was not seen before in this process. Any
        other token is accepted with the scheme Bearer alone."""
        return finished(self._request(method, path, headers, timeout))

    def validate_shown(self, shown: Shown, *, timeout: float = DEFAULT_TIMEOUT) -> Claims:
        """Is :meth:`validate_request` for what was read already."""
        return finished(self._shown(shown, timeout))

    async def _result(self, future: "concurrent.futures.Future[T]", seconds: float) -> Optional[T]:
        try:
            return future.result(seconds)
        except concurrent.futures.TimeoutError:
            future.cancel()
            return None
        except concurrent.futures.CancelledError:
            raise NotFresh("it does not run any more") from None

    def __enter__(self) -> "Validator":
        self.start()
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()


class AsyncValidator(_Checker):
    """:class:`deputy.Validator` for asyncio, with the same arguments and the same guarantees.

        async with deputy.AsyncValidator("https://company.zendesk.com") as validator:
            claims = await validator.validate(token)

    What it follows it follows in a thread of its own, so that it stays fresh however busy the event loop is.
    """

    async def close(self) -> None:
        """Ends what :meth:`start` began. From then on nothing is known."""
        await asyncio.get_running_loop().run_in_executor(None, self._stop)

    async def ready(self, timeout: float = 30.0) -> None:
        """See :meth:`deputy.Validator.ready`."""
        await self._ready(timeout)

    async def validate(self, token: str, *, timeout: float = DEFAULT_TIMEOUT) -> Claims:
        """See :meth:`deputy.Validator.validate`."""
        return await self._plain(token, timeout)

    async def validate_request(
        self, method: str, path: str, headers: Headers, *, timeout: float = DEFAULT_TIMEOUT
    ) -> Claims:
        """See :meth:`deputy.Validator.validate_request`."""
        return await self._request(method, path, headers, timeout)

    async def validate_shown(self, shown: Shown, *, timeout: float = DEFAULT_TIMEOUT) -> Claims:
        """See :meth:`deputy.Validator.validate_shown`."""
        return await self._shown(shown, timeout)

    async def _result(self, future: "concurrent.futures.Future[T]", seconds: float) -> Optional[T]:
        mine = asyncio.wrap_future(future)
        try:
            done, _ = await asyncio.wait((mine,), timeout=seconds)
        except asyncio.CancelledError:
            mine.cancel()
            raise
        if not done:
            mine.cancel()
            return None
        if mine.cancelled():
            raise NotFresh("it does not run any more")
        return mine.result()

    async def __aenter__(self) -> "AsyncValidator":
        self.start()
        return self

    async def __aexit__(self, *_: Any) -> None:
        await self.close()


def read_request(method: str, path: str, headers: Headers, urls: Iterable[str]) -> Shown:
    """Reads how a request shows its token. Two Authorization headers are none: something else on the way may have looked
    at the other one."""
    pairs: List[Tuple[str, str]] = list(headers.items()) if isinstance(headers, Mapping) else list(headers)
    credentials = [value for name, value in pairs if name.lower() == "authorization"]
    scheme, _, token = credentials[0].partition(" ") if len(credentials) == 1 else ("", "", "")
    proofs = [value for name, value in pairs if name.lower() == "dpop"]
    return Shown(scheme, token.strip(" "), proofs, method, [url + path for url in urls])


def _unknown_key(token: Parsed) -> TokenError:
    return TokenError("unknown-key", f"no node has key {token.claims.kid}")


_alive: "weakref.WeakSet[_Checker]" = weakref.WeakSet()


def _after_fork() -> None:
    for validator in list(_alive):
        validator._after_fork()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
