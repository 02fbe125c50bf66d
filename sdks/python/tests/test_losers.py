"""A step with an undo that loses a race keeps its workflow from completing, even if nothing cancels it."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

import pytest
from conftest import parked, start, start_parking

from leasehold import Child, Steps
from leasehold.testing import Engine

Race = Callable[[asyncio.Task[Any], asyncio.Task[Any]], Awaitable[object]]


async def first_completed(charge: asyncio.Task[Any], timer: asyncio.Task[Any]) -> None:
    await asyncio.wait([charge, timer], return_when=asyncio.FIRST_COMPLETED)


async def first_of_as_completed(charge: asyncio.Task[Any], timer: asyncio.Task[Any]) -> None:
    await next(iter(asyncio.as_completed([charge, timer])))


def order(effects: list[str], race: Race, afterwards: Race | None = None) -> Callable[[Steps], Awaitable[None]]:
    """Returns a handler whose charge takes effect after its timer, and long before the handler ends."""

    async def handler(steps: Steps) -> None:
        async def pay() -> None:
            await steps.sleep("bank", 20)
            await asyncio.gather(steps.run("charge", lambda _: effects.append("charge"), undo=lambda _: Child("undo")))

        charge, timer = asyncio.create_task(pay()), asyncio.create_task(steps.sleep("patience", 10))
        await race(charge, timer)
        await steps.run("mail", lambda _: effects.append("mail"))
        await steps.sleep("later", 60)
        if afterwards:
            await afterwards(charge, timer)

    return handler


@pytest.mark.parametrize("race", [first_completed, first_of_as_completed])
def test_a_loser_that_takes_effect_parks_until_a_cancel_refunds_it(leasehold: Engine, race: Race) -> None:
    effects: list[str] = []
    leasehold.stub("undo", lambda: effects.append("refund"))
    run = start_parking(leasehold, order(effects, race))
    assert 'step "charge" took effect' in parked(leasehold, run)
    run.cancel()
    run.wait()
    assert effects == ["mail", "charge", "refund"]


async def each_completed(*tasks: asyncio.Task[Any]) -> None:
    for one in asyncio.as_completed(tasks):
        await one


async def read(charge: asyncio.Task[Any], _: object) -> None:
    charge.result()


JOINS: dict[str, Any] = {
    "gather": asyncio.gather,
    "wait": lambda *tasks: asyncio.wait(tasks),
    "as_completed": each_completed,
    "await": lambda charge, _: charge,
}


@pytest.mark.parametrize("join", JOINS.values(), ids=JOINS)
def test_a_join_is_no_race(leasehold: Engine, join: Race) -> None:
    effects: list[str] = []
    start(leasehold, order(effects, join)).result()
    assert effects == ["charge", "mail"]


@pytest.mark.parametrize("afterwards", [*JOINS.values(), read], ids=[*JOINS, "result"])
def test_a_handler_may_come_back_to_the_loser(leasehold: Engine, afterwards: Race) -> None:
    effects: list[str] = []
    start(leasehold, order(effects, first_completed, afterwards)).result()
    assert effects == ["mail", "charge"]
