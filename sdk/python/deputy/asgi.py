"""Middleware for ASGI applications, such as those of Starlette and FastAPI.

    validator = deputy.AsyncValidator("https://company.zendesk.com")
    app = TokenMiddleware(app, validator, scopes=["zendesk.tickets.read"])
"""

from __future__ import annotations

from typing import Any, Awaitable, Callable, Dict, List, MutableMapping, Tuple
from urllib.parse import quote

from ._guard import CLAIMS, Guard, Needed, Refusal
from ._validator import AsyncValidator
from .errors import NotFresh, TokenError

__all__ = ["TokenMiddleware"]

_Scope = MutableMapping[str, Any]
_Receive = Callable[[], Awaitable[MutableMapping[str, Any]]]
_Send = Callable[[MutableMapping[str, Any]], Awaitable[None]]
_App = Callable[[_Scope, _Receive, _Send], Awaitable[None]]


class TokenMiddleware:
    """Lets requests and WebSockets through whose token is good and has the scopes that are needed.

    The application finds the token's :class:`deputy.Claims` in ``scope["deputy.claims"]``. Any other request is answered
    with 401, with 403 where a scope is lacking, or with 503 and Retry-After where the token cannot be checked.

    ``scopes`` are those that every request needs, or a function of its method and path that returns them, or None where
    no token is needed. ``resource_metadata`` is the URL of this service's metadata (RFC 9728), by which clients find the
    authorization server.

    It starts the validator, which ends with the process, or when it is closed.
    """

    def __init__(self, app: _App, validator: AsyncValidator, *, scopes: Needed = (), resource_metadata: str = "") -> None:
        if not isinstance(validator, AsyncValidator):
            raise TypeError("ASGI applications need a deputy.AsyncValidator; any other would hold up the event loop")
        self._app = app
        self._validator = validator
        self._guard = Guard(scopes, resource_metadata, validator.accepts_bound)

    async def __call__(self, scope: _Scope, receive: _Receive, send: _Send) -> None:
        """Serves one connection."""
        self._validator.start()  # also for the lifespan, so that it is ready for the first request
        if scope["type"] not in ("http", "websocket"):
            return await self._app(scope, receive, send)
        method = scope.get("method", "GET")
        needed = self._guard.needed(method, scope["path"])
        scope = {name: value for name, value in scope.items() if name != CLAIMS}
        if needed is None:
            return await self._app(scope, receive, send)
        headers = [(name.decode("latin-1"), value.decode("latin-1")) for name, value in scope["headers"]]
        try:
            claims = await self._validator.validate_request(method, _raw_path(scope), headers)
        except (TokenError, NotFresh) as e:
            refusal = self._guard.refusal(e, dict(headers).get("authorization", ""), needed)
        else:
            lacking = self._guard.lacking(claims, needed)
            if lacking is None:
                scope[CLAIMS] = claims
                return await self._app(scope, receive, send)
            refusal = lacking
        await _refuse(refusal, scope, receive, send)


def _raw_path(scope: _Scope) -> str:
    raw: bytes = scope.get("raw_path") or b""
    return raw.partition(b"?")[0].decode("latin-1") or quote(scope["path"], safe="/!$&'()*+,;=:@~")


async def _refuse(refusal: Refusal, scope: _Scope, receive: _Receive, send: _Send) -> None:
    kind = "http.response"
    if scope["type"] == "websocket":
        await receive()  # the handshake
        kind = "websocket.http.response"
        if kind not in (scope.get("extensions") or {}):
            return await send({"type": "websocket.close", "code": 1008})  # which the server makes a 403
    body = b"" if scope.get("method") == "HEAD" else refusal.body
    headers: List[Tuple[bytes, bytes]] = [
        (name.lower().encode("ascii"), value.encode("ascii"))
        for name, value in [*refusal.headers, ("Content-Length", str(len(refusal.body)))]
    ]
    start: Dict[str, Any] = {"type": f"{kind}.start", "status": refusal.status, "headers": headers}
    await send(start)
    await send({"type": f"{kind}.body", "body": body})
