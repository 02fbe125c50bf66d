"""The Django app. It adds `manage.py leasehold_worker`. See also the modules `backend` and `testing`.

## Results and signals

* `result.errors`: One entry per failed attempt, with up to 4 KiB of traceback. A timeout appears as `TimeoutError`, and
  a cancellation as `ExecutionFailed`.
* Django's `task_enqueued` signal is sent after your transaction commits.
* The worker sends `task_started` and `task_finished` for each attempt. In `task_finished`, the result's status is
  `READY` if a retry will follow. An attempt that is cancelled or times out does not send `task_finished`.

## The outbox

`enqueue` inserts a row into the table `leasehold_outbox`, in the database that has the open transaction. Outside a
transaction, it uses the default database.

After the commit, the same process sends the task to the Leasehold server and deletes the row. If the server fails, or
does not respond within one second, the process logs a warning and stops sending for five seconds. It also sends the
rows of one transaction for only about a second, and leaves the rest in the outbox.

Every second, `leasehold_worker` sends any tasks that are still in the outbox, oldest first. Web processes also send a
few of them after a successful enqueue. Each task has an idempotency key that lasts seven days, so sending a row twice
does not create a second task.

If you call `enqueue` in a transaction that only reads, the task may be stored separately from that transaction. The
task is still on the server or in the outbox by the time the `atomic` block returns.

If the transaction's database has no outbox, or transactions are open on several databases, `enqueue` uses the default
database's outbox after the last commit.

If the default database has no outbox either, `enqueue` logs a warning and sends the task directly after the commit.
During an outage it retries for up to 10 seconds before the commit and 90 seconds after it, and then raises an error.

Processes with version 0.4.0 of the SDK can run at the same time, but do not read or write the outbox. Their
`get_result` finds a task only after it has reached the server.

## SQLite

On SQLite, a write on one connection can make a transaction on another fail with "database is locked". So, where
possible, the backend writes to the outbox only in transactions that already write.

* A task is written to the outbox if its transaction changes data, before or after the `enqueue`. Any other task is sent
  straight to the server, and is written to the outbox only if sending fails.
* After a process has sent a task, it deletes the row during its next insert into the outbox. If no insert follows,
  `leasehold_worker` deletes the row after a minute, or when the worker shuts down.
* All other outbox writes wait until no transaction is open. So while the Leasehold server is down, a long transaction
  can block `enqueue` in other requests. A blocked `enqueue` raises an error after 90 seconds.

In WAL mode, the backend cannot detect transactions that have only read so far. If the backend writes to the outbox
during such a transaction, that transaction's first write fails with "database is locked". This can happen while the
Leasehold server is down, or when the worker deletes sent rows. To make it rare, the worker waits an hour before it
deletes them.

## The worker

You can also name a worker on the command line: `leasehold_worker shop.work:worker`. A worker that you name this way
runs without a supervisor, unless you pass `--processes`, `--max-tasks` or `--max-memory`.
"""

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
