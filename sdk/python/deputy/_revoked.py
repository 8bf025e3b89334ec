"""The set of revoked handles, as a validator keeps it."""

from __future__ import annotations

from typing import Dict, Iterable, List

from ._claims import MAX_HANDLE, hide

_MINUTE = 60_000


class Revoked:
    """Handles with the time until which each counts, in milliseconds since the epoch.

    One thread changes it; any may ask meanwhile. A handle is *provisional* until the log has brought it: it counts all
    the same, and is forgotten by this machine's clock where it does not come again. Any other is only forgotten when a
    node requests it: a clock that runs ahead would bring tokens back to life.
    """

    def __init__(self) -> None:
        self._final: Dict[str, int] = {}
        self._provisional: Dict[str, int] = {}
        self._by_minute: Dict[int, List[str]] = {}  # of _final, so that forgetting does not have to look at all

    def __len__(self) -> int:
        return len(self._final) + len(self._provisional)

    def any(self, handles: Iterable[str]) -> bool:
        """Reports whether any of the hidden handles is revoked."""
        for handle in handles:
            # In this order, as a handle that becomes final is added there before it is taken away here.
            if handle in self._provisional or handle in self._final:
                return True
        return False

    def add(self, handle: str, expires: int, provisional: bool) -> None:
        """Takes a handle in, with its name or hidden. The later time counts, and what is final stays so."""
        if not 0 < len(handle) <= MAX_HANDLE:
            return  # no token can carry it
        handle = hide(handle)
        known = self._final.get(handle, -1)
        if provisional:
            if known < 0:
                self._provisional[handle] = max(expires, self._provisional.get(handle, 0))
            return
        if expires > known:
            self._final[handle] = expires
            self._by_minute.setdefault(expires // _MINUTE, []).append(handle)
        self._provisional.pop(handle, None)

    def purge(self, before: int) -> None:
        """Forgets what expires no later, at a node's request."""
        for minute in [minute for minute in self._by_minute if minute * _MINUTE <= before]:
            kept = []
            for handle in self._by_minute.pop(minute):
                expires = self._final.get(handle, -1)
                if 0 <= expires <= before:
                    del self._final[handle]
                elif expires // _MINUTE == minute:
                    kept.append(handle)
            if kept:
                self._by_minute[minute] = kept
        self.purge_provisional(before)

    def purge_provisional(self, now: int) -> None:
        """Forgets what was only denied ahead of the log and not repeated."""
        for handle in [handle for handle, expires in self._provisional.items() if expires <= now]:
            del self._provisional[handle]
