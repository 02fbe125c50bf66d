"""The Django app. It adds `manage.py leasehold_worker`. See also the modules `backend` and `testing`."""

from __future__ import annotations

from collections.abc import AsyncIterator, Iterator
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager, contextmanager

from asgiref.sync import sync_to_async
from django.db import close_old_connections, reset_queries

from ..context import Context, SyncContext

__all__ = ["fresh_connections"]


def fresh_connections(ctx: Context | SyncContext) -> AbstractContextManager[None] | AbstractAsyncContextManager[None]:
    """A middleware that closes dead and old database connections around each handler, as Django does for a request."""
    return _in_own_thread() if isinstance(ctx, SyncContext) else _in_djangos_thread()


def _clean() -> None:
    reset_queries()
    close_old_connections()


@contextmanager
def _in_own_thread() -> Iterator[None]:
    _clean()
    try:
        yield
    finally:
        _clean()


@asynccontextmanager
async def _in_djangos_thread() -> AsyncIterator[None]:
    await sync_to_async(_clean)()
    try:
        yield
    finally:
        await sync_to_async(_clean)()
