"""What a validator knows, and how it keeps up with the cluster.

It follows the public keys and the revocation stream, and trusts itself only while it holds a lease: proof, by a node that
holds one itself, that it has received everything that was committed at some instant less than the cluster's lease ago.

All of it runs as tasks of one event loop, in a thread of its own, and only that thread changes anything. Any thread may
read meanwhile: what belongs together is replaced as a whole.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import http.client
import json
import logging
import secrets
import socket
import ssl
import threading
import time
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Any, Awaitable, Callable, Coroutine, Dict, List, Mapping, NamedTuple, Optional, Tuple, TypeVar

from . import _reading, errors
from ._addresses import Address
from ._aio import AsyncConnections, Incoming, within
from ._claims import EPOCH
from ._http import Failed, Response, reason_of
from ._revoked import Revoked
from ._settings import Credentials
from ._signatures import Key, keyring
from ._transport import Call, Caller, Identify

LEASE_QUESTIONS = 5  # within the time that the last lease was granted for
MIN_QUESTION, MAX_QUESTION = 0.02, 2.0  # seconds between two questions, and for one answer
LEASE_BACKOFF = 5  # how often the wait doubles after questions in vain: to 640 ms
MAX_CLOCK_BEHIND = 2.0  # nodes keep a revocation for as long as a token can live by a clock that is so far off

KEYS_EVERY = 30.0  # for what no token has named so far: a new key is known at the nodes before it is used
KEYS_PAUSE = 1.0  # a caller that invents keys must not have them asked for without end
KEYS_WAIT = 2.0  # for one node's answer
MAX_DOCUMENT = 4 << 20  # bytes of a key set, or of any other answer

OPEN_WAIT = 5.0  # for a stream to begin
MISSED_HEARTBEATS = 3
MAX_LINE = 1 << 20  # of the stream: an event has at most 500 handles
STREAM_PAUSE, MAX_STREAM_PAUSE = 0.1, 5.0  # after a round over all nodes; it doubles
BEHIND_PAUSE = 1.0  # who could not keep up has no use for haste
SWEEP_EVERY = 1.0
STOP_WAIT = 5.0

ASKED_LATELY = "they were asked for a moment ago, and are not again so soon"

log = logging.getLogger("deputy")

T = TypeVar("T")


class Lease(NamedTuple):
    """What a node has granted, by the clock of :func:`boot_clock`."""

    until: float  # 0: none


@dataclass(frozen=True)
class Position:
    """How far the stream was followed."""

    log: str = ""  # none before the first event
    index: int = 0  # up to here everything is known


@dataclass(frozen=True)
class KeySet:
    """What the nodes published at one moment."""

    ring: Optional[Dict[str, Key]] = None  # None: nothing is known
    issuer: str = ""
    etag: str = ""


class Broken(Exception):
    """A question or a stream came to nothing, and why."""

    def __init__(self, why: str, behind: bool = False) -> None:
        super().__init__(why)
        self.behind = behind


class Follower:
    """Keeps up with a cluster from :meth:`start` until :meth:`stop`."""

    def __init__(
        self,
        caller: Caller,
        tls: Optional[ssl.SSLContext],
        credentials: Optional[Credentials],
        issuer: str,
        wall: Callable[[], float],
        boot: Callable[[], float],
    ) -> None:
        self.revoked = Revoked()
        self.keys = KeySet()
        self.lease = Lease(0.0)
        self.at = Position()
        self.node = ""  # whose stream is followed
        self.began = time.monotonic()
        self.was_fresh = False

        self._caller = caller
        self._connections = AsyncConnections(tls, most=MAX_DOCUMENT)
        self._call = Call("GET", "", identify=Identify.EITHER, credentials=credentials)
        self._issuer = issuer
        self._wall = wall
        self._boot = boot
        self._lease_error = ""
        self._warned = False  # of this loss of freshness
        self._stream_error = ""
        self._keys_error = ""

        self._stopped = False
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._run, name="deputy-validator", daemon=True)
        self._tasks: List["asyncio.Task[None]"] = []  # the loop alone would forget them
        self._ending = self._loop.create_future()
        self._moved = self._loop.create_future()  # done when the set, the lease or the keys change; then there is another
        self._keys_forgotten: asyncio.Event  # made in the loop
        self._stream: Optional["asyncio.Task[None]"] = None
        self._round: Optional["asyncio.Task[str]"] = None  # of questions for the keys; None where none is under way
        self._round_began = 0.0
        self._heard = False  # whether this stream has delivered an event; that it was opened is not enough
        self._era = 0  # counts how often the keys were forgotten

    # From any thread.

    def start(self) -> None:
        """Begins to follow."""
        self._thread.start()

    def stop(self) -> None:
        """Ends the lease at once, and the thread soon."""
        self._stopped = True
        self.lease = Lease(0.0)
        try:
            self._loop.call_soon_threadsafe(self._end)
        except RuntimeError:
            return  # it has ended by itself
        if threading.current_thread() is not self._thread:
            self._thread.join(STOP_WAIT)

    def submit(self, work: Coroutine[Any, Any, T]) -> "concurrent.futures.Future[T]":
        """Runs work in the loop."""
        try:
            return asyncio.run_coroutine_threadsafe(work, self._loop)
        except RuntimeError:
            work.close()
            raise errors.NotFresh("it does not run any more") from None

    def holds(self, lease: Lease) -> bool:
        """Reports whether a lease that was noted has not ended, by time or because it was taken back."""
        return self._boot() < lease.until and self.lease.until != 0

    @property
    def remaining(self) -> float:
        """Seconds of the lease that are left."""
        return max(0.0, self.lease.until - self._boot())

    @property
    def fresh(self) -> bool:
        """Whether it holds a valid lease."""
        return self.remaining > 0 and self.keys.ring is not None

    def why(self) -> str:
        """Why it is not fresh."""
        if self._stopped:
            return "it does not run any more"
        if self._lease_error:
            return self._lease_error
        if self.at.index == 0:
            return self._stream_error or "it is loading the revocation set"
        if self.keys.ring is None:
            return (
                f"the nodes' keys could not be asked for: {self._keys_error}"
                if self._keys_error
                else "the nodes' keys are being asked for"
            )
        return "its lease ran out before another was granted" if self.lease.until else "no node has granted a lease yet"

    # In the loop from here on.

    async def become_fresh(self) -> None:
        """Returns once it is fresh."""
        while not self.fresh:
            await asyncio.wait((self._moved,))

    def _run(self) -> None:
        asyncio.set_event_loop(self._loop)
        try:
            self._loop.run_until_complete(self._follow_all())
            self._loop.run_until_complete(self._loop.shutdown_asyncgens())
        finally:
            self.lease = Lease(0.0)
            self._stopped = True
            self._loop.close()

    def _end(self) -> None:
        if not self._ending.done():
            self._ending.set_result(None)

    async def _follow_all(self) -> None:
        self._keys_forgotten = asyncio.Event()
        for work in (self._follow, self._renew, self._keep_keys, self._sweep):
            self._tasks.append(asyncio.ensure_future(self._steadily(work)))
        await self._ending
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
        self._connections.close()
        await asyncio.sleep(0)  # in which the loop lets go of them

    async def _steadily(self, work: Callable[[], Awaitable[None]]) -> None:
        """Begins again after what should not have happened. What was not renewed meanwhile ends by itself."""
        while True:
            try:
                await work()
            except Exception:
                log.exception("a validator's task failed and begins anew")
            await asyncio.sleep(KEYS_PAUSE)

    def _wake(self) -> None:
        """Lets those look again who wait for something to change."""
        self.was_fresh = self.was_fresh or self.fresh
        moved, self._moved = self._moved, self._loop.create_future()
        moved.set_result(None)

    async def _get(self, address: Address, target: str, headers: Mapping[str, str], seconds: float) -> Response:
        deadline = time.monotonic() + seconds
        try:
            return await self._connections.exchange(address, "GET", target, headers, None, deadline)
        except Failed as e:
            raise Broken(f"{address} did not answer: {e.reason}") from None
        except errors.BadAnswer as e:
            raise Broken(str(e)) from None

    def _headers(self, **more: str) -> Dict[str, str]:
        """The authentication headers. The follower sends its log index separately."""
        headers = self._caller.headers(self._call)
        headers.pop("X-Deputy-Index", None)
        headers.update({name.replace("_", "-"): value for name, value in more.items()})
        return headers

    # The lease.

    async def _renew(self) -> None:
        """Asks for leases."""
        first = failed = 0  # the node that answered last; questions in a row that were in vain
        while True:
            valid = 0.0
            try:
                granted, first = await self._question(first)
                valid = granted.valid
                await self._take(granted)
            except Broken as e:
                log.debug("asking for a lease: %s", e)
                self._lease_error = str(e)
                if not self.fresh and not self._warned:
                    log.warning("tokens can't be checked for now: %s", e)
                    self._warned = True
                failed += 1
                wait = MIN_QUESTION * 2 ** min(failed, LEASE_BACKOFF)
            else:
                self._lease_error, self._warned, failed = "", False, 0
                self._wake()
                wait = valid / LEASE_QUESTIONS
            await asyncio.sleep(min(max(wait, MIN_QUESTION), MAX_QUESTION))

    async def _question(self, first: int) -> "Tuple[_Granted, int]":
        """Asks one node after the other, and returns the answer and the number of the node that gave it."""
        why = Broken("there is no node to ask")
        addresses = self._caller.addresses
        for i in range(len(addresses)):
            node = (first + i) % len(addresses)
            try:
                return await self._ask_lease(addresses[node]), node
            except Broken as e:
                why = e
        raise why

    async def _ask_lease(self, address: Address) -> "_Granted":
        """Asks one node. One that does not answer must not use up the time in which another could."""
        patience, left = MAX_QUESTION, self.remaining
        if left > 0:
            patience = min(max(left / 2, 5 * MIN_QUESTION), MAX_QUESTION)
        # Sent back with the answer, which proves that it is one to this question and to no earlier one.
        question = secrets.token_hex(16)
        sent = self._boot()
        target = f"/api/v1/revocations/lease?seen={self.at.index}"
        response = await self._get(address, target, self._headers(X_Request_Id=question), patience)
        if response.status != 200:
            raise _refusal(address, response)
        if response.headers.get("x-request-id") != question:
            raise Broken(f"the answer of {address} is to another question: something on the way keeps answers")
        try:
            answer = json.loads(response.body)
            valid = float(answer["valid_for_milliseconds"]) / 1000
            granted = _Granted(valid, sent + valid, int(answer["index"]), str(answer["log"]))
            behind = _milliseconds(answer["time"]) / 1000 - self._wall()
        except (ValueError, KeyError, TypeError, RecursionError, OverflowError):
            raise Broken(f"the answer of {address} is not what a node sends") from None
        if behind > MAX_CLOCK_BEHIND:
            raise Broken(f"the clock of this machine is {behind:.3f} s behind that of {address}: set it by NTP")
        return granted

    async def _take(self, granted: "_Granted") -> None:
        """Makes the lease this validator's once it has everything that the node named. Where the stream does not bring
        that in time, it is the stream that is given up for another."""
        deadline = time.monotonic() + min(granted.valid, MAX_QUESTION)
        while self.at.log != granted.log or self.at.index < granted.index:
            left = deadline - time.monotonic()
            if left > 0:
                await asyncio.wait((self._moved,), timeout=left)
                continue
            # While a snapshot is on its way nothing moves; that is no reason to begin again.
            if self._stream is not None and self.at.index > 0:
                self._stream.cancel()
            raise Broken(
                f"the stream has not brought what is needed for a lease: it is at index {self.at.index} of {granted.index}"
            )
        if granted.until > self.lease.until and not self._stopped:
            self.lease = Lease(granted.until)

    # The stream.

    async def _follow(self) -> None:
        """Reads one node's stream after the other."""
        addresses = self._caller.addresses
        n, in_row = self._caller._preferred, 0
        while True:
            address = addresses[n % len(addresses)]
            self._heard = False
            self._stream = stream = asyncio.ensure_future(self._read_stream(address))
            try:
                await asyncio.wait((stream,))
            finally:
                stream.cancel()
                self._stream, self.node = None, ""
            why = Broken("it was given up for another one")
            if not stream.cancelled():
                try:
                    stream.result()
                except Broken as e:
                    why = e
            self._stream_error = str(why)
            n, in_row = n + 1, 1 if self._heard else in_row + 1
            wait = _stream_pause(in_row, len(addresses), why)
            log.debug("the revocation stream of %s ended: %s; again in %.2f s", address, why, wait)
            await asyncio.sleep(wait)

    async def _read_stream(self, address: Address) -> None:
        """Reads a node's stream until it breaks, and then raises :class:`Broken`."""
        target = "/api/v1/revocations/stream" + (f"?from={self.at.index}" if self.at.index else "")
        headers = self._headers(Accept="text/event-stream", X_Deputy_Handles="hashed")
        try:
            connection = await self._connections.connect(address, OPEN_WAIT)
        except Failed as e:
            raise Broken(f"{address} did not answer: {e.reason}") from None
        try:
            incoming = await within(OPEN_WAIT, connection.ask(address, "GET", target, headers, None))
            if incoming.status != 200:
                body = await within(OPEN_WAIT, incoming.whole(MAX_DOCUMENT, address))
                raise _refusal(address, Response(incoming.status, incoming.headers, body))
            lines = _Lines(incoming)
            at = self.at
            while True:
                at = self._take_in(address, at, await lines.event(), lines)
        except (OSError, http.client.HTTPException) as e:
            raise Broken(f"the stream of {address} broke off: {reason_of(e)}") from None
        except (ValueError, KeyError, TypeError, AttributeError, RecursionError, errors.BadAnswer) as e:
            raise Broken(f"the stream of {address} can't be read: {e}") from None
        finally:
            connection.close()

    def _take_in(self, address: Address, at: Position, event: "_Event", lines: "_Lines") -> Position:
        """Takes one event in, and returns how far the stream has come."""
        data = event.data
        if event.type == "open":
            beat = float(data.get("heartbeat_milliseconds", 0)) / 1000
            if beat > 0:
                lines.patience = MISSED_HEARTBEATS * beat + 1.0
            name = str(data["log"])
            # An index of another log is meaningless.
            at = Position(name, 0 if at.log and at.log != name else at.index)
            self._apply(str(address), event, at)
            if data.get("resumed") and at.index == 0:
                raise Broken("the indexes of the cluster's log begin anew")
            return at
        if event.type == "end":
            code = str(data.get("code", ""))
            raise Broken(f"{address} ended the stream: {code}: {data.get('detail', '')}", behind=code == "behind")
        self._heard = True
        if event.type == "heartbeat":
            at = replace(at, index=max(at.index, event.id))
        elif event.type in ("synced", "commit", "purge"):
            at = replace(at, index=max(at.index, int(data.get("index", 0))))
        self._apply(str(address), event, at)
        return at

    def _apply(self, node: str, event: "_Event", at: Position) -> None:
        """Takes an event into the set, and only then advances the index."""
        for entry in event.data.get("entries") or ():
            self.revoked.add(str(entry["handle"]), _milliseconds(entry["expires_at"]), bool(entry.get("provisional")))
        before = event.data.get("before")
        if before:
            self.revoked.purge(_milliseconds(before))
        if event.type == "open":
            self.node, self._stream_error = node, ""
            if self.at.log and self.at.log != at.log:
                # What was revoked in the old log stays so here. But what the new one has revoked is not known yet, and
                # the keys of the old one may be worth nothing.
                self.lease = Lease(0.0)
                self._forget_keys()
        if self.at != at:
            self.at = at
            self._wake()

    async def _sweep(self) -> None:
        """Forgets what was only denied ahead of the log and not repeated, as the nodes do."""
        while True:
            await asyncio.sleep(SWEEP_EVERY)
            self.revoked.purge_provisional(int(self._wall() * 1000))

    # The keys.

    async def refresh_keys(self) -> str:
        """Asks the nodes for their keys. It returns "" if a node that holds a valid lease, and has come as far as this
        validator, has answered a question that was put after this call; else why not."""
        mine = self._round is None
        if self._round is None:
            if self.keys.ring is not None and time.monotonic() - self._round_began < KEYS_PAUSE:
                return ASKED_LATELY
            self._round_began = time.monotonic()
            # On its own: a caller that gives up must not cancel it for the others.
            self._round = asyncio.ensure_future(self._ask_keys())
        current = self._round
        await asyncio.wait((current,))
        return current.result() or ("" if mine else ASKED_LATELY)

    async def _ask_keys(self) -> str:
        """One round over the nodes, which all share who want it meanwhile."""
        era, before, why = self._era, self.keys, ""
        addresses = self._caller.addresses
        try:
            for i in range(len(addresses)):
                address = addresses[(self._caller._preferred + i) % len(addresses)]
                try:
                    latest = await self._fetch_keys(address, before)
                except Broken as e:
                    why = str(e)
                    continue
                why = ""
                if self._era != era:
                    why = "they have been forgotten meanwhile"
                elif latest != before:
                    self.keys = latest
                break
        finally:
            self._round = None
        self._keys_error = why
        self._wake()
        return why

    async def _fetch_keys(self, address: Address, before: KeySet) -> KeySet:
        issuer = self._issuer
        if not issuer:
            _, metadata = await self._document(address, "/.well-known/oauth-authorization-server", "", 0)
            issuer = metadata.get("issuer", "") if isinstance(metadata, dict) else ""
            if not isinstance(issuer, str) or not issuer:
                raise Broken(f"{address} does not know its issuer yet")
        etag, published = await self._document(address, "/.well-known/jwks.json", before.etag, self.at.index)
        if published is None:
            return replace(before, issuer=issuer)
        try:
            return KeySet(keyring(published), issuer, etag)
        except ValueError as e:
            raise Broken(f"the keys of {address} are of no use: {e}") from None

    async def _document(self, address: Address, path: str, etag: str, index: int) -> "Tuple[str, Any]":
        """A public document of a node that holds a valid lease and has come to the index, with its entity tag. None: it is
        the one that has that tag already."""
        headers = {"Accept": "application/json", "Cache-Control": "no-cache"}  # bypass the caches of proxies
        headers["User-Agent"] = self._caller._user_agent
        if etag:
            headers["If-None-Match"] = etag
        if index:
            headers["X-Deputy-Index"] = str(index)
        response = await self._get(address, path, headers, KEYS_WAIT)
        if response.status not in (200, 304):
            raise _refusal(address, response)
        if response.headers.get("x-deputy-fresh") == "false":
            raise Broken(f"{address} has no valid lease")
        if response.status == 304:
            return etag, None
        try:
            return response.headers.get("etag", ""), json.loads(response.body)
        except (ValueError, RecursionError):
            raise Broken(f"{path} of {address} is not what a node sends") from None

    def _forget_keys(self) -> None:
        """Drops the keys. They are asked for again at once, and what was asked for before counts for nothing."""
        self._era += 1
        self.keys = KeySet()
        self._keys_forgotten.set()

    async def _keep_keys(self) -> None:
        """Asks for the keys now and then."""
        while True:
            self._keys_forgotten.clear()
            why = await self.refresh_keys()
            wait = KEYS_EVERY
            if why and why != ASKED_LATELY or self.keys.ring is None:
                log.debug("asking for the keys: %s", why)
                wait = KEYS_PAUSE
            try:
                await within(wait, self._keys_forgotten.wait())
            except socket.timeout:
                pass  # it is time


