"""Merges a worker's concurrent calls into few requests.

`Batcher.call` queues a call. `_gather` waits until the event loop stops producing further calls, and splits the queue
into requests for the `exchange` route. A busy worker would otherwise send one HTTP request for each completion, step
and poll.
"""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import Callable
from contextvars import copy_context
from dataclasses import dataclass
from typing import Any

from .._transport import Transport, is_outage
from .._values import Json, loads_verbatim
from ..errors import Refused
from .exchange import BeforeRetry, exchange

CALLS_MAX = 512

BYTES_MAX = 256 << 10
"""Keeps a body below the 1 MiB that many proxies allow."""

REQUESTS_MAX = 2
"""Once this many requests are unanswered, further calls wait for a response. One is enough if it writes steps."""

GATHER_MAX = 0.02
"""The most seconds of that wait, so that a dead connection does not block other calls."""

QUIET_TURNS = 3
"""The queue is sent once this many turns of the event loop in a row have added nothing to it."""

QUIET_WAIT_MAX = 0.1
"""The most seconds to wait for those turns. A stream of prefetched tasks would never allow them."""


@dataclass(slots=True)
class _Call:
    operation: str
    arguments: Callable[[], Json]
    """Is called only when the request is sent, so that a poll counts the slots that became free meanwhile."""
    size: int
    answer: asyncio.Future[Any]
    before_retry: BeforeRetry

    def settle(self, answer: Any) -> None:
        if not self.answer.done():
            (self.answer.set_exception if isinstance(answer, Exception) else self.answer.set_result)(answer)


class Batcher:
    OPERATIONS = ("complete", "finish_messages", "fail", "renew", "write_steps", "poll_tasks")
    """The operations that the server accepts in a batch."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._context = copy_context()
        """The worker's own. A request must not inherit the variables of the handler whose call came first."""
        self._queue: deque[_Call] = deque()
        self._gathering: asyncio.Task[None] | None = None
        self._requests: set[asyncio.Task[None]] = set()
        self._polls: set[asyncio.Task[None]] = set()
        self._writing: asyncio.Task[None] | None = None
        """The latest request that writes steps."""
        self.is_closed = False

    def call(
        self, operation: str, arguments: Callable[[], Json], size: int = 0, before_retry: BeforeRetry = None
    ) -> asyncio.Future[Any]:
        # `size` counts only the call's values. The 512 bytes estimate the rest, such as its handle.
        call = _Call(operation, arguments, size + 512, asyncio.get_running_loop().create_future(), before_retry)
        self._queue.append(call)
        self._gathering = self._gathering or asyncio.create_task(self._gather(), context=self._context.copy())
        return call.answer

    async def alone(self, operation: str, arguments: Json, before_retry: BeforeRetry = None) -> Any:
        """Sends a call in a request of its own, where a poll may wait.

        Only polls and completions have a compact form. Other calls take their own routes, with their own size limits.
        """
        if operation in ("complete", "poll_tasks"):
            calls = [(operation, arguments)]
            try:
                (answer,) = await exchange(self._transport, calls, before_retry)
            except Refused as refusal:
                if refusal.code or is_outage(refusal):
                    raise
                # One error page of a proxy must neither discard a result nor stop the worker.
                (answer,) = await exchange(self._transport, calls, before_retry)
            return answer
        return await self._transport.call(
            operation, arguments, repeat=True, before_retry=before_retry, read=loads_verbatim
        )

    def close(self) -> None:
        self.is_closed = True
        for task in (self._gathering, *self._requests, *self._polls):
            if task:
                task.cancel()

    async def _gather(self) -> None:
        """Waits until no more calls are arriving, and then sends the queue in as few requests as possible."""
        # The answer to a write brings the next steps of its runs, which then join the queued calls.
        if len(self._requests) >= REQUESTS_MAX or self._writing in self._requests:
            await asyncio.wait(self._requests, timeout=GATHER_MAX, return_when=asyncio.FIRST_COMPLETED)

        quiet, end = 0, time.monotonic() + QUIET_WAIT_MAX
        while quiet < QUIET_TURNS and (count := len(self._queue)) < CALLS_MAX and time.monotonic() < end:
            await asyncio.sleep(0)
            quiet = quiet + 1 if len(self._queue) == count else 0
        self._gathering = None

        # A request has at most one poll.
        while self._queue:
            calls = [self._queue.popleft()]
            size, polls = calls[0].size, int(calls[0].operation == "poll_tasks")
            while self._queue and len(calls) < CALLS_MAX:
                size, polls = size + self._queue[0].size, polls + (self._queue[0].operation == "poll_tasks")
                if size > BYTES_MAX or polls > 1:
                    break
                calls.append(self._queue.popleft())
            self._start(calls)

    def _start(self, calls: list[_Call]) -> None:
        """Sends a request. A lone poll may wait for work, so it does not count toward `REQUESTS_MAX`."""
        tasks = self._polls if [call.operation for call in calls[:2]] == ["poll_tasks"] else self._requests
        task = asyncio.create_task(self._send(calls))
        tasks.add(task)
        task.add_done_callback(tasks.discard)
        if any(call.operation == "write_steps" for call in calls):
            self._writing = task

    async def _send(self, calls: list[_Call]) -> None:
        def before_retry() -> None:
            for call in calls:
                if call.before_retry and not call.answer.done():
                    call.before_retry()

        try:
            if len(calls) == 1:
                return calls[0].settle(await self.alone(calls[0].operation, calls[0].arguments(), before_retry))
            together = [(call.operation, call.arguments()) for call in calls]
            answers = await exchange(self._transport, together, before_retry)
            for call, answer in zip(calls, answers, strict=True):
                call.settle(answer)
        except Exception as error:
            self._after_error(calls, error)

    def _after_error(self, calls: list[_Call], error: Exception) -> None:
        """Fails the calls of a request, or sends those again that the error may not concern."""
        if len(calls) == 1 or is_outage(error):
            for call in calls:
                call.settle(error)
        else:
            for call in calls:  # One malformed call spoils the request, so each gets its own answer.
                self._start([call])
