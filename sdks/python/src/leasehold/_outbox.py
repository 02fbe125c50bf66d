"""Merges concurrent submits into bulk requests.

There is no timer and no background task. Each caller queues its creates, and then either takes the next batch from the
queue and sends it for everyone, or waits. When a request ends, the callers that it has answered wake up, and one other
caller gets the turn to send. So a batch contains whatever arrived during the previous request.

A `Create` is the request for one new execution. This outbox is only a queue in memory, and is not related to the outbox
table of the Django integration.
"""

from __future__ import annotations

import threading
import time
from collections import deque
from collections.abc import Awaitable, Callable, Hashable, Iterable
from dataclasses import dataclass
from functools import partial

from ._io import Event
from ._overload import OVERLOAD_MAX, is_busy, send_batch
from ._placement import Placement
from ._transport import Transport, is_outage, is_unconfirmed
from ._values import Json
from .errors import LeaseholdError, OutcomeUnknown, Refused, Unreachable

BYTES_MAX = 512 << 10
"""The size of the payloads after which a request takes no further create."""

REQUESTS_MAX = 4
"""The requests that are open at once. Further creates wait, so that a burst goes at the server's pace."""

_UNCONFIRMED = "the server could not confirm the submit, which may have taken effect"


@dataclass(eq=False, slots=True)
class Create:
    """One submit on its way through the outbox."""

    body: Json
    size: int
    answer: Json | Exception | None = None
    """The server's response or the error. `None` until there is one."""
    needs_now: bool = False
    """True if `delay_until` holds a duration, to which `_add_now` must add the server's time."""
    mailbox: Hashable = None
    """The address of its mailbox, if it has one."""
    wait_ms: int = 0
    """The time for which the sender of a message waits for its result."""
    is_apart: bool = False
    """True for a message that a shared request has not stored. It is sent again with those of its key alone."""
    is_withdrawn: bool = False
    """True once its caller has been cancelled or has failed. It is then not sent or retried."""
    may_be_stored: bool = False
    """True once a request with this create has had an unknown outcome."""


class _Withdrawn(LeaseholdError):
    """The result of a create whose caller has left. Nobody receives it."""


@dataclass(frozen=True, slots=True)
class _Request:
    """An open request: the keys of its creates, and the value of `Outbox._responses` when it began."""

    keys: set[Hashable]
    responses_before: int


_Post = Callable[[list[Create], Json], Awaitable[list[Json | LeaseholdError]]]
"""Sends creates in one request, with these options of `Transport.call`."""


