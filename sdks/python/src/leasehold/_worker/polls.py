"""Gives polls their ids, and tracks what the server's version supports.

If the response to a poll is lost, the worker repeats the poll with the same id, and gets the tasks that it claimed.
"""

from __future__ import annotations

import asyncio
import secrets
from contextlib import suppress
from uuid import UUID

from .._transport import Transport
from ..errors import LeaseholdError, OutcomeUnknown, Refused

VERSION_PAUSE = 60
"""The seconds between two checks of the server's version."""


def refuses_prefetch(error: Exception) -> bool:
    """Returns true if a node is too old for a poll's `prefetch`. Nothing of that request has taken effect."""
    return isinstance(error, Refused) and error.cause == "unknown_field" and error.field == "prefetch"


def may_have_claimed(error: Exception) -> bool:
    """Returns true if a failed poll may have claimed tasks, which its retry then recovers."""
    return isinstance(error, OutcomeUnknown) or (isinstance(error, Refused) and error.status >= 500)


class PollIds:
    """An id is a UUID made of the word `poll`, 64 random bits and a final 1.

    A repeat ends in 0 instead. The server searches for earlier claims only for such an id.
    """

    def __init__(self) -> None:
        self._is_older = False
        self.takes_prefetch = False
        """True if polls may have `prefetch`, the number of tasks to claim ahead of free slots.

        An older node rejects it.
        """

    def first(self) -> str | None:
        """Returns the id for a new poll. A server before 0.4.0 gets none, because it would search for every id."""
        return None if self._is_older else str(UUID(bytes=b"poll" + secrets.token_bytes(8) + b"\0\0\0\1"))

    def repeat(self, id: str | None) -> str | None:
        """Returns the id for the retry of a poll."""
        return None if self._is_older or not id else f"{id[:-1]}0"

    async def watch_version(self, transport: Transport) -> None:
        """Follows the server through upgrades and rollbacks."""
        while True:
            with suppress(LeaseholdError, KeyError, TypeError):  # The polls report an outage or a wrong address.
                version = (await transport.call("capabilities", {}))["identity"]["version"]
                self._is_older = (version["major"], version["minor"]) < (0, 4)
                self.takes_prefetch = not self._is_older
            await asyncio.sleep(VERSION_PAUSE)
