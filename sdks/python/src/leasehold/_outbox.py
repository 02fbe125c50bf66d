"""Lets concurrent submits share one request. No timer fills it: it holds those that came during the last one."""

from __future__ import annotations

import threading
from collections import deque
from contextlib import suppress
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
    turn: Event | None = None
    """Set when the create has its answer, or when its caller must send the next request."""


class Outbox:
    """The creates of one process or event loop."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._lock = threading.Lock()
        self._queue: deque[Create] = deque()
        self._is_sending = False

    async def send(self, creates: list[Create]) -> list[Json]:
        """Returns the answers in order, or raises the first error once all are sent."""
        io = self._transport.io()
        with self._lock:
            self._queue += creates
        try:
            await io.sleep(0)
            for create in creates:
                while create.answer is None:
                    if batch := self._take(create):
                        await io.shield(self._send(batch))
                    elif create.turn:
                        await create.turn.wait()
        except BaseException:
            with self._lock:
                for create in creates:
                    with suppress(ValueError):
                        self._queue.remove(create)
            self._pass_turn()
            raise
        answers = []
        for create in creates:
            if not isinstance(create.answer, dict):
                raise create.answer or AssertionError
            answers.append(create.answer)
        return answers

    def _take(self, own: Create) -> list[Create]:
        """Returns the next request, or nothing if `own` has to wait for its turn."""
        batch: list[Create] = []
        with self._lock:
            own.turn = self._transport.io().event() if self._is_sending and own.answer is None else None
            size = 0
            while not self._is_sending and self._queue and len(batch) < CREATES_MAX and size < BYTES_MAX:
                batch.append(self._queue.popleft())
                size += batch[-1].size
            self._is_sending |= bool(batch)
        return batch

    async def _send(self, batch: list[Create]) -> None:
        try:
            await self._answer(batch)
        finally:
            with self._lock:
                self._is_sending = False
                for create in batch:
                    create.answer = create.answer or OutcomeUnknown("the submit was interrupted")
                    if create.turn:
                        create.turn.set()
            self._pass_turn()

    def _pass_turn(self) -> None:
        with self._lock:
            if turn := next((create.turn for create in self._queue if create.turn), None):
                turn.set()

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
