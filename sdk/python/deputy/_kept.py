"""Sessions that renew themselves, for agents that run for longer than one session may."""

from __future__ import annotations

import threading
from typing import Any, AsyncContextManager, Callable, Dict, Optional

from . import errors
from ._clock import boot_clock
from ._reading import build
from ._resource import Sender, at
from ._sessions import PATH, create_session
from ._transport import Call, finished
from .models import Session, SessionState

RENEW_SHARE = 0.2  # of a session's time: so much is left when another is started
RENEW_SECONDS = 300.0  # or so much, if that is less
MARGIN = 10.0  # seconds that a session must still be good for, or it is not handed out
FIRST_PAUSE, MAX_PAUSE = 1.0, 60.0  # after an attempt in vain


class Kept:
    """What both have in common: when to renew, what ends it, and that one renewal serves all who wait."""

    def __init__(self, sender: Sender, arguments: Dict[str, Any], clock: Optional[Callable[[], float]] = None) -> None:
        self._sender = sender
        self._arguments = arguments
        self._clock = clock or boot_clock()
        self._session: Optional[Session] = None
        self._until = 0.0  # when the session ends
        self._margin = 0.0
        self._renew_at = 0.0
        self._pause = FIRST_PAUSE
        self._error: Optional[errors.Error] = None  # of the last attempt
        self._ended = False  # by what no other attempt will change

    def _alone(self) -> AsyncContextManager[None]:
        raise NotImplementedError

    def _busy(self) -> bool:
        raise NotImplementedError

    async def _start(self) -> Session:
        raise NotImplementedError

    async def _look(self, session_id: str) -> SessionState:
        raise NotImplementedError

    def _good(self) -> bool:
        return self._clock() < self._until - self._margin

    def _due(self) -> bool:
        return not self._ended and self._clock() >= self._renew_at

    async def _current(self) -> Session:
        if self._due() and not (self._good() and self._busy()):
            async with self._alone():
                if self._due():  # another thread may have done it meanwhile
                    await self._renew()
        if self._session is not None and self._good():
            return self._session
        raise (self._error or errors.Unreachable({})).with_traceback(None)  # or it would grow with each caller

    async def _renew(self) -> None:
        began = self._clock()
        try:
            if self._session is not None:
                await self._check(self._session.session_id)
            session = await self._start()
        except (errors.Unavailable, errors.RateLimited, errors.Unreachable, errors.BadAnswer) as e:
            self._error = e
            self._renew_at = self._clock() + max(self._pause, getattr(e, "retry_after", 0.0))
            self._pause = min(2 * self._pause, MAX_PAUSE)
        except errors.Error as e:
            self._error, self._ended = e, True
            if isinstance(e, errors.SessionRevoked):
                self._until = 0.0
        else:
            # Counted from before the request was sent: never later than the node means.
            left = RENEW_SHARE * session.expires_in
            self._session, self._until, self._margin = session, began + session.expires_in, min(left, MARGIN)
            self._renew_at = self._until - min(left, RENEW_SECONDS)
            self._pause, self._error = FIRST_PAUSE, None

    async def _check(self, session_id: str) -> None:
        """Sees to it that what was stopped does not go on under another id."""
        try:
            state = await self._look(session_id)
        except errors.Unavailable:
            raise
        except (errors.Refused, errors.ConfigurationError):
            return  # an agent may not ask; its own refusals end it
        if state.revoked:
            raise errors.SessionRevoked(session_id, state.revoked_by or "")


class KeptSession(Kept):
    """A session that is followed by another before it ends; :meth:`deputy.Agents.keep_session` makes it.

    :meth:`current` starts a new session when a fifth of the old one's time is left, or five minutes. Where no node can
    be reached it hands out the old one meanwhile, and tries again after pauses that grow to a minute. One renewal serves
    all threads: those that have a good session don't wait for it.

    It ends for good where a node refuses, such as for a suspended agent or a delegation that was withdrawn, and with
    :class:`deputy.SessionRevoked` where the session was revoked: what was stopped does not begin again by itself. That
    is known to callers with an API token; an agent with its own credentials may not ask for it, and is stopped as an
    agent.
    """

    def __init__(self, sender: Sender, arguments: Dict[str, Any], clock: Optional[Callable[[], float]] = None) -> None:
        super().__init__(sender, arguments, clock)
        self._lock = _Lock()

    def current(self) -> Session:
        """A session that is good for ten seconds or more. The first call starts it."""
        return finished(self._current())

    def _alone(self) -> AsyncContextManager[None]:
        return self._lock

    def _busy(self) -> bool:
        return self._lock.locked()

    async def _start(self) -> Session:
        return create_session(self._sender, **self._arguments)

    async def _look(self, session_id: str) -> SessionState:
        return session_state(self._sender, session_id)


class _Lock:
    """A lock between threads, for ``async with``."""

    def __init__(self) -> None:
        self._lock = threading.Lock()

    def locked(self) -> bool:
        return self._lock.locked()

    async def __aenter__(self) -> None:
        self._lock.acquire()

    async def __aexit__(self, *_: Any) -> None:
        self._lock.release()


def session_state(sender: Sender, session_id: str) -> SessionState:
    return sender.ask(Call("GET", at(PATH, session_id)), lambda answer: build(SessionState, answer.body))
