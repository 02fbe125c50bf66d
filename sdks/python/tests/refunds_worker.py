"""Orders that move money. `refunds_worker.py RELEASE [EFFECT]` runs their `broken` or their `fixed` code.

Each effect adds its name and its idempotency key to the file `effects`. The process dies right after `EFFECT`.
"""

import asyncio
import math
import os
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any
from uuid import UUID, uuid4

from pydantic import BaseModel, Field

from leasehold import Child, Permanent, Step, StepFailed, Steps, Task, Worker

is_fixed, fatal = sys.argv[1] == "fixed", sys.argv[2:]
worker = Worker(step_defaults={"retries": 1, "backoff": 0})


def effect(name: str, result: object = None) -> Callable[[Step], object]:
    def body(step: Step) -> object:
        with open("effects", "a") as effects:
            print(name, step.idempotency_key(), file=effects)
        if name in fatal:
            os._exit(1)
        if isinstance(result, Exception):
            raise result
        return result

    return body


@worker.on("refund")
async def refund(steps: Steps) -> None:
    await steps.run("refund", effect("refund"))


async def charge(steps: Steps) -> None:
    await steps.run("charge", effect("charge"), undo=lambda _: Child("refund"))


@worker.on("slow charge")
async def slow_charge(cancels: bool, steps: Steps) -> None:
    """Sends an invoice instead of waiting for a charge, whose response comes after that."""
    has_invoiced = asyncio.Event()

    async def slow(step: Step) -> None:
        effect("charge")(step)
        await has_invoiced.wait()

    charging = asyncio.create_task(steps.run("charge", slow, undo=lambda _: Child("refund")))
    await asyncio.wait([charging, asyncio.create_task(steps.receive("hurry", "hurry"))], return_when="FIRST_COMPLETED")
    if cancels:
        charging.cancel()
    await steps.run("invoice", effect("invoice"))
    has_invoiced.set()
    if is_fixed:
        await steps.run("give back", effect("refund"), undoes="charge")


@worker.on("unstorable")
async def unstorable(part: str, steps: Steps) -> None:
    def undo(_: object) -> Child:
        if part == "undo" and not is_fixed:
            raise KeyError("receipt")
        return Child("refund")

    with suppress(StepFailed):
        await steps.run("charge", effect("charge", object() if part == "result" and not is_fixed else 1), undo=undo)
    await steps.run("ship", effect("ship"))


PACK = Task("pack", float | None)


@worker.on(PACK)
async def pack(_: float | None) -> None:
    pass


@worker.on("typo")
async def typo() -> None:
    if not is_fixed:
        raise NameError("adress")


@worker.on("bug")
async def bug(place: str, steps: Steps) -> float | None:
    weight = 1.5 if is_fixed else math.nan
    if steps.carried() is None:
        await charge(steps)
        match place:
            case "handler":
                await typo()
            case "step":
                await steps.run("pack", lambda _: typo())
            case "child":
                await steps.call("pack", "typo")
            case "child's payload":
                await steps.call("pack", PACK, weight)
            case "restart":
                await steps.restart(weight)
    await steps.run("ship", effect("ship"))
    return weight if place == "result" else None


class Order(BaseModel):
    id: UUID = Field(default_factory=uuid4)


@worker.on("generated id")
async def generated_id(order: Order, steps: Steps) -> None:
    await steps.run(("charge", order.id), effect("charge"), undo=lambda _: Child("refund"))
    await steps.run(("ship", order.id), effect("ship"))


@worker.on("own refund")
async def own_refund(has_undoes: bool, steps: Steps) -> None:
    """Refunds after a failed shipment. With `undoes`, the refund loses its response, and the handler ignores that."""
    await steps.run("charge", effect("charge"))
    try:
        await steps.run("ship", effect("ship") if is_fixed else effect("refusal", Permanent("no courier")))
    except StepFailed:
        options: dict[str, Any] = {"undoes": "charge"} if has_undoes else {}
        with suppress(StepFailed):
            await steps.run("refund", effect("refund", Permanent("no response") if has_undoes else None), **options)
        raise


worker.run()