@dataclass(frozen=True)
class _Granted:
    """A node's answer to the question for a lease."""

    valid: float  # seconds
    until: float  # by the boot clock
    index: int
    log: str


class _Event(NamedTuple):
    """An event of the stream, or a comment, which is a heartbeat."""

    type: str
    data: Dict[str, Any]
    id: int


class _Lines:
    """Reads server-sent events (WHATWG HTML section 9.2.6), as far as nodes make use of them."""

    def __init__(self, incoming: Incoming) -> None:
        self.patience = OPEN_WAIT  # seconds that may pass without a line
        self._incoming = incoming
        self._rest = bytearray()
        self._heard = time.monotonic()

    async def event(self) -> _Event:
        """The next event."""
        kind, data, id = "", b"", 0
        while True:
            line = await self._line()
            if not line:
                break
            field, _, value = line.partition(b":")
            value = value[1:] if value.startswith(b" ") else value
            if not field:
                kind = "heartbeat"
            elif field == b"event":
                kind = value.decode("latin-1")
            elif field == b"data":
                data = value
            elif field == b"id":
                if not value.isdigit() or len(value) > 20:
                    raise ValueError("it has an index that is no number")
                id = int(value)
        read = json.loads(data) if data else {}
        if not isinstance(read, dict):
            raise ValueError("it has an event that can't be read")
        return _Event(kind, read, id)

    async def _line(self) -> bytes:
        searched = 0
        while True:
            end = self._rest.find(b"\n", searched)
            if end >= 0:
                line = bytes(self._rest[:end])
                del self._rest[: end + 1]
                self._heard = time.monotonic()
                return line[:-1] if line.endswith(b"\r") else line
            searched = len(self._rest)
            if searched > MAX_LINE:
                raise ValueError(f"it has a line of more than {MAX_LINE} bytes")
            try:
                part = await within(self._heard + self.patience - time.monotonic(), self._incoming.part())
            except socket.timeout:
                raise Broken("the node has sent nothing for too long") from None
            if not part:
                raise Broken("the connection ended in the middle of the stream")
            self._rest += part


def _stream_pause(in_row: int, nodes: int, why: Broken) -> float:
    """Short while there are nodes that have not been tried, and doubling from round to round."""
    if why.behind:
        return BEHIND_PAUSE
    if in_row % nodes:
        return STREAM_PAUSE / 10
    return min(MAX_STREAM_PAUSE, STREAM_PAUSE * 2.0 ** min(in_row // nodes - 1, 10))


def _milliseconds(time: str) -> int:
    """Reads an RFC 3339 time as milliseconds since the epoch."""
    return (_reading.time(time) - EPOCH) // timedelta(milliseconds=1)


def _refusal(address: Address, response: Response) -> Broken:
    try:
        body = json.loads(response.body)
    except (ValueError, RecursionError):
        body = None
    return Broken(str(errors.refusal(str(address), response.status, response.headers, body)))
