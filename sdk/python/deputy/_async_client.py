"""A client of one cluster for asyncio."""

from __future__ import annotations

import asyncio
import os
import ssl
from typing import Any, Iterable, Mapping, Optional, Union

from . import _addresses, _settings
from ._aio import AsyncConnections, AsyncTransport
from ._async_nouns import (
    AsyncAgents,
    AsyncApplications,
    AsyncDelegations,
    AsyncPrincipals,
    AsyncSessions,
    AsyncTokens,
)
from ._client import DEFAULT_TIMEOUT, USER_AGENT, Cluster, checked_options, plain_call
from ._settings import Credentials


class AsyncClient(Cluster):
    """Speaks to a cluster from asyncio. It has the methods of :class:`deputy.Client`, which are awaited here; lists are
    read with ``async for``. The arguments are the same.

    A call may be cancelled at any time; its connection is then closed. Whether a write that was cancelled was made is
    not known, as if its answer had been lost. A client may serve one event loop after another, but not two at once.
    """

    _transport: AsyncTransport

    def __init__(
        self,
        addresses: Union[str, Iterable[str]],
        token: Optional[str] = None,
        *,
        credentials: Optional[Credentials] = None,
        timeout: float = DEFAULT_TIMEOUT,
        ca_file: Optional[str] = None,
        tls: Optional[ssl.SSLContext] = None,
        user_agent: Optional[str] = None,
    ) -> None:
        self._tls = checked_options(timeout, ca_file, tls)
        connections = AsyncConnections(self._tls)
        self._transport = AsyncTransport(
            _addresses.parse_all(addresses), token, credentials, timeout, user_agent or USER_AGENT, connections
        )
        self.agents = AsyncAgents(self._transport)
        self.applications = AsyncApplications(self._transport)
        self.delegations = AsyncDelegations(self._transport)
        self.principals = AsyncPrincipals(self._transport)
        self.sessions = AsyncSessions(self._transport)
        self.tokens = AsyncTokens(self._transport)

    @classmethod
    def from_environment(cls, environ: Optional[Mapping[str, str]] = None, **options: Any) -> "AsyncClient":
        """Makes a client from DEPUTY_ADDR, DEPUTY_TOKEN, DEPUTY_CLIENT_ID and DEPUTY_CLIENT_SECRET."""
        settings = _settings.from_environment(os.environ if environ is None else environ)
        return cls([str(a) for a in settings.addresses], settings.token, credentials=settings.credentials, **options)

    async def request(
        self,
        method: str,
        path: str,
        *,
        query: Optional[Mapping[str, str]] = None,
        body: Any = None,
        idempotency_key: Optional[str] = None,
        repeatable: bool = False,
    ) -> Any:
        """Asks for what has no method here; see :meth:`deputy.Client.request`."""
        return (await self._transport.send(plain_call(method, path, query, body, idempotency_key, repeatable))).body

    async def close(self) -> None:
        """Closes idle connections. The client can still be used afterwards."""
        self._transport.close()
        await asyncio.sleep(0)  # in which the event loop lets go of them

    async def __aenter__(self) -> "AsyncClient":
        return self

    async def __aexit__(self, *_: Any) -> None:
        await self.close()
