"""Manages Django's database connections in the SDK's threads, without ever importing Django.

Each connection belongs to one thread, and Django closes only those of its requests. A handler's thread would otherwise
keep a stale connection. In a program that has not imported Django, these functions do nothing.
"""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from .django.testing import Engine

kit: Engine | None = None
"""The test kit of the running Django test, if there is one. Submits then go to its server."""


def unknown_kind_hint() -> str:
    """Returns extra advice for the warning about an unknown kind, if this worker runs Django tasks."""
    serves_tasks = "leasehold.django._handlers" in sys.modules
    return ". If it is a Django task, import it in the tasks.py of an installed app" if serves_tasks else ""


def _connections() -> list[Any]:
    connections = getattr(sys.modules.get("django.db"), "connections", None)
    if connections is None or not sys.modules["django.conf"].settings.configured:
        return []
    return list(
        connections.all(initialized_only=True) if sys.modules["django"].VERSION >= (4, 1) else connections.all()
    )


def release(*, is_last: bool) -> None:
    """Closes this thread's connections after a job. Those within `CONN_MAX_AGE` stay, unless it was the last job."""
    for connection in _connections():
        if is_last or connection.settings_dict["OPTIONS"].get("pool"):
            connection.close()
        else:
            connection.close_if_unusable_or_obsolete()


def has_own_atomic(connection: Any) -> bool:
    """Returns true inside `atomic`. The blocks that `TestCase` puts around a test do not count."""
    blocks = getattr(connection, "atomic_blocks", None)  # Django 3 lacks the list.
    return bool(connection.in_atomic_block) and not (blocks and blocks[-1]._from_testcase)


def is_in_atomic() -> bool:
    return any(map(has_own_atomic, _connections()))
