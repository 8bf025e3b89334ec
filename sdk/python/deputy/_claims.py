"""Token claims, parsed as strictly as nodes parse them.

A token has one spelling: compact JSON without escapes in base64url without padding, every claim known, none twice.
Whatever could mean two things to two readers is refused before its signature is looked at. The file DESIGN.md of the Go
package ``tokens`` has that language and the reasons.
"""

from __future__ import annotations

import base64
import binascii
import functools
import hashlib
import json
import re
from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import Any, Callable, Dict, Iterable, List, NamedTuple, Optional, Tuple

from .errors import TokenError

MAX_TOKEN = 4 << 10  # characters
MAX_LIFETIME = 24 * 3600  # seconds from iat to exp
MAX_TIME = 253402300799  # the last second of the year 9999

_MAX_CHAIN = 2  # agents in one chain
_MAX_ANCESTRY = 8 * _MAX_CHAIN
_MAX_AUDIENCES = 64
_MAX_URI = 256
_MAX_SCOPES = 256
_MAX_SCOPE = 128
_MAX_PRINCIPAL = 255
_MAX_NAME = 64
_MAX_GENERATION = 2**64 - 1
MAX_HANDLE = len("usr_") + _MAX_PRINCIPAL + len("#") + 20
_MAX_CONSENT = len("cns_") + _MAX_NAME + len("/") + _MAX_PRINCIPAL

ALGORITHMS = ("EdDSA", "ES256")
_AGENT_TYPES = ("autonomous", "user-delegated", "scheduled")
_SIGNATURE = 64  # bytes, of either algorithm

EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)

_PLAIN = re.compile(r"[ -\[\]-~]*")  # ASCII from the space on, without the backslash that begins an escape
_THUMBPRINT = re.compile(r"[0-9A-Za-z_-]{43}")
_NAME = re.compile(r"[a-z0-9](?:[a-z0-9._-]{0,62}[a-z0-9])?")
_ID = r"[0-7][0-9a-hjkmnp-tv-z]{25}"
_SESSION = re.compile("ses_" + _ID)
_ID_HANDLE = re.compile("(?:ses|dlg|crd|tok)_" + _ID)
_GENERATION_HANDLE = re.compile(r"(?:agt|usr)_.+#(0|[1-9][0-9]{0,19})")

_REQUIRED = frozenset(("iss", "sub", "aud", "client_id", "iat", "exp", "jti", "sid", "anc", "agent_type"))
_KNOWN = _REQUIRED | {"scope", "act", "cnf"}


@dataclass(frozen=True)
class Claims:
    """The claims of a token. Times are aware datetimes in UTC."""

    issuer: str
    subject: str  # the principal, or the first agent of the chain in an autonomous session
    audience: Tuple[str, ...]
    client_id: str  # the agent that acts now
    scopes: Tuple[str, ...]
    issued_at: datetime
    expires_at: datetime  # the token is dead from then on
    jti: str
    session_id: str
    actors: Tuple[str, ...]  # the chain of `act`, newest first
    ancestry: Tuple[str, ...]  # as in `anc`
    agent_type: str
    kid: str
    confirmation: str = ""  # thumbprint of the key whose holder alone may use the token; empty: its bearer may
    principal: str = ""  # the human that the token acts for; empty for an autonomous run

    @property
    def handles(self) -> Tuple[str, ...]:
        """Every handle that the token rests on: its ancestry and the handle of its signing key."""
        return (*self.ancestry, "key_" + self.kid)

    def has_audience(self, uri: str) -> bool:
        """Reports whether the token is meant for the audience."""
        return uri in self.audience

    def allows(self, *scopes: str) -> bool:
        """Reports whether the token has all of the scopes."""
        return all(scope in self.scopes for scope in scopes)


class Parsed(NamedTuple):
    """A well-formed token whose signature has not been looked at."""

    claims: Claims
    issued: int  # seconds since the epoch
    expires: int
    hidden: Tuple[str, ...]  # the handles, as a revocation set has them
    algorithm: str
    signed: bytes
    signature: bytes


class _Malformed(Exception):
    pass


def parse(token: str) -> Parsed:
    """Reads a token, or raises :class:`deputy.TokenError`. It verifies nothing."""
    if len(token) > MAX_TOKEN:
        raise TokenError("too-long", f"at most {MAX_TOKEN} characters are allowed")
    try:
        segments = token.split(".")
        if len(segments) != 3:
            raise _Malformed("it has not three segments")
        signature = _decode(segments[2])
        if len(signature) != _SIGNATURE:
            raise _Malformed(f"its signature has not the {_SIGNATURE} bytes of those that nodes make")
        algorithm, kid = _header(segments[0])
        text = _json(_decode(segments[1]))
        claims = _claims(text, kid)
    except _Malformed as e:
        raise TokenError("malformed", str(e)) from None
    signed = f"{segments[0]}.{segments[1]}".encode("ascii")
    hidden = tuple(hide(handle) for handle in claims.handles)
    return Parsed(claims, text["iat"], text["exp"], hidden, algorithm, signed, signature)