class Outbox:
    """The creates of one process or event loop. Those with the same key or mailbox arrive in call order."""

    creates_max = 500

    def __init__(self, transport: Transport) -> None:
        self._transport, self._placement = transport, Placement(transport)
        self._lock = threading.Lock()
        self._queue: deque[Create] = deque()
        self._open: dict[Create, _Request] = {}
        """The open requests, by their first create."""
        self._responses = 0
        """The number of requests that have ended without showing that the server is down."""
        self._waits_for_key = False
        """True if the next batch shares a key with an open request.

        It saves each caller from comparing the keys again.
        """
        self._waiting: dict[Create, Event] = {}
        """Each event is set when its create has an answer, or when its caller must send the next request."""

    async def send(self, creates: list[Create]) -> list[Json]:
        """Returns the answers in order, or raises the first error and sends no more."""
        io, answers = self._transport.io(), list[Json]()
        with self._lock:
            self._queue += creates

        try:
            # Let other tasks queue their creates, so that they share the first request.
            await io.sleep(0)
            for create in creates:
                while create.answer is None:
                    if not isinstance(work := self._take(create), list):
                        await work.wait()
                    elif work:
                        # The batch has other callers' creates too, so cancelling this caller must not stop it.
                        await io.shield(self._send(work))

                if isinstance(create.answer, Exception):
                    may_be_stored = create.may_be_stored or is_unconfirmed(create.answer)
                    raise _after_unknown(create.answer) if may_be_stored else create.answer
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
        """Returns the next batch to send, or the event to wait for. An empty list means that `own` has its answer."""
        with self._lock:
            if own.answer is not None:
                return []
            if not self._may_send():
                return self._waiting.setdefault(own, self._transport.io().event())
            batch = [self._queue.popleft() for _ in self._fitting(self._queue)]
            self._note_open(batch)
            has_more = self._may_send()
        if has_more:
            self._pass_turn()
        return batch

    def _note_open(self, batch: list[Create]) -> None:
        self._open[batch[0]] = _Request(_keys(batch), self._responses)

    def _may_send(self) -> bool:
        """Returns true if a request may start.

        While others are open, it must be full, and must share no mailbox or idempotency key with them.
        """
        if not self._open:
            return bool(self._queue)
        if self._waits_for_key or len(self._open) >= REQUESTS_MAX or len(self._queue) < self.creates_max:
            return False
        keys = _keys(self._fitting(self._queue))
        self._waits_for_key = any(keys & request.keys for request in self._open.values())
        return not self._waits_for_key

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
        request = self._open.pop(batch[0])
        self._waits_for_key = False
        error = batch[0].answer
        if not isinstance(error, Exception) or not all(_is_server_down(create.answer) for create in batch):
            self._responses += 1
            return batch
        if self._responses > request.responses_before or not self._held_queue_back():
            return batch

        # Nothing gets through. Otherwise each waiting batch would take its own 30 seconds to find that out.
        waiting = list(self._queue)
        self._queue.clear()
        fail(waiting, _unsent(error))
        return batch + waiting

    def _held_queue_back(self) -> bool:
        """Returns true if the queued creates have waited for the request that has just ended."""
        return True

    async def _send(self, batch: list[Create]) -> None:
        """Sends a batch, gives each create its answer, and wakes their callers and the next sender."""
        try:
            await self._add_now([create for create in batch if create.needs_now])
            unsent = [create for create in batch if create.answer is None]
            await self._placement.place([create.body for create in unsent])
            await self._answer(unsent)
        finally:
            with self._lock:
                ended = self._release(batch)
                fail(ended, OutcomeUnknown("the submit was interrupted, and may have taken effect"))
                for create in ended + self._fail_behind(ended):
                    if turn := self._waiting.pop(create, None):
                        turn.set()
            self._pass_turn()

    def _fail_behind(self, batch: list[Create]) -> list[Create]:
        """Fails the queued creates of each mailbox whose earlier create has failed, because they would overtake it."""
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
            create.answer = _unsent(errors[create.mailbox])
        return behind

    def _pass_turn(self) -> None:
        """Wakes the caller that has waited longest, so that it sends the next batch."""
        with self._lock:
            if self._waiting:
                self._waiting.pop(next(iter(self._waiting))).set()

    async def _add_now(self, creates: list[Create]) -> None:
        """Turns delays into times on the server's clock.

        The time is read only once the batch is taken, because a later submit could overtake one that waited before.
        """
        try:
            now = (await self._transport.call("server_time_ms", {}))["server_time_ms"] if creates else 0
        except Exception as error:
            fail(creates, error)
        else:
            for create in creates:
                create.body["delay_until"] += now

    async def _answer(self, batch: list[Create]) -> None:
        """Sends the creates in bulk, and then one by one those that still have no answer."""
        if len(batch) > 1:
            await self._answer_together(batch)
        for create in batch:
            try:
                create.answer = create.answer or await self._alone(create)
            except Exception as error:
                fail(batch if concerns_all(error) else [create], error)

    async def _answer_together(self, batch: list[Create]) -> None:
        """Sends a bulk request. A create that must be sent again on its own is left without an answer."""
        try:
            results = await self._send_batch(batch, self._bulk)
        except Exception as error:
            # One malformed create spoils the request. Sent alone, it fails alone.
            if concerns_all(error):
                fail(batch, error)
            return

        # These creates failed in a way that may have stored them, and have only their id to prevent a duplicate.
        doubted = []
        for create, result in zip(batch, results, strict=True):
            create.may_be_stored |= is_unconfirmed(result)
            if is_busy(result) or not isinstance(result, Refused):
                create.answer = result
            elif result.status >= 500 and "execution_id" in create.body:
                doubted.append(create)
        if not await self._placement.may_repeat([create.body for create in doubted]):
            fail(doubted, OutcomeUnknown(_UNCONFIRMED))

    async def _send_batch(self, batch: list[Create], post: _Post) -> list[Json | LeaseholdError]:
        return await send_batch(self._transport.io(), batch, partial(_post_wanted, post))

    async def _bulk(self, batch: list[Create], options: Json) -> list[Json | LeaseholdError]:
        bodies = [create.body for create in batch]

        async def may_repeat() -> bool:
            for create in batch:
                create.may_be_stored = True
            return await self._placement.may_repeat(bodies)

        items = await self._transport.call(
            "create_executions", {"executions": bodies}, repeat=True, may_repeat=may_repeat, **options
        )
        return [Refused(item["Error"].get("status", 500), item["Error"]) if "Error" in item else item for item in items]

    async def _alone(self, create: Create) -> Json:
        """Sends one create in its own request."""
        may_repeat = partial(self._placement.may_repeat, [create.body])
        check = partial(_check_wanted, [create])
        check()
        try:
            return dict(
                await self._transport.call(
                    "create_execution", create.body, repeat=True, may_repeat=may_repeat, before_retry=check
                )
            )
        except Refused as refusal:
            if not self._placement.withdraw(create.body, refusal):
                raise
        return await self._alone(create)


