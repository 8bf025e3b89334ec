"""Requests over asyncio: HTTP/1.1 as far as nodes speak it, over connections that are kept for the next one.

The standard library has streams for asyncio and a reader of HTTP heads. What is in between is little, and spares
programs a dependency: a request's head, the two ways to declare a body's length, and bounds for all of them.
"""

from __future__ import annotations

import asyncio
import encodings.idna  # noqa: F401: imported on first use otherwise, which a fork at that moment would leave half done for ever
import http.client
import io
import re
import socket
import ssl
import time
from typing import Any, AsyncIterator, Callable, Coroutine, Dict, List, Mapping, Optional, Sequence, Tuple, TypeVar, cast

from ._addresses import Address
from ._http import (
    CONNECT_TIMEOUT,
    IDLE_CONNECTIONS,
    IDLE_SECONDS,
    MAX_ANSWER,
    Failed,
    Proxy,
    Response,
    proxy_for,
    reason_of,
)
from ._settings import Credentials
from ._transport import Answer, Call, Caller, Pages, Sending
from .errors import BadAnswer

MAX_HEAD = 1 << 16  # bytes of status line and headers, or of one line within a chunked body
_PART = 1 << 16

_TEXT = re.compile(r"[ -~]*")
_WORD = re.compile(r"[!-~]+")
_CHUNK_SIZE = re.compile(rb"([0-9A-Fa-f]{1,8})[ \t]*(;.*)?\r\n")

T = TypeVar("T")


async def within(seconds: float, work: Coroutine[Any, Any, T]) -> T:
    """Awaits work for at most so long, and raises socket.timeout then. Unlike asyncio.wait_for of Python before 3.12 it
    never swallows a cancellation that comes at the same moment as the result."""
    task = asyncio.ensure_future(work)
    try:
        done, _ = await asyncio.wait((task,), timeout=max(0.0, seconds))
        if done:
            return task.result()
        raise socket.timeout("timed out")
    finally:
        task.cancel()


class Incoming:
    """An answer whose body is on its way."""

    def __init__(self, reader: asyncio.StreamReader, head: bytes, method: str) -> None:
        self._reader = reader
        # It reads the head alone, and knows what each header means for the body.
        answer = http.client.HTTPResponse(cast(socket.socket, _Read(head)), method=method)
        answer.begin()
        self.status = answer.status
        self.headers = {name.lower(): value for name, value in answer.getheaders()}
        self.keeps = not answer.will_close
        self._chunked = bool(answer.chunked)
        self._left: Optional[int] = 0 if self._chunked else answer.length  # None: until the connection ends

    async def part(self) -> bytes:
        """The next bytes of the body, none at its end."""
        if self._chunked and self._left == 0:
            self._left = await self._size()
            if self._left == 0:
                while await self._line() != b"\r\n":  # trailers, which are ignored
                    pass
                self._chunked = False
        if self._left == 0:
            return b""
        data = await self._reader.read(_PART if self._left is None else min(self._left, _PART))
        if self._left is None:
            return data
        if not data:
            raise http.client.IncompleteRead(b"", self._left)
        self._left -= len(data)
        if self._chunked and self._left == 0 and await self._line() != b"\r\n":
            raise http.client.HTTPException("a chunk is longer than its declared size")
        return data

    async def whole(self, most: int, address: Address) -> bytes:
        """The rest of the body."""
        text = bytearray()
        while True:
            part = await self.part()
            if not part:
                return bytes(text)
            text += part
            if len(text) > most:
                raise BadAnswer(f"the answer of {address} is longer than {most} bytes")

    async def _size(self) -> int:
        found = _CHUNK_SIZE.fullmatch(await self._line())
        if found is None:
            raise http.client.HTTPException("a chunk has no valid size")
        return int(found[1], 16)

    async def _line(self) -> bytes:
        return await _until(self._reader, b"\n")


class _Read:
    """Replaces a socket whose data has been read."""

    def __init__(self, head: bytes) -> None:
        self._head = head

    def makefile(self, _: str) -> io.BytesIO:
        return io.BytesIO(self._head)


