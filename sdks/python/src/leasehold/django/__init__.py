"""The Django app. It adds `manage.py leasehold_worker`. See also the modules `backend` and `testing`.

## Tasks

A task's kind is its function's path, and its payload is `{"args": [...], "kwargs": {...}}`. `enqueue` raises an error
if the arguments are not JSON serializable or exceed 1 MiB. Priorities from -100 to 100 become 0 to 200. Django's
default becomes 100, while the SDK's default is 0, so in a shared lane Django tasks run first.

## Results and signals

* `READY` means that the task is in the outbox, or waits for a worker, its `run_after` time or a retry. `FAILED` means
  that it failed permanently, expired or was cancelled. You can read a result until retention removes the execution.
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

Tasks can reach the server in any order. `deadline` and `start_within` count from when the server receives the task. If
your web processes use a namespace-scoped API key, also set `namespace` in `OPTIONS`, so that the worker submits to the
same namespace. The server keeps each idempotency key for seven days, even if `retention` is shorter. On Valkey or
Redis, allow about 540 bytes for each task, which is 3 GB at ten tasks a second.

With a codec, the arguments are encrypted in the outbox, and large values are uploaded only after the commit. When you
rotate encryption keys, keep the old key until all rows that it encrypted have been sent.

If the server rejects a task, the worker logs the error and retries at least every five minutes. It stops an hour before
the idempotency key expires, because a later send could create a duplicate. The row is kept, and the task's result is
`FAILED`. Such a task may still have run, if the server accepted it but the response was lost. Once you have checked
that it did not run, read its arguments with `get_result(row.id)`, enqueue it again, and delete the row. The rows belong
to the model `leasehold.django.models.OutboxTask`. `python manage.py check --database default` warns about tasks that
cannot be sent (`leasehold.W003`), and about a missing outbox table (`leasehold.W002`).

To add the table to another database, run `migrate --database ALIAS`, and allow the app `leasehold` in your routers. You
can deploy before or after you migrate: running processes use the table as soon as it exists. Before a downgrade, let a
worker empty the outbox, which takes longer on SQLite. `migrate leasehold zero` refuses to drop a table that has rows.

If Django and the Leasehold server use the same PostgreSQL database, `enqueue` can skip the outbox and write directly
into the store. Add `"within": "default"` to the backend's `OPTIONS`, where `default` is that database's name in
`DATABASES`. You need this only if you have turned Django's autocommit off, because the outbox requires autocommit.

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

By default the worker takes tasks from every queue in `QUEUES` or in a `@task`. It has 1 slot if the default database is
SQLite, and otherwise 32, or the size of Django's connection pool if that is smaller. Every task, including a coroutine,
has its own thread and database connections. The supervisor replaces a process whose task exceeds its `timeout` by 25
seconds (the worker's `grace`). A task that no worker has imported waits ten minutes, and then fails.

Any app's `tasks.py` can add handlers with `@worker.on`. If you do not give your `Worker` a `url`, it uses the
connection settings in `TASKS`.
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
    """Cleans up in the thread where Django runs the queries of async code, because connections belong to a thread."""
    await sync_to_async(_clean)()
    try:
        yield
    finally:
        await sync_to_async(_clean)()
