"""Sends one client's messages to the keys of one actor.

Each key has at most one request under way, and its next messages gather behind it. Keys share requests, but a key waits
only briefly for the requests of others.

Messages to one key must arrive in the order of the calls, and a busy client should not need a request for each. `Sends`
extends `Outbox`, the queue that merges submits, in which the callers take turns to send a batch for all. A `Create` is
one message here.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Hashable

from .._io import Event
from .._outbox import Create, Outbox, concerns_all, fail
from .._overload import is_busy, is_overload
from .._transport import Transport, is_outage, is_unconfirmed
from .._values import Json
from ..errors import LeaseholdError, OutcomeUnknown, Refused

WAIT_MS = 100
"""The time for which a request waits for results. A slow ask must not hold later sends back."""

GATHER_MAX = 0.02
"""The seconds for which other keys gather behind an unanswered request. A slow key must not hold them back."""

REQUESTS_MAX = 32
"""The requests that are open at once. It is more than for submits, because each may wait for results."""


class Sends(Outbox):
    """The `mailbox` of each create is its key."""

    creates_max = 128

    def __init__(self, transport: Transport, actor: Json) -> None:
        super().__init__(transport)
        self._actor = actor
        self._busy: set[Hashable] = set()
        """The keys that have a request under way."""
        self._sent_at: dict[Create, float] = {}
        """The start of each such request, by its first message."""

    def _take(self, own: Create) -> list[Create] | Event:
        """Returns the next batch, with the messages of `own`'s key and perhaps of others, or the event to wait for."""
        with self._lock:
            self._waiting.pop(own, None)
            if own.answer is not None:
                return []
            if own.mailbox in self._busy or len(self._open) >= REQUESTS_MAX:
                return self._waiting.setdefault(own, self._transport.io().event())
            if not own.is_apart and (pause := self._gather_time()):
                return self._waiting.setdefault(own, self._transport.io().event(pause))
            creates = [create for create in self._queue if create.mailbox == own.mailbox]
            if not creates[0].is_apart:
                creates += self._companions(creates)
            batch = self._fitting(creates)
            taken = set(batch)
            self._queue = deque(create for create in self._queue if create not in taken)
            self._busy.update(create.mailbox for create in batch)
            self._sent_at[batch[0]] = time.monotonic()
            self._note_open(batch)
        self._pass_turn()
        return batch

    def _gather_time(self) -> float:
        """Returns the seconds to wait for more messages, while another request has only just been sent."""
        if not self._sent_at or len(self._queue) >= self.creates_max:
            return 0
        return max(max(self._sent_at.values()) + GATHER_MAX - time.monotonic(), 0)

    def _companions(self, creates: list[Create]) -> list[Create]:
        """Returns the messages of other keys that may go with those of one. No tell waits for another key's ask."""
        waits = any(create.wait_ms for create in creates)
        barred, companions = self._busy | {creates[0].mailbox}, []
        for create in self._queue:
            if create.is_apart or bool(create.wait_ms) != waits:
                # The key's later messages must not overtake this one.
                barred.add(create.mailbox)
            elif create.mailbox not in barred:
                companions.append(create)
        return companions

    def _release(self, batch: list[Create]) -> list[Create]:
        """Frees the batch's keys, and puts the messages that must be sent again at the front of the queue."""
        del self._sent_at[batch[0]]
        keys = {create.mailbox for create in batch}
        self._busy -= keys
        again = [one for one in batch if len(keys) > 1 and one.is_apart and not one.is_withdrawn]
        ended = super()._release(batch)
        self._queue.extendleft(reversed(again))
        return [create for create in ended if create not in again]

    def _held_queue_back(self) -> bool:
        return len(self._open) + 1 >= REQUESTS_MAX

    def _pass_turn(self) -> None:
        """Wakes one caller of each key that may send, as far as there is room. Whoever sends wakes the next ones."""
        with self._lock:
            firsts: dict[Hashable, Create] = {}
            for create in self._waiting:
                if len(self._open) + len(firsts) >= REQUESTS_MAX:
                    break
                if create.mailbox not in self._busy:
                    firsts.setdefault(create.mailbox, create)
            for create in firsts.values():
                self._waiting.pop(create).set()

    async def _answer(self, batch: list[Create]) -> None:
        is_shared = any(one.mailbox != batch[0].mailbox for one in batch)
        await (self._answer_keys if is_shared else self._answer_key)(batch)

    async def _answer_keys(self, batch: list[Create]) -> None:
        """Sends a batch with several keys.

        A message that may do better in a request with only its own key is marked `is_apart`, and is sent again that
        way. There it also gets its retries during an outage.
        """
        try:
            answers = await self._send_batch(batch, self._call)
        except Exception as error:
            if (isinstance(error, OutcomeUnknown) and not is_unconfirmed(error)) or is_overload(error):
                fail(batch, error)
                return
            for one in batch:
                one.is_apart = True
                one.may_be_stored |= is_unconfirmed(error)
        else:
            for one, answer in zip(batch, answers, strict=True):
                if isinstance(answer, Refused) and is_outage(answer) and not is_busy(answer):
                    one.is_apart = True
                    one.may_be_stored |= is_unconfirmed(answer)
                else:
                    one.answer = answer

    async def _answer_key(self, batch: list[Create]) -> None:
        """Sends a batch with one key, and gives each message its answer."""
        try:
            answers = await self._send_batch(batch, self._call)
        except Exception as error:
            if len(batch) == 1 or concerns_all(error):
                return fail(batch, error)
            for one in batch:  # One malformed message spoils the request. Sent alone, it fails alone.
                await self._answer_key([one])
                if isinstance(one.answer, Exception) and concerns_all(one.answer):
                    return fail(batch, one.answer)
        else:
            for one, answer in zip(batch, answers, strict=True):
                one.answer = answer
        return None

    async def _call(self, batch: list[Create], options: Json) -> list[Json | LeaseholdError]:
        key = batch[0].mailbox
        body = {
            "key": key,
            "items": [one.body if one.mailbox == key else one.body | {"key": one.mailbox} for one in batch],
            "wait_ms": min(WAIT_MS, max(one.wait_ms for one in batch)),
        }

        # Runs before a retry that follows an unknown outcome. Each message has an idempotency key, so it is safe.
        async def note_loss() -> bool:
            for one in batch:
                one.may_be_stored = True
            return True

        sent = await self._transport.call(
            "send_to_actor", self._actor | body, repeat=True, may_repeat=note_loss, **options
        )
        items = sent["items"]
        return [Refused(item["error"]["status"], item["error"]) if "error" in item else item for item in items]