class Connection:
    """A connection to one node, for one request at a time."""

    def __init__(
        self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, through: str, proxy: Mapping[str, str]
    ) -> None:
        self.loop = asyncio.get_running_loop()
        self.since = 0.0
        self._reader = reader
        self._writer = writer
        self._through = through  # what a proxy needs in front of the path
        self._proxy = proxy

    async def ask(
        self, address: Address, method: str, target: str, headers: Mapping[str, str], body: Optional[bytes]
    ) -> Incoming:
        """Sends a request and reads the head of its answer."""
        extra = {"Host": host_of(address), "Accept-Encoding": "identity", **self._proxy}
        if body is not None or method not in ("GET", "HEAD", "DELETE"):
            extra["Content-Length"] = str(len(body or b""))
        self._writer.write(_request(method, self._through + address.path + target, {**headers, **extra}) + (body or b""))
        await self._writer.drain()
        while True:
            incoming = Incoming(self._reader, await _until(self._reader, b"\r\n\r\n"), method)
            if incoming.status >= 200:  # others come before the one that counts
                return incoming

    @property
    def usable(self) -> bool:
        """Whether a request may be sent over it: not in another event loop, nor once the node has hung up."""
        if self.loop is not asyncio.get_running_loop():
            return False
        return not self._reader.at_eof() and not self._writer.transport.is_closing()

    def close(self) -> None:
        """Ends the connection at once, whatever is on its way."""
        if not self.loop.is_closed():
            self._writer.transport.abort()


async def _until(reader: asyncio.StreamReader, end: bytes) -> bytes:
    try:
        return await reader.readuntil(end)
    except asyncio.LimitOverrunError:
        raise http.client.LineTooLong("head") from None
    except asyncio.IncompleteReadError as e:
        if e.partial:
            raise http.client.IncompleteRead(b"") from None
        raise http.client.RemoteDisconnected("") from None


def _request(method: str, target: str, headers: Mapping[str, str]) -> bytes:
    """The head of a request. Whatever could end a line early is refused, without showing it."""
    if not _WORD.fullmatch(method) or not _WORD.fullmatch(target):
        raise ValueError("the method or the path of a request holds characters that neither may have")
    lines = [f"{method} {target} HTTP/1.1"]
    for name, value in headers.items():
        if not _TEXT.fullmatch(value):
            raise ValueError(f"the header {name} holds characters that none may have")
        lines.append(f"{name}: {value}")
    return "\r\n".join([*lines, "", ""]).encode("ascii")


def host_of(address: Address) -> str:
    """Host and port of an address, as a Host header has them."""
    host = address.host.encode("idna").decode("ascii") if not address.host.isascii() else address.host
    return str(Address(address.scheme, host, address.port, ""))[len(address.scheme) + len("://") :]


class AsyncConnections:
    """Makes connections and keeps them, each for the event loop that it was made in."""

    def __init__(
        self, tls: Optional[ssl.SSLContext] = None, clock: Callable[[], float] = time.monotonic, most: int = MAX_ANSWER
    ) -> None:
        self._tls = tls
        self._most = most  # bytes of an answer
        self._clock = clock
        self._idle: Dict[Address, List[Connection]] = {}

    async def exchange(
        self, address: Address, method: str, target: str, headers: Mapping[str, str], body: Optional[bytes], deadline: float
    ) -> Response:
        """Sends a request and reads the answer, or raises :class:`deputy._http.Failed`. The deadline is one of the
        clock's. A call that is cancelled closes its connection."""
        connection = self._take(address) or await self.connect(address, deadline - self._clock())
        done = False
        try:
            response, done = await within(
                deadline - self._clock(), self._ask(connection, address, method, target, headers, body)
            )
            return response
        except (OSError, http.client.HTTPException) as e:
            raise Failed(reason_of(e), sent=True) from None
        finally:
            if done:
                self._keep(address, connection)
            else:
                connection.close()

    async def connect(self, address: Address, seconds: float) -> Connection:
        """Makes a connection, or raises :class:`deputy._http.Failed`."""
        try:
            return await within(min(CONNECT_TIMEOUT, seconds), self._open(address))
        except (OSError, http.client.HTTPException) as e:
            raise Failed(reason_of(e), sent=False) from None

    def close(self) -> None:
        """Closes what is idle. Connections in use end with their request."""
        idle, self._idle = self._idle, {}
        for kept in idle.values():
            for connection in kept:
                connection.close()

    async def _open(self, address: Address) -> Connection:
        proxy = proxy_for(address)
        if address.scheme == "http":
            host, port, headers = proxy or (address.host, address.port, {})
            reader, writer = await asyncio.open_connection(host, port, limit=MAX_HEAD)
            through = str(Address("http", address.host, address.port, "")) if proxy else ""
            return Connection(reader, writer, through, headers)
        if self._tls is None:
            self._tls = ssl.create_default_context()
        if proxy is None:
            reader, writer = await asyncio.open_connection(address.host, address.port, ssl=self._tls, limit=MAX_HEAD)
        else:
            sock = await _tunnel(proxy, address)
            reader, writer = await asyncio.open_connection(
                sock=sock, ssl=self._tls, server_hostname=address.host, limit=MAX_HEAD
            )
        return Connection(reader, writer, "", {})

    async def _ask(
        self,
        connection: Connection,
        address: Address,
        method: str,
        target: str,
        headers: Mapping[str, str],
        body: Optional[bytes],
    ) -> Tuple[Response, bool]:
        """The answer, and whether the connection is good for another request."""
        incoming = await connection.ask(address, method, target, headers, body)
        text = await incoming.whole(self._most, address)
        return Response(incoming.status, incoming.headers, text), incoming.keeps

    def _take(self, address: Address) -> Optional[Connection]:
        kept = self._idle.get(address, [])
        while kept:
            connection = kept.pop()
            if connection.usable and self._clock() - connection.since < IDLE_SECONDS:
                return connection
            connection.close()
        return None

    def _keep(self, address: Address, connection: Connection) -> None:
        kept = self._idle.setdefault(address, [])
        if len(kept) < IDLE_CONNECTIONS:
            connection.since = self._clock()
            kept.append(connection)
        else:
            connection.close()


