"""A client for Deputy, the identity layer for AI agents. It needs nothing but the standard library.

    import deputy

    session = deputy.agents.create_session(
        agent_id="support-triage-agent",
        principal_user_id=None,  # autonomous run
        requested_scopes=["zendesk.tickets.read", "zendesk.tickets.assign"],
        trigger_reason="scheduled run at 2026-04-17T08:00Z",
    )
    session.access_token  # for the tools that the agent calls

``deputy.agents``, ``deputy.sessions`` and the others ask the nodes in ``DEPUTY_ADDR`` (several, separated by commas)
with the API token in ``DEPUTY_TOKEN``, as the ``deputy`` command does. ``deputy.Client(addresses=[…], token=…)`` is
the explicit form.

Services that agents call check tokens with :class:`Validator`, or by the middleware in :mod:`deputy.asgi` and
:mod:`deputy.wsgi`. ``AsyncClient`` and ``AsyncValidator`` are for asyncio.
"""

from importlib import import_module as _import_module
from typing import TYPE_CHECKING as _TYPE_CHECKING
from typing import Any as _Any

from ._agents import Agents
from ._applications import Applications
from ._claims import Claims
from ._client import Client, FromEnvironment
from ._delegations import Delegations
from ._kept import KeptSession
from ._principals import Principals
from ._sessions import Sessions, SessionWalk
from ._settings import Credentials
from ._tokens import Tokens
from ._version import __version__
from .errors import (
    AlreadyExists,
    BadAnswer,
    ConfigurationError,
    Error,
    NotFenced,
    NotFound,
    NotFresh,
    OutcomeUnknown,
    RateLimited,
    Refused,
    SessionRevoked,
    TokenError,
    Unauthenticated,
    Unavailable,
    Unreachable,
)
from .models import (
    Agent,
    AgentStatus,
    Application,
    Change,
    Credential,
    DeclaredArgument,
    Delegation,
    Deleted,
    Introspection,
    Kill,
    NewCredential,
    Principal,
    Receipt,
    Revocation,
    Session,
    SessionInfo,
    SessionsEnded,
    SessionState,
    Token,
)

if _TYPE_CHECKING:
    from ._async_client import AsyncClient
    from ._async_kept import AsyncKeptSession
    from ._validator import AsyncValidator, Shown, Validator, ValidatorState

# What most programs do not need, and takes longer to load than all else: asyncio and cryptography.
_LOADED_ON_USE = {
    "AsyncClient": "._async_client",
    "AsyncKeptSession": "._async_kept",
    "AsyncValidator": "._validator",
    "Shown": "._validator",
    "Validator": "._validator",
    "ValidatorState": "._validator",
}


def __getattr__(name: str) -> _Any:
    if name not in _LOADED_ON_USE:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    value = globals()[name] = getattr(_import_module(_LOADED_ON_USE[name], __name__), name)
    return value


_environment = FromEnvironment()

agents = Agents(_environment)
applications = Applications(_environment)
delegations = Delegations(_environment)
principals = Principals(_environment)
sessions = Sessions(_environment)
tokens = Tokens(_environment)

default_client = _environment.client

__all__ = [
    "Agent",
    "AgentStatus",
    "Agents",
    "AlreadyExists",
    "Application",
    "Applications",
    "AsyncClient",
    "AsyncKeptSession",
    "AsyncValidator",
    "BadAnswer",
    "Change",
    "Claims",
    "Client",
    "ConfigurationError",
    "Credential",
    "Credentials",
    "DeclaredArgument",
    "Delegation",
    "Delegations",
    "Deleted",
    "Error",
    "Introspection",
    "Kill",
    "KeptSession",
    "NewCredential",
    "NotFenced",
    "NotFound",
    "NotFresh",
    "OutcomeUnknown",
    "Principal",
    "Principals",
    "RateLimited",
    "Refused",
    "Receipt",
    "Revocation",
    "Session",
    "SessionInfo",
    "SessionRevoked",
    "SessionState",
    "SessionWalk",
    "Sessions",
    "SessionsEnded",
    "Shown",
    "Token",
    "TokenError",
    "Tokens",
    "Unauthenticated",
    "Unavailable",
    "Unreachable",
    "Validator",
    "ValidatorState",
    "__version__",
    "agents",
    "applications",
    "default_client",
    "delegations",
    "errors",
    "models",
    "principals",
    "sessions",
    "tokens",
]
