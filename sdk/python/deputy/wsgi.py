"""Middleware for WSGI applications, such as those of Flask and Django.

    validator = deputy.Validator("https://company.zendesk.com")
    app = TokenMiddleware(app, validator, scopes=["zendesk.tickets.read"])
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Dict, Iterable
from urllib.parse import quote

from ._guard import CLAIMS, Guard, Needed
from ._validator import Validator
from .errors import NotFresh, TokenError

if TYPE_CHECKING:
    from _typeshed.wsgi import StartResponse, WSGIApplication

__all__ = ["TokenMiddleware"]


class TokenMiddleware:
    """Lets requests through whose token is good and has the scopes that are needed.

    The application finds the token's :class:`deputy.Claims` in ``environ["deputy.claims"]``. All else is as in
    :class:`deputy.asgi.TokenMiddleware`.
    """

    def __init__(
        self, app: "WSGIApplication", validator: Validator, *, scopes: Needed = (), resource_metadata: str = ""
    ) -> None:
        if not isinstance(validator, Validator):
            raise TypeError("WSGI applications need a deputy.Validator")
        self._app = app
        self._validator = validator
        self._guard = Guard(scopes, resource_metadata, validator.accepts_bound)

    def __call__(self, environ: Dict[str, Any], start_response: "StartResponse") -> Iterable[bytes]:
        """Serves one request."""
        environ.pop(CLAIMS, None)
        method = environ["REQUEST_METHOD"]
        needed = self._guard.needed(method, environ.get("PATH_INFO", "") or "/")
        if needed is None:
            return self._app(environ, start_response)
        self._validator.start()  # in the process that serves, whichever the application was made in
        authorization = environ.get("HTTP_AUTHORIZATION", "")
        headers = {"Authorization": authorization}
        if "HTTP_DPOP" in environ:
            headers["DPoP"] = environ["HTTP_DPOP"]
        try:
            claims = self._validator.validate_request(method, _raw_path(environ), headers)
        except (TokenError, NotFresh) as e:
            refusal = self._guard.refusal(e, authorization, needed)
        else:
            lacking = self._guard.lacking(claims, needed)
            if lacking is None:
                environ[CLAIMS] = claims
                return self._app(environ, start_response)
            refusal = lacking
        start_response(f"{refusal.status} {refusal.phrase}", [*refusal.headers, ("Content-Length", str(len(refusal.body)))])
        return [] if method == "HEAD" else [refusal.body]


def _raw_path(environ: Dict[str, Any]) -> str:
    """The path as it was sent, where the server provides it; else with the escapes that it needs."""
    for name in ("RAW_URI", "REQUEST_URI"):
        sent = str(environ.get(name, ""))
        if sent.startswith("/"):
            return sent.partition("?")[0]
    path = environ.get("SCRIPT_NAME", "") + environ.get("PATH_INFO", "")
    return quote(path.encode("latin-1"), safe="/!$&'()*+,;=:@~")