async def _tunnel(proxy: Proxy, address: Address) -> socket.socket:
    """A socket that a proxy has connected with the node."""
    loop = asyncio.get_running_loop()
    host, port, headers = proxy
    found = await loop.getaddrinfo(host, port, type=socket.SOCK_STREAM)
    sock = socket.socket(found[0][0], socket.SOCK_STREAM)
    try:
        sock.setblocking(False)
        await loop.sock_connect(sock, found[0][4])
        target = f"[{address.host}]:{address.port}" if ":" in address.host else f"{address.host}:{address.port}"
        await loop.sock_sendall(sock, _request("CONNECT", target, {"Host": target, **headers}))
        head = b""
        while b"\r\n\r\n" not in head:  # the node refusesthing before it is spoken to
            part = await loop.sock_recv(sock, MAX_HEAD)
            head += part
            if not part or len(head) > MAX_HEAD:
                raise OSError("the proxy broke off")
        if not re.match(rb"HTTP/1\.[01] 2[0-9][0-9]\b", head):
            raise OSError("the proxy refused the connection")
        return sock
    except BaseException:
        sock.close()
        raise


class AsyncTransport(Caller):
    """Sends calls and awaits their answers. It belongs to one event loop at a time."""

    def __init__(
        self,
        addresses: Sequence[Address],
        token: Optional[str],
        credentials: Optional[Credentials],
        timeout: float,
        user_agent: str,
        connections: AsyncConnections,
        sleep: Callable[[float], Coroutine[Any, Any, None]] = asyncio.sleep,
        clock: Callable[[], float] = time.monotonic,
    ) -> None:
        super().__init__(addresses, token, credentials, timeout, user_agent, clock)
        self._connections = connections
        self._sleep = sleep

    async def _exchange(
        self, address: Address, method: str, target: str, headers: Mapping[str, str], body: Optional[bytes], deadline: float
    ) -> Response:
        return await self._connections.exchange(address, method, target, headers, body, deadline)

    async def _pause(self, seconds: float) -> None:
        await self._sleep(seconds)

    async def send(self, call: Call) -> Answer:
        """Sends a call and returns the answer, or raises one of :mod:`deputy.errors`."""
        return await Sending(self, call).run()

    async def ask(self, call: Call, read: Callable[[Answer], T]) -> T:
        """Sends a call and returns what is read in the answer."""
        return read(await self.send(call))

    async def walk(self, pages: Pages[T]) -> AsyncIterator[T]:
        """Walks a list page by page, as far as it is read on."""
        call = pages.call()
        while call is not None:
            for item in pages.read(await self.send(call)):
                yield item
            call = pages.call()

    def close(self) -> None:
        """Closes idle connections."""
        self._connections.close()
