"""Time that a machine sleeps through."""

from __future__ import annotations

import threading
import time
from typing import Callable


def boot_clock() -> Callable[[], float]:
    """A clock that goes on while the machine is suspended, in seconds. Where the system has none, it goes on by what the
    monotonic or the wall clock did, whichever is more: the one may stop meanwhile, the other may be set back."""
    if hasattr(time, "CLOCK_BOOTTIME"):
        return lambda: time.clock_gettime(time.CLOCK_BOOTTIME)
    lock = threading.Lock()
    last, since = [time.monotonic(), time.time()], [0.0]

    def now() -> float:
        with lock:
            monotonic, wall = time.monotonic(), time.time()
            since[0] += max(0.0, monotonic - last[0], wall - last[1])
            last[:] = monotonic, wall
            return since[0]

    return now
