"""What middleware answers where a request shows no good token (RFC 6750 section 3, RFC 9728 section 5.1)."""

from __future__ import annotations

import json
from typing import Callable, Iterable, List, NamedTuple, Optional, Tuple, Union

from . import _proofs
from ._claims import Claims
from ._resource import names
from .errors import Error, NotFresh, TokenError

CLAIMS = "deputy.claims"  # where applications find the token's claims
RETRY_SECONDS = 1

Needed = Union[Iterable[str], Callable[[str, str], Optional[Iterable[str]]]]


class Refusal(NamedTuple):
    """An answer in place of the application's."""

    status: int
    phrase: str
    headers: List[Tuple[str, str]]
    body: bytes


class Guard:
    """Knows which scopes a request needs, and what to answer where it lacks them."""

    def __init__(self, scopes: Needed, resource_metadata: str, bound: bool) -> None:
        self._scopes = scopes if callable(scopes) else _checked(scopes or ())
        self._resource_metadata = _quotable(resource_metadata)
        self._bound = bound  # whether tokens that are bound to a key can be accepted

    def needed(self, method: str, path: str) -> Optional[List[str]]:
        """The scopes that a request needs; None: not even a token."""
        return _checked(self._scopes(method, path)) if callable(self._scopes) else self._scopes

    def lacking(self, claims: Claims, needed: List[str]) -> Optional[Refusal]:
        """The answer to a request whose token lacks a scope, or None where it has all."""
        if claims.allows(*needed):
            return None
        text = f"the token must have the scopes {' '.join(needed)}"
        return self._refusal(403, "Forbidden", "insufficient_scope", text, needed, "")

    def refusal(self, error: Error, authorization: str, needed: List[str]) -> Refusal:
        """The answer to a request whose token is not good, or cannot be checked."""
        if isinstance(error, NotFresh):
            body = _body("temporarily_unavailable", "the token cannot be checked right now; try again")
            return Refusal(503, "Service Unavailable", [("Retry-After", str(RETRY_SECONDS)), *_HEADERS], body)
        if isinstance(error, TokenError) and error.reason == "missing":
            return self._refusal(401, "Unauthorized", "", "an access token is needed", needed, "")
        # Only the operator may see the reason.
        scheme = authorization.partition(" ")[0].lower()
        return self._refusal(401, "Unauthorized", "invalid_token", "the access token is not good", needed, scheme)

    def _refusal(self, status: int, phrase: str, error: str, text: str, needed: List[str], scheme: str) -> Refusal:
        about = {"resource_metadata": self._resource_metadata, "scope": " ".join(needed)}
        wrong = {"error": error, "error_description": text if error else ""}
        dpop = {"algs": " ".join(_proofs.ALGORITHMS)}
        headers = [_challenge("Bearer", {**(wrong if scheme != "dpop" else {}), **about})]
        if self._bound:
            headers.append(_challenge("DPoP", {**(wrong if scheme == "dpop" else {}), **dpop, **about}))
        return Refusal(status, phrase, [*headers, *_HEADERS], _body(error or "unauthorized", text))


_HEADERS = [("Content-Type", "application/json"), ("Cache-Control", "no-store")]


def _challenge(scheme: str, parameters: "dict[str, str]") -> Tuple[str, str]:
    shown = ", ".join(f'{name}="{value}"' for name, value in parameters.items() if value)
    return "WWW-Authenticate", f"{scheme} {shown}".rstrip()


def _body(error: str, text: str) -> bytes:
    return json.dumps({"error": error, "error_description": text}).encode()


def _checked(scopes: Optional[Iterable[str]]) -> Optional[List[str]]:
    checked = names("scopes", scopes)
    return None if checked is None else [_quotable(scope) for scope in checked]


def _quotable(text: str) -> str:
    """Requires text that is valid in a quoted string of a header."""
    if not all("!" <= c <= "~" and c not in '"\\' for c in text):
        raise ValueError(f"{text!r} is not valid in a header")
    return text