def hide(handle: str) -> str:
    """The handle without the name of an agent or a principal, as revocations name it to those who only compare."""
    if not handle.startswith(("agt_", "usr_", "cns_")):
        return handle
    return "sha256_" + encode(hashlib.sha256(handle.encode()).digest())


def encode(data: bytes) -> str:
    """Writes base64url without padding."""
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode("ascii")


def decode(text: str) -> bytes:
    """Reads base64url in its only spelling, or raises ValueError: no padding, no other characters, unused bits zero."""
    data = base64.urlsafe_b64decode(text + "=" * (-len(text) % 4))
    if encode(data) != text:
        raise ValueError("not base64url in its only spelling")
    return data


def _decode(segment: str) -> bytes:
    try:
        return decode(segment)
    except (ValueError, binascii.Error):
        raise _Malformed("a segment is not base64url in its only spelling") from None


def _json(data: bytes) -> Dict[str, Any]:
    """Reads an object of the JSON that nodes write. What is written again as it was read had no white space, no escape,
    and no number in another spelling."""
    text = data.decode("latin-1")
    if not _PLAIN.fullmatch(text):
        raise _Malformed("it holds an escape, or what is not visible ASCII")
    try:
        value = json.loads(text, object_pairs_hook=_unique)
        same = json.dumps(value, separators=(",", ":")) == text
    except (ValueError, RecursionError):
        raise _Malformed("it is not JSON, or has a name twice") from None
    if not same or not isinstance(value, dict):
        raise _Malformed("it is not an object in compact JSON")
    return value


def _unique(pairs: List[Tuple[str, Any]]) -> Dict[str, Any]:
    members = dict(pairs)
    if len(members) != len(pairs):
        raise ValueError("a name is there twice")
    return members


@functools.lru_cache(maxsize=256)  # nodes write one header for each of their keys
def _header(segment: str) -> Tuple[str, str]:
    """Wants alg, kid and typ and nothing else, and returns the first two. A header that names a key in any other way,
    or asks for processing, is refused by that rule."""
    header = _json(_decode(segment))
    if header.keys() != {"alg", "kid", "typ"}:
        raise _Malformed("its header has other members than alg, kid and typ")
    if header["alg"] not in ALGORITHMS:
        raise _Malformed(f"its alg is none of {', '.join(ALGORITHMS)}")
    if header["typ"] != "at+jwt":
        raise _Malformed("its typ is not at+jwt")
    return header["alg"], _thumbprint("kid", header["kid"])


def _claims(text: Dict[str, Any], kid: str) -> Claims:
    unknown = text.keys() - _KNOWN
    if unknown:
        raise _Malformed(f"claim {min(unknown)[:32]!r} is not one of Deputy's")
    missing = _REQUIRED - text.keys()
    if missing:
        raise _Malformed(f"claim {min(missing)!r} is missing")
    audience = text["aud"]
    if not isinstance(audience, list):
        audience = [audience]
    if not 1 <= len(audience) <= _MAX_AUDIENCES:
        raise _Malformed(f"aud has not 1 to {_MAX_AUDIENCES} values")
    actors = _actors(text["act"]) if "act" in text else []
    ancestry = _list("anc", text["anc"])
    if len(ancestry) > _MAX_ANCESTRY:
        raise _Malformed(f"anc has more than {_MAX_ANCESTRY} handles")
    for handle in ancestry:
        _check_handle(handle)
    confirmation = ""
    if "cnf" in text:
        if not isinstance(text["cnf"], dict) or text["cnf"].keys() != {"jkt"}:
            raise _Malformed(
                "cnf has another member than jkt"
            )  # another way to bind a token, which this package does not support
        confirmation = _thumbprint("jkt", text["cnf"]["jkt"])
    if text["agent_type"] not in _AGENT_TYPES:
        raise _Malformed("agent_type is unknown")
    subject = _text("sub", text["sub"], _MAX_PRINCIPAL)
    has_principal = any(handle.startswith("usr_") for handle in ancestry)
    claims = Claims(
        issuer=_text("iss", text["iss"], _MAX_URI),
        subject=subject,
        audience=tuple(_text("aud", uri, _MAX_URI) for uri in audience),
        client_id=_name("client_id", text["client_id"]),
        scopes=_scopes(text["scope"]) if "scope" in text else (),
        issued_at=_time("iat", text["iat"]),
        expires_at=_time("exp", text["exp"]),
        jti=_text("jti", text["jti"], _MAX_URI),
        session_id=_match("sid", text["sid"], _SESSION),
        actors=tuple(actors),
        ancestry=tuple(ancestry),
        agent_type=text["agent_type"],
        kid=kid,
        confirmation=confirmation,
        principal=subject if has_principal else "",
    )
    _link(claims)
    return claims


