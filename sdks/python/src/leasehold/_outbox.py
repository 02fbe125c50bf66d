"""Lets concurrent submits share one request. No timer fills it: it holds those that came during the last one."""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Hashable, Iterable
from dataclasses import dataclass
from functools import partial
from itertools import groupby

from ._io import Event
from ._placement import Placement
from ._transport import Transport, is_outage
from ._values import Json
from .errors import OutcomeUnknown, Refused, Unreachable

BYTES_MAX = 512 << 10

TOKEN_PAUSE = 60
"""The seconds for which no token is sent after a server has refused one."""


@dataclass(eq=False, slots=True)
class Create:
    body: Json
    size: int
    answer: Json | Exception | None = None
    needs_now: bool = False
    """True while its delay still counts from 0."""
    token: str | None = None
    """Lets the server recognise a repeat where the key alone does not."""
    mailbox: Hashable = None
    wait_ms: int = 0
    """The time for which the sender of a message waits for its result."""
    is_apart: bool = False
    """True for a message that a shared request has not stored. It is sent again with those of its key alone."""
    is_withdrawn: bool = False
    """True once its caller has left."""


class Outbox:
    """The creates of one process or event loop. They are sent in the order of their calls."""

    creates_max = 500

    def __init__(self, transport: Transport) -> None:
        self._transport, self._placement = transport, Placement(transport)
        self._lock = threading.Lock()
        self._queue: deque[Create] = deque()
        self._is_sending = False
        self._tokens_from = 0.0
        self._waiting: dict[Create, Event] = {}
        """Each event is set when its create has an answer, or when its caller must send the next request."""

    async def send(self, creates: list[Create]) -> list[Json]:
        """Returns the answers in order, or raises the first error and sends no more."""
        io, answers = self._transport.io(), list[Json]()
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
                if isinstance(create.answer, Exception):
                    raise create.answer
                answers.append(create.answer)
        except BaseException:
            with self._lock:
                own = set(creates)
                for create in creates:
                    create.is_withdrawn = True
                self._queue = deque(create for create in self._queue if create not in own)
                self._waiting = {create: turn for create, turn in self._waiting.items() if create not in own}
            self._pass_turn()
            raise
        return answers

    def _take(self, own: Create) -> list[Create] | Event:
        """Returns the next request, or the event for which `own` has to wait."""
        with self._lock:
            if self._is_sending:
                return self._waiting.setdefault(own, self._transport.io().event()) if own.answer is None else []
            batch = [self._queue.popleft() for _ in self._fitting(self._queue)]
            self._is_sending = bool(batch)
        return batch

    def _fitting(self, creates: Iterable[Create]) -> list[Create]:
        """Returns as many of the first creates as one request holds."""
        batch, size = list[Create](), 0
        for create in creates:
            if len(batch) == self.creates_max or size >= BYTES_MAX:
                break
            batch.append(create)
            size += create.size
        return batch

    def _release(self, batch: list[Create]) -> list[Create]:
        """Notes the end of a request, under the lock. Returns the creates that are not sent again."""
        self._is_sending = False
        return batch

    async def _send(self, batch: list[Create]) -> None:
        try:
            await self._add_now([create for create in batch if create.needs_now])
            has_tokens = time.monotonic() >= self._tokens_from
            unsent = [create for create in batch if create.answer is None]
            await self._placement.place([create.body for create in unsent])
            for repeat, creates in groupby(unsent, lambda create: has_tokens or not create.token):
                await self._answer(list(creates), repeat=repeat)
        finally:
            with self._lock:
                ended = self._release(batch)
                fail(ended, OutcomeUnknown("the submit was interrupted"))
                for create in ended + self._fail_behind(ended):
                    if turn := self._waiting.pop(create, None):
                        turn.set()
            self._pass_turn()

    def _fail_behind(self, batch: list[Create]) -> list[Create]:
        """Takes the queued creates out that would overtake one which their mailbox has not got."""
        errors = {
            one.mailbox: one.answer
            for one in batch
            if one.mailbox and isinstance(one.answer, Exception) and is_outage(one.answer)
        }
        if not errors:
            return []
        behind = [create for create in self._queue if create.mailbox in errors]
        self._queue = deque(create for create in self._queue if create.mailbox not in errors)
        for create in behind:
            error = errors[create.mailbox]
            is_unknown = isinstance(error, OutcomeUnknown)
            create.answer = Unreachable(f"it was not sent, because an earlier {error}") if is_unknown else error
        return behind

    def _pass_turn(self) -> None:
        with self._lock:
            if self._waiting:
                self._waiting.pop(next(iter(self._waiting))).set()

    async def _add_now(self, creates: list[Create]) -> None:
        """Reads the server's time only here, where no other submit can overtake."""
        try:
            now = (await self._transport.call("server_time_ms", {}))["server_time_ms"] if creates else 0
        except Exception as error:
            fail(creates, error)
        else:
            for create in creates:
                create.body["delay_until"] += now

    async def _answer(self, batch: list[Create], *, repeat: bool) -> None:
        items: list[Json] = [{}] * len(batch)
        if len(batch) > 1:
            try:
                bodies = [_body(create, repeat) for create in batch]
                may_repeat = partial(self._placement.may_repeat, bodies)
                items = await self._transport.call(
                    "create_executions", {"executions": bodies}, repeat=repeat, may_repeat=may_repeat
                )
            except Exception as error:
                # One malformed create spoils the request. Each then gets its own answer below.
                if concerns_all(error):
                    return fail(batch, error)
        for create, item in zip(batch, items, strict=True):
            if item and "Error" not in item:
                create.answer = item
        doubted = [create for create, item in zip(batch, items, strict=True) if _is_in_doubt(create, item)]
        if not await self._placement.may_repeat([create.body for create in doubted]):
            fail(doubted, OutcomeUnknown("the server could not confirm the submit, which may have taken effect"))
        for create in batch:
            try:
                create.answer = create.answer or await self._alone(create, repeat=repeat)
            except Exception as error:
                fail(batch if concerns_all(error) else [create], error)
        return None

    async def _alone(self, create: Create, *, repeat: bool) -> Json:
        body = _body(create, repeat)
        may_repeat = partial(self._placement.may_repeat, [body])
        try:
            return dict(await self._transport.call("create_execution", body, repeat=repeat, may_repeat=may_repeat))
        except Refused as refusal:
            if self._placement.withdraw(create.body, refusal):
                return await self._alone(create, repeat=repeat)
            if not (repeat and create.token and refusal.code in ("invalid_policy_json", "unavailable")):
                raise
        # An older server would take a repeat for a new submit, which may replace a later one.
        answer = await self._alone(create, repeat=False)
        self._tokens_from = time.monotonic() + TOKEN_PAUSE
        return answer


def _body(create: Create, repeat: bool) -> Json:
    body = create.body
    return body | {"policy": body["policy"] | {"submit_token": create.token}} if repeat and create.token else body


def _is_in_doubt(create: Create, item: Json) -> bool:
    """Returns true for a create with an id, if its error in a bulk answer leaves open whether it is stored."""
    return "execution_id" in create.body and "Error" in item and item["Error"].get("status", 500) >= 500


def concerns_all(error: Exception) -> bool:
    return is_outage(error) or (isinstance(error, Refused) and error.status in (401, 403))


def fail(creates: list[Create], error: Exception) -> None:
    for create in creates:
        create.answer = create.answer or error
