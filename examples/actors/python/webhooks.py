"""Webhooks. Those of one account arrive in order, and one that fails holds up no other account."""

from dataclasses import dataclass

from leasehold import Client, Context, Permanent, Task

import mocks


@dataclass
class Event:
    account: str
    number: int


paid, refunded = Task("hook.paid", Event), Task("hook.refunded", Event)


def publish(client: Client, kind: Task[Event, None], event: Event) -> None:
    client.submit(kind, event, ordered_by=event.account)


async def deliver(event: Event, ctx: Context) -> None:
    status = mocks.post(event.account, f"{ctx.kind} {event.number}")
    if status == 410:
        raise Permanent("the account does not want this event")  # The next one runs.
    if status != 200:
        raise ConnectionError(f"the account answers {status}")  # Retried for a day; then an operator decides.
