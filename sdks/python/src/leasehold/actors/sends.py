"""Sends one client's messages to one actor. One request is under way, and the next messages gather behind it."""

from __future__ import annotations

from .._outbox import Create, Outbox, concerns_all, fail
from .._transport import Transport
from .._values import Json
from ..errors import Refused

WAIT_MS = 100
"""The time for which a request waits for results. A slow ask must not hold later sends back."""


class Sends(Outbox):
    creates_max = 128

    def __init__(self, transport: Transport, place: Json) -> None:
        super().__init__(transport)
        self._place = place

    async def _answer(self, batch: list[Create], *, repeat: bool) -> None:
        body = {"items": [one.body for one in batch], "wait_ms": min(WAIT_MS, max(one.wait_ms for one in batch))}
        try:
            items = (await self._transport.call("send_to_actor", self._place | body, repeat=repeat))["items"]
        except Exception as error:
            if len(batch) == 1 or concerns_all(error):
                return fail(batch, error)
            for one in batch:  # One malformed message spoils the request. Sent alone, it fails alone.
                await self._answer([one], repeat=repeat)
                if isinstance(one.answer, Exception) and concerns_all(one.answer):
                    return fail(batch, one.answer)
        else:
            for one, item in zip(batch, items, strict=True):
                one.answer = Refused(item["error"]["status"], item["error"]) if "error" in item else item
        return None
