"""The nouns of the API for asyncio: the same methods, awaited.

What a method asks and how it reads the answer is written once, in the classes for blocking clients. The transport of an
asynchronous client gives these an awaitable where the other one gives the answer itself.
"""

from __future__ import annotations

import functools
from typing import TYPE_CHECKING, Any, AsyncIterator, Callable, Coroutine, Iterator, Type, TypeVar, cast

from ._agents import Agents
from ._aio import AsyncTransport
from ._applications import Applications
from ._async_kept import AsyncKeptSession
from ._delegations import Delegations
from ._kept import KeptSession
from ._principals import Principals
from ._sessions import SessionListing, Sessions, SessionWalk, Walk
from ._tokens import Tokens
from .models import SessionInfo

if TYPE_CHECKING:  # not in the standard library of Python 3.9, but known to every type checker
    from typing_extensions import Concatenate, ParamSpec

    P = ParamSpec("P")
T = TypeVar("T")


class _Awaited:
    """One noun of the API, for asyncio."""

    _noun: Type[Any]

    def __init__(self, transport: AsyncTransport) -> None:
        self._of = self._noun(transport)


def _awaited(method: Callable[Concatenate[Any, P], T]) -> Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]:
    """The same method as a coroutine function."""

    @functools.wraps(method)
    async def later(self: Any, *args: Any, **options: Any) -> Any:
        return await cast(Any, method)(self._of, *args, **options)

    return later  # type: ignore[return-value]


def _walked(method: Callable[Concatenate[Any, P], Iterator[T]]) -> Callable[Concatenate[Any, P], AsyncIterator[T]]:
    """The same method with an asynchronous iterator."""

    @functools.wraps(method)
    def later(self: Any, *args: Any, **options: Any) -> Any:
        return cast(Any, method)(self._of, *args, **options)

    return later  # type: ignore[return-value]


class _Agents(Agents):
    _kept = AsyncKeptSession  # type: ignore[assignment]


def _kept(method: Callable[Concatenate[Any, P], KeptSession]) -> Callable[Concatenate[Any, P], AsyncKeptSession]:
    return _walked(method)  # type: ignore[arg-type,return-value]


class AsyncAgents(_Awaited):
    """``agents`` of an asynchronous client; see :class:`deputy.Agents`."""

    _noun = _Agents

    activate = _awaited(Agents.activate)
    create = _awaited(Agents.create)
    create_credential = _awaited(Agents.create_credential)
    create_session = _awaited(Agents.create_session)
    credentials = _walked(Agents.credentials)
    deactivate = _awaited(Agents.deactivate)
    delete = _awaited(Agents.delete)
    get = _awaited(Agents.get)
    keep_session = _kept(Agents.keep_session)
    kill = _awaited(Agents.kill)
    activate_for = _awaited(Agents.activate_for)
    list = _walked(Agents.list)
    revoke = _awaited(Agents.revoke)
    revoke_credential = _awaited(Agents.revoke_credential)
    suspend = _awaited(Agents.suspend)
    update = _awaited(Agents.update)


class AsyncApplications(_Awaited):
    """``applications`` of an asynchronous client; see :class:`deputy.Applications`."""

    _noun = Applications

    create = _awaited(Applications.create)
    create_credential = _awaited(Applications.create_credential)
    credentials = _walked(Applications.credentials)
    delete = _awaited(Applications.delete)
    get = _awaited(Applications.get)
    list = _walked(Applications.list)
    revoke_credential = _awaited(Applications.revoke_credential)
    update = _awaited(Applications.update)


class AsyncDelegations(_Awaited):
    """``delegations`` of an asynchronous client; see :class:`deputy.Delegations`."""

    _noun = Delegations

    create = _awaited(Delegations.create)
    get = _awaited(Delegations.get)
    list = _walked(Delegations.list)
    mine = _walked(Delegations.mine)
    withdraw = _awaited(Delegations.withdraw)
    withdraw_mine = _awaited(Delegations.withdraw_mine)


class AsyncPrincipals(_Awaited):
    """``principals`` of an asynchronous client; see :class:`deputy.Principals`."""

    _noun = Principals

    create = _awaited(Principals.create)
    delegations = _walked(Principals.delegations)
    delete = _awaited(Principals.delete)
    get = _awaited(Principals.get)
    kill = _awaited(Principals.kill)
    list = _walked(Principals.list)
    revoke = _awaited(Principals.revoke)
    update = _awaited(Principals.update)


class AsyncSessionWalk(Walk, AsyncIterator[SessionInfo]):
    """The sessions of a list, as :class:`deputy.SessionWalk` has them, for ``async for``."""

    def __init__(self, listing: SessionListing, sessions: AsyncIterator[SessionInfo]) -> None:
        self._listing = listing
        self._sessions = sessions

    async def __anext__(self) -> SessionInfo:
        return await self._sessions.__anext__()


class _Sessions(Sessions):
    _walk = AsyncSessionWalk  # type: ignore[assignment]


def _session_walk(method: Callable[Concatenate[Any, P], SessionWalk]) -> Callable[Concatenate[Any, P], AsyncSessionWalk]:
    return _walked(method)  # type: ignore[return-value]


class AsyncSessions(_Awaited):
    """``sessions`` of an asynchronous client; see :class:`deputy.Sessions`."""

    _noun = _Sessions

    create = _awaited(Sessions.create)
    end = _awaited(Sessions.end)
    end_all = _awaited(Sessions.end_all)
    get = _awaited(Sessions.get)
    list = _session_walk(Sessions.list)


class AsyncTokens(_Awaited):
    """``tokens`` of an asynchronous client; see :class:`deputy.Tokens`."""

    _noun = Tokens

    client_credentials = _awaited(Tokens.client_credentials)
    exchange = _awaited(Tokens.exchange)
    for_delegation = _awaited(Tokens.for_delegation)  # type: ignore[arg-type]
    for_sub_agent = _awaited(Tokens.for_sub_agent)  # type: ignore[arg-type]
    for_user = _awaited(Tokens.for_user)  # type: ignore[arg-type]
    introspect = _awaited(Tokens.introspect)
    introspect_many = _awaited(Tokens.introspect_many)
    revoke = _awaited(Tokens.revoke)
