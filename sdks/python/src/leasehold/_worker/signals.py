"""Stops a worker at SIGTERM and SIGINT. A forked child gets the earlier handlers back, so that it can be ended."""

from __future__ import annotations

import os
import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

_earlier: dict[signal.Signals, Any] = {}
"""The signal handlers from before the worker started."""
_forking = threading.local()
"""Holds the signal mask of a thread while it forks."""


@contextmanager
def stopping(stop: Callable[[], None]) -> Iterator[None]:
    """Calls `stop` at a signal. Only the main thread may set handlers, so in another this does nothing."""

    def handle(number: int, _: object) -> None:
        stop()
        if number == signal.SIGINT:  # A second Ctrl-C ends the process at once.
            signal.signal(number, signal.SIG_DFL)

    if threading.current_thread() is not threading.main_thread():
        yield
        return
    for number in signal.SIGTERM, signal.SIGINT:
        _earlier[number] = signal.signal(number, handle) or signal.SIG_DFL
    try:
        yield
    finally:
        _restore()


def _restore() -> None:
    while _earlier:
        signal.signal(*_earlier.popitem())


def _block() -> None:
    """Holds back a signal that reaches the child before `_restore`. Python would drop it."""
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, list(_earlier))


def _unblock() -> None:
    signal.pthread_sigmask(signal.SIG_SETMASK, _forking.mask)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_restore)
    os.register_at_fork(before=_block, after_in_parent=_unblock, after_in_child=_unblock)
