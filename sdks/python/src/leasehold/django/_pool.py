"""Returns borrowed connections to Django's pool. Django does that only for the thread of a request."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from ._commit import open_connections


@contextmanager
def returning_connections() -> Iterator[None]:
    """Closes the pooled connections that the block has opened. Other connections stay open for reuse."""
    before = open_connections()
    try:
        yield
    finally:
        for connection in open_connections():
            # Without autocommit, closing would roll back what the block has written.
            if connection not in before and connection.autocommit and connection.settings_dict["OPTIONS"].get("pool"):
                connection.close()
