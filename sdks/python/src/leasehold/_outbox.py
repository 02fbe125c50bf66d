"""Lets concurrent submits share one request. No timer fills it: it holds those that came during the last one."""

from __future__ import annotations

import threading
from collections import deque
from dataclasses import dataclass

from ._io import Event
from ._transport import Transport
from ._values import Json
from .errors import LeaseholdError, OutcomeUnknown, Refused

CREATES_MAX = 500
BYTES_MAX = 512 << 10


@dataclass(eq=False, slots=True)
class Create:
    body: Json
    size: int
    answer: Json | Exception | None = None


class Outbox:
    """The creates of one process or event loop."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._lock = threading.Lock()
        self._queue: deque[Create] = deque()
        self._is_sending = False
        self._waiting: dict[Create, Event] = {}
        """Each event is set when its create has an answer, or when its caller must send the next request."""

    async def send(self, creates: list[Create]) -> list[Json]:
        """Returns the answers in order, or raises the first error once all are sent."""
        io = self._transport.io()
        with self._lock:
            self._queue += creates
        try:
            await io.sleep(0)
            for create in creates:
                while create.answer is None:
                    if not isinstance(work := self._take(create), list):
                        await work.wait()
                    elif work:
                        await io.shield(self._send(work))
        except BaseException:
            with self._lock:
                own = set(creates)
                self._queue = deque(create for create in self._queue if create not in own)
                self._waiting = {create: turn for create, turn in self._waiting.items() if create not in own}
            self._pass_turn()
            raise
        answers = []
        for create in creates:
            if not isinstance(create.answer, dict):
                raise create.answer or AssertionError
            answers.append(create.answer)
        return answers

    def _take(self, own: Create) -> list[Create] | Event:
        """Returns the next request, or the event for which `own` has to wait."""
        batch, size = list[Create](), 0
        with self._lock:
            if self._is_sending:
                return self._waiting.setdefault(own, self._transport.io().event()) if own.answer is None else []
            while self._queue and len(batch) < CREATES_MAX and size < BYTES_MAX:
                batch.append(self._queue.popleft())
                size += batch[-1].size
            self._is_sending = bool(batch)
        return batch

    async def _send(self, batch: list[Create]) -> None:
        try:
            await self._answer(batch)
        finally:
            with self._lock:
                self._is_sending = False
                for create in batch:
                    create.answer = create.answer or OutcomeUnknown("the submit was interrupted")
                    if turn := self._waiting.pop(create, None):
                        turn.set()
            self._pass_turn()

    def _pass_turn(self) -> None:
        with self._lock:
            if self._waiting:
                self._waiting.pop(next(iter(self._waiting))).set()

    async def _answer(self, batch: list[Create]) -> None:
        items: list[Json] = [{}] * len(batch)
        if len(batch) > 1:
            try:
                bodies = {"executions": [create.body for create in batch]}
                items = await self._transport.call("create_executions", bodies, repeat=True)
            except (Refused, ValueError):
                pass  # One malformed create spoils the request. Each gets its own answer below.
            except LeaseholdError as error:
                for create in batch:
                    create.answer = error
                return
        for create, item in zip(batch, items, strict=True):
            if item and "Error" not in item:
                create.answer = item
                continue
            try:
                create.answer = await self._transport.call("create_execution", create.body, repeat=True)
            except Exception as error:
                create.answer = error