def _link(c: Claims) -> None:
    """Holds the claims to each other. A token whose ancestry left out one of its actors could not be stopped by stopping
    that actor, so such a token is refused, even with a valid signature."""
    if c.session_id != "ses_" + c.jti:
        raise _Malformed("jti is not the end of sid")
    if c.session_id not in c.ancestry:
        raise _Malformed("anc lacks the session of sid")
    chain = [*reversed(c.actors)]
    if not c.principal:
        chain.insert(0, c.subject)
    elif not _has_generation("usr_", c.subject, c.ancestry):
        raise _Malformed("anc lacks the principal of sub")
    elif not any(handle.startswith("dlg_") for handle in c.ancestry):
        raise _Malformed("anc lacks a delegation of the principal")
    if not 1 <= len(chain) <= _MAX_CHAIN:
        raise _Malformed(f"it has not 1 to {_MAX_CHAIN} agents")
    if not all(_has_generation("agt_", agent, c.ancestry) for agent in chain):
        raise _Malformed("anc lacks one of the agents")
    if len(set(chain)) != len(chain):
        raise _Malformed("an agent is in the chain twice")
    if chain[-1] != c.client_id:
        raise _Malformed("client_id is not the current actor")


def _has_generation(prefix: str, id: str, ancestry: Iterable[str]) -> bool:
    start = f"{prefix}{id}#"
    # What follows may still be a longer id with a "#" in it; a number it is only for this one.
    return any(handle.startswith(start) and handle[len(start) :].isdigit() for handle in ancestry)


def _text(name: str, value: Any, most: int) -> str:
    """A string without spaces, of one character or more."""
    if not isinstance(value, str) or not 0 < len(value) <= most or " " in value:
        raise _Malformed(f"{name} is not a text of 1 to {most} characters without spaces")
    return value


def _match(name: str, value: Any, form: "re.Pattern[str]") -> str:
    if not isinstance(value, str) or not form.fullmatch(value):
        raise _Malformed(f"{name} has not the form that nodes give it")
    return value


def _name(claim: str, value: Any) -> str:
    return _match(claim, value, _NAME)


def _thumbprint(name: str, value: Any) -> str:
    return _match(name, value, _THUMBPRINT)


def _list(name: str, value: Any) -> List[Any]:
    if not isinstance(value, list):
        raise _Malformed(f"{name} is not a list")
    return value


def _time(name: str, value: Any) -> datetime:
    if type(value) is not int or not 1 <= value <= MAX_TIME:
        raise _Malformed(f"{name} is not a whole number of seconds")
    return EPOCH + timedelta(seconds=value)


def _scopes(value: Any) -> Tuple[str, ...]:
    """The canonical spelling: sorted, unique, single spaces. The empty set is spelled by no claim at all."""
    scopes = value.split(" ") if isinstance(value, str) else [""]
    last = ""
    for scope in scopes:
        if scope <= last or len(scope) > _MAX_SCOPE or len(scopes) > _MAX_SCOPES:
            raise _Malformed(f"scope is not a sorted list of at most {_MAX_SCOPES} scopes")
        last = scope
    return tuple(scopes)


def _actors(act: Any) -> List[str]:
    """The nested chain of RFC 8693 section 4.1: {"sub": newest, "act": {"sub": older}}."""
    actors: List[str] = []
    while act is not None:
        if not isinstance(act, dict) or "sub" not in act or not act.keys() <= {"sub", "act"} or len(actors) == _MAX_CHAIN:
            raise _Malformed(f"act is not a chain of at most {_MAX_CHAIN} actors")
        actors.append(_name("act", act["sub"]))
        if "act" in act and act["act"] is None:
            raise _Malformed("act is null")
        act = act.get("act")
    if not actors:
        raise _Malformed("act is null")
    return actors


def _check_handle(handle: Any) -> None:
    """Wants the shape of a handle: a known prefix and what belongs behind it, bounded."""
    if not isinstance(handle, str) or " " in handle:
        raise _Malformed("anc holds what is no handle")
    check: Optional[Callable[[str], bool]] = _HANDLES.get(handle[:4])
    if check is None or len(handle) == 4 or len(handle) > (_MAX_CONSENT if handle.startswith("cns_") else MAX_HANDLE):
        raise _Malformed("anc holds a handle of an unknown kind, or one that is too long")
    if not check(handle):
        raise _Malformed("anc holds a handle that has not the form of its kind")


def _is_id(handle: str) -> bool:
    return _ID_HANDLE.fullmatch(handle) is not None


def _is_generation(handle: str) -> bool:
    found = _GENERATION_HANDLE.fullmatch(handle)
    return found is not None and int(found[1]) <= _MAX_GENERATION


def _is_consent(handle: str) -> bool:
    agent, _, principal = handle[4:].partition("/")
    return 0 < len(principal) <= _MAX_PRINCIPAL and (not agent or _NAME.fullmatch(agent) is not None)


_HANDLES: Dict[str, Callable[[str], bool]] = {
    "ses_": _is_id,
    "dlg_": _is_id,
    "crd_": _is_id,
    "tok_": _is_id,
    "agt_": _is_generation,
    "usr_": _is_generation,
    "key_": lambda handle: True,
    "cns_": _is_consent,
}
