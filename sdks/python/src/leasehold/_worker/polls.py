"""Gives polls their ids.

If the response to a poll is lost, the worker repeats the poll under a matching id, and gets the tasks that it claimed.
"""

from __future__ import annotations

import secrets
from uuid import UUID

from ..errors import OutcomeUnknown, Refused


def new_poll_id() -> str:
    """Returns a UUID made of the word `poll`, 64 random bits and a final 1."""
    return str(UUID(bytes=b"poll" + secrets.token_bytes(8) + b"\0\0\0\1"))


def repeated_poll_id(id: str) -> str:
    """Returns the id for a retry, which ends in 0. The server searches for earlier claims only for such an id."""
    return f"{id[:-1]}0"


def may_have_claimed(error: Exception) -> bool:
    """Returns true if a failed poll may have claimed tasks, which its retry then recovers."""
    return isinstance(error, OutcomeUnknown) or (isinstance(error, Refused) and error.status >= 500)
