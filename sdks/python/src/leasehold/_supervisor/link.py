"""The socket between the supervisor and one process. Each message is a line with a word and its details."""

from __future__ import annotations

import json
import socket
from contextlib import suppress
from enum import StrEnum
from typing import Any


class Word(StrEnum):
    """The messages of a process. A running worker repeats its state, which also shows that it is not frozen."""

    LOADED = "loaded"
    """The application is imported. The details are the worker's `grace` and `blocked_max`."""
    FAILED = "failed"
    """A restart cannot mend the error in the details."""
    WORKING = "working"
    OVERDUE = "overdue"
    """It asks to retire, because a cancelled handler of this execution has outlasted its grace."""
    RETIRING = "retiring"
    """It claims no more, for this reason."""
    ENDED = "ended"
    """The worker has ended. The details are true if cancelled handlers still run."""
    FROZEN = "frozen"
    """The keeper sends this instead of `OVERDUE` while the worker is frozen."""
    SPENT = "spent"
    """Like `FROZEN`, but all the worker's tasks are overdue, so the process can be killed immediately."""


RETIRE = b"r"
"""The only message of the supervisor."""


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
        with suppress(BlockingIOError):
            with suppress(ConnectionError):
                while data := self.socket.recv(1 << 16):
                    self._unread += data
            self.is_open = False
        *lines, self._unread = self._unread.split(b"\n")
        parts = (line.decode().partition(" ") for line in lines)
        return [(Word(word), json.loads(details)) for word, _, details in parts]
