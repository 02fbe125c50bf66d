"""Looks after Django's connections, each of which belongs to one thread. It never loads Django."""

from __future__ import annotations

import sys
from typing import Any


def _connections() -> list[Any]:
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    if connections is None or not sys.modules["django.conf"].settings.configured:
        return []
    return list(
        connections.all(initialized_only=True) if sys.modules["django"].VERSION >= (4, 1) else connections.all()
    )


def release(*, is_last: bool) -> None:
    """Returns this thread's connections to their pools. After the thread's last job, closes the others too."""
    for connection in _connections():
        if is_last or connection.settings_dict["OPTIONS"].get("pool"):
            connection.close()


def is_in_atomic() -> bool:
    return any(connection.in_atomic_block for connection in _connections())