def _check_wanted(batch: list[Create]) -> None:
    if any(create.is_withdrawn for create in batch):
        raise _Withdrawn


async def _post_wanted(post: _Post, batch: list[Create]) -> list[Json | LeaseholdError]:
    """Leaves cancelled creates out of the request and of each of its retries."""
    results: dict[Create, Json | LeaseholdError] = dict.fromkeys(batch, _Withdrawn())
    end = time.monotonic() + OVERLOAD_MAX
    options: Json = {}
    while wanted := [create for create in batch if not create.is_withdrawn]:
        options["before_retry"] = partial(_check_wanted, wanted)
        try:
            results.update(zip(wanted, await post(wanted, options), strict=True))
            break
        except _Withdrawn:
            options["overload_max"] = end - time.monotonic()
    return list(results.values())


def _after_unknown(error: Exception) -> Exception:
    """After an unknown outcome, a temporary refusal no longer proves that the create is not stored."""
    if isinstance(error, Refused | Unreachable) and is_outage(error):
        return OutcomeUnknown(f"{_UNCONFIRMED} ({error})")
    return error


def _keys(batch: list[Create]) -> set[Hashable]:
    """Returns the mailboxes and idempotency keys, whose creates must keep their order."""
    return {key for create in batch for key in (create.mailbox, create.body.get("idempotency_key")) if key}


def _is_server_down(answer: object) -> bool:
    """A full mailbox, or a partition that moves or confirms nothing, does not count: other creates may succeed."""
    return (isinstance(answer, Unreachable | OutcomeUnknown) and not is_unconfirmed(answer)) or is_busy(answer)


def _unsent(error: Exception) -> Exception:
    """Returns the error for a create that has waited behind a failed one."""
    return (
        Unreachable(f"this request was not sent, because the outcome of an earlier request is unknown: {error}")
        if isinstance(error, OutcomeUnknown)
        else error
    )


def concerns_all(error: Exception) -> bool:
    """Returns true for an error that each create of a batch would get on its own too."""
    return is_outage(error) or (isinstance(error, Refused) and error.status in (401, 403))


def fail(creates: list[Create], error: Exception) -> None:
    """Gives the error to each create that has no answer yet."""
    for create in creates:
        create.answer = create.answer or error
