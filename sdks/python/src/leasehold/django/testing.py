"""The test kit for Django: the real server and the project's worker, inside the transaction of a test."""

from __future__ import annotations

import copy
import os
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack
from datetime import datetime
from functools import partial
from typing import Any
from unittest.mock import patch

from .. import _current, _django, _inbox, testing
from .._io import BlockingIo, drive
from .._transport import Transport
from .._values import Json, When
from ..client import AsyncClient
from ..codec import Codec
from ..task import Request
from ..worker import Worker
from . import _commit, _workers
from ._relay import Relay
from ._sandbox import sandbox

__all__ = ["Engine"]


class Engine(testing.Engine):
    """The form of `leasehold.testing.Engine` for one test of Django. Its server starts at the first request.

    In `setUp`, write `self.leasehold = self.enterContext(Engine())`. Under pytest-django it is the fixture `leasehold`.
    Enqueued tasks run during `advance`, and see the rows of the test. With `eager`, each submit calls `advance`.

    The test's transaction never commits, so the kit treats the end of your outermost `atomic` block as the commit. This
    applies to `enqueue`, and to `client.submit` with `within=connection`.

    The kit needs no change to your settings, and does not use the outbox. `mock.patch` and `override_settings` also
    apply to tasks. `timezone.now()` returns the real time even after you skip time, so a `run_after` of
    `timezone.now()` plus one day still means a one-day delay.

    A task that you enqueue without the kit, for example in `setUpTestData`, is never sent. Your own `on_commit`
    callbacks need Django's `captureOnCommitCallbacks(execute=True)` as usual, except inside a task. The test and its
    tasks share one connection, so do not call `advance` inside `atomic`. To test locks or deferred constraints, use
    `TransactionTestCase` or `django_db(transaction=True)`, where each task has its own connection.
    """

    def __init__(
        self, *, eager: bool = False, now: datetime | None = None, timeout: float = 60, codec: Codec | None = None
    ) -> None:
        self.eager = eager
        self._lock = threading.RLock()
        self._unstarted: list[tuple[Worker, bool]] = []
        """The workers that wait for the server to start, each with its `rerun` option."""
        self._has_own_workers = self._is_closed = False
        self._waits = 0
        """The number of calls in progress that wait for tasks. While there is one, new tasks are sent at once."""
        self._held: list[tuple[Any, Callable[[], None]]] = []
        """The result of each Django task that waits for `advance`, and the function that sends it."""
        with ExitStack() as self._stack:
            super().__init__(now=now, timeout=timeout, codec=codec)
            self._plain = Transport(BlockingIo, self.url, "", None)
            self._stack.callback(lambda: drive(self._plain.close()))
            self._stack.callback(_set_url, os.environ.get("LEASEHOLD_URL"))
            _set_url(self.url)
            self._stack.enter_context(patch.object(_django, "kit", self))
            self._stack.enter_context(sandbox(timeout / 2, self._faults.append))
            self._stack = self._stack.pop_all()

    def _open(self) -> str:
        """Returns the URL of a relay, which starts the real server at the first connection."""

        def target() -> str | None:
            try:
                return self._server_url if self._is_serving else self._serve()
            except Exception as error:
                self._faults.append(f"the test server or worker failed to start: {error}")
                return None

        self._is_serving = False
        relay = Relay(target)
        self._stack.callback(relay.close)
        return relay.url

    def _worker_url(self) -> str:
        """Returns the server's own URL. Workers need no relay, because the server is running before they start."""
        return self._server_url

    def _serve(self) -> str | None:
        """Starts the server and the workers that do not run yet. Returns the server's address."""
        with self._lock:
            if self._is_closed:
                return None
            if not self._is_serving:
                self._start_server()
                self._is_serving = True
                if not self._has_own_workers:
                    self._unstarted.append((_workers.named_worker() or _plain_worker(), False))
            while self._unstarted:
                self._start_with_tasks(*self._unstarted.pop(0))
            return self._server_url

    def _start_with_tasks(self, worker: Worker, rerun: bool = False) -> None:
        """Starts a copy of the worker with Django's tasks added, so that the application's worker is not changed."""
        worker = copy.copy(worker)
        worker._handlers = dict(worker._handlers)
        _workers.add_tasks(worker)
        if worker._handlers or self._stubs or self._has_own_workers:
            super().start(worker, rerun=rerun)

    def start(self, worker: Worker, *, rerun: bool = False) -> None:
        """Runs a copy of this worker in place of the project's, once the server runs. It serves Django's tasks too."""
        if self._is_serving and not self._has_own_workers:
            self._serve()  # Waits for a start that is under way.
            self._stop_workers()
            self._running.clear()
        with self._lock:
            self._has_own_workers = True
            self._unstarted.append((worker, rerun))
            if self._is_serving:
                self._serve()

    def stub(self, task: Any, function: Callable[..., Any]) -> None:
        """Replaces a handler for this test. For a Django task, the function takes the arguments of that task."""
        if hasattr(task, "module_path"):
            from ._handlers import handler_of

            handler = handler_of(task, _workers.backends(), function)
            task, function = handler.task, handler.function
        super().stub(task, function)

    def advance(self, when: When = 0) -> None:
        """Runs the tasks that are due, and those that they enqueue. With a duration or a time, it skips so far."""
        if when or self._held or self._is_serving:
            super().advance(when)

    async def _skip(self, client: AsyncClient, goal: Json, end: float) -> Json:
        self._serve()
        with self._lock:
            self._waits += 1
        try:
            self._send_held()
            return await super()._skip(client, goal, end)
        finally:
            with self._lock:
                self._waits -= 1

    def _enqueue(self, result: Any, body: Json, create: Callable[[Json], None]) -> None:
        """Holds a Django task until the test waits, so that no assertion races with it."""
        if "delay_until" in body:
            body = self._on_own_clock(body)
        with self._lock:
            self._held.append((result, partial(create, body)))
            if self._waits:
                self._send_held()
        if self._run_eagerly():
            result.refresh()

    def _send_held(self) -> None:
        """Sends the held tasks, highest priority first, because the worker may start each one as it arrives."""
        with self._lock:
            self._held.sort(key=lambda held: -held[0].task.priority)
            while self._held:
                result, send = self._held[0]
                self._cover(result.task)
                send()
                del self._held[0]

    def _cover(self, task: Any) -> None:
        """Finds a worker for a task that was imported late, or whose queue no worker polls."""
        polling = [worker for worker, _, _ in self._running if task.queue_name in worker.lanes]
        for worker in polling:
            if task.module_path not in worker._handlers:
                _workers.add_tasks(worker)
        if not polling:
            self._start_with_tasks(_plain_worker([task.queue_name]))

    def _on_own_clock(self, body: Json) -> Json:
        """Converts `delay_until` from the machine's clock to the test server's, which may have skipped ahead."""
        self._serve()
        now = drive(self._plain.call("server_time_ms", {}))["server_time_ms"]
        return body | {"delay_until": body["delay_until"] + now - time.time_ns() // 1_000_000}

    def _run_eagerly(self) -> bool:
        """With `eager`, runs the due tasks and returns true.

        It does nothing where that would deadlock: in a handler, inside `atomic`, or during another wait.
        """
        if not self.eager or self._waits or _current.ctx.get() or _django.is_in_atomic():
            return False
        self.advance()
        return True

    def _submit_within(self, connection: Any, requests: list[Request], bodies: list[Json]) -> list[str]:
        """Sends creates after the commit, because the test's database holds no inbox. The payloads are encoded."""
        self._serve()
        count, creates = len(drive(self._plain.call("placement", {}))["partitions"]), []
        for request, body in zip(requests, bodies, strict=True):
            create = self._on_own_clock(body) if request.needs_now else body
            id = f"fp{_inbox.choose_partition(body, count)}-{_inbox.uuid7()}"
            creates.append(create | request.payload.member("payload", "input_payload") | {"execution_id": id})

        def send() -> None:
            for create in creates:
                drive(self._plain.call("create_execution", create))
            self._run_eagerly()

        _commit.after_commit(send, [connection])
        return [create["execution_id"] for create in creates]

    def close(self) -> None:
        """Ends the workers and the server, and closes the database connections of other threads."""
        with self._lock:
            self._is_closed = True
        with self._stack:
            super().close()


def _plain_worker(lanes: list[str] | None = None) -> Worker:
    """Returns a worker with one slot, so that tasks run in the same order each time."""
    return Worker("django", slots=1, lanes=lanes)


def _set_url(url: str | None) -> None:
    if url is None:
        os.environ.pop("LEASEHOLD_URL", None)
    else:
        os.environ["LEASEHOLD_URL"] = url
