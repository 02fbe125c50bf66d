"""The socket between the supervisor and one process. Each message is a line with a word and its details.

The supervisor is the parent process that starts, replaces and kills worker processes. It learns from these messages
when a process should stop claiming, so that it can be replaced. While a handler blocks the worker's event loop or holds
the GIL, the process that renews its leases reports for it.
"""

from __future__ import annotations

import json
import socket
from contextlib import suppress
from enum import StrEnum
from typing import Any


class Word(StrEnum):
    """The messages of a process. A running worker repeats its state, which also shows that it is not frozen."""

    LOADED = "loaded"
    """The application is imported.

    The details are the worker's options `grace` and `blocked_max`, which is the longest that the supervisor waits for a
    frozen or retiring process.
    """
    FAILED = "failed"
    """The process failed in a way that a restart cannot fix. The details are the error."""
    WORKING = "working"
    """The worker is healthy."""
    OVERDUE = "overdue"
    """The worker asks to retire, because a cancelled handler has outlasted its grace.

    The details name the execution.
    """
    RETIRING = "retiring"
    """The worker has stopped claiming. The details are the reason."""
    ENDED = "ended"
    """The worker has ended. The details are true if cancelled handlers still run."""
    FROZEN = "frozen"
    """The keeper sends this instead of `OVERDUE` while the worker is frozen."""
    SPENT = "spent"
    """Like `FROZEN`, but all the worker's tasks are overdue, so the process can be killed immediately."""


RETIRE = b"r"
"""The supervisor's only message, which tells the process to retire."""


class Link:
    def __init__(self, end: socket.socket) -> None:
        self.socket = end
        self.is_open = True
        self._unread = b""
        end.setblocking(False)
        end.set_inheritable(False)

    def send(self, word: Word, details: object = None) -> None:
        """Never blocks, so that a suspended or dead supervisor holds up no work."""
        with suppress(BlockingIOError, ConnectionError):
            self.socket.send(f"{word} {json.dumps(details)}\n".encode())

    def receive(self) -> list[tuple[Word, Any]]:
        """Returns the messages that have arrived."""
        # `BlockingIOError` means that nothing more has arrived, and skips the line that clears `is_open`. That line is
        # reached only at the end of the stream or after a connection error.
        with suppress(BlockingIOError):
            with suppress(ConnectionError):
                while data := self.socket.recv(1 << 16):
                    self._unread += data
            self.is_open = False
        *lines, self._unread = self._unread.split(b"\n")
        parts = (line.decode().partition(" ") for line in lines)
        return [(Word(word), json.loads(details)) for word, _, details in parts]
