"""Names polls, so that a repeat recovers the tasks of a lost answer."""

from __future__ import annotations

import asyncio
import secrets
from contextlib import suppress
from uuid import UUID

from .._transport import Transport
from ..errors import LeaseholdError

VERSION_PAUSE = 60


class PollIds:
    """An id is the word `poll`, 64 random bits, and 1. A repeat ends in 0, and the server looks only that up."""

    def __init__(self) -> None:
        self._is_older = False

    def first(self) -> str | None:
        """Returns none for a server before 0.4.0, which would look each id up."""
        return None if self._is_older else str(UUID(bytes=b"poll" + secrets.token_bytes(8) + b"\0\0\0\1"))

    def repeat(self, id: str | None) -> str | None:
        return None if self._is_older or not id else f"{id[:-1]}0"

    async def watch_version(self, transport: Transport) -> None:
        """Follows the server through upgrades and rollbacks."""
        while True:
            with suppress(LeaseholdError, KeyError, TypeError):  # The polls report an outage or a wrong address.
                version = (await transport.call("capabilities", {}))["identity"]["version"]
                self._is_older = (version["major"], version["minor"]) < (0, 4)
            await asyncio.sleep(VERSION_PAUSE)
