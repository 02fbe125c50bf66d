"""A small shop. Each handler misbehaves if its payload is true."""

import asyncio

from leasehold import Permanent, Steps, Task, Worker

order = Task("order", bool, lane="orders")
mail = Task("mail", bool, lane="mail")
report = Task("report", bool, lane="reports")
resize = Task("resize", bool, lane="images")

worker = Worker(grace=1)


@worker.on(order)
async def place_order(provider_is_down: bool, steps: Steps) -> None:
    def charge(_step: object) -> None:
        if provider_is_down:
            raise ConnectionError("the payment provider is down")

    await steps.run("charge", charge, retries=100, backoff=10)
    await steps.sleep("pack", 1)


@worker.on(mail)
async def send_mail(bounces: bool) -> None:
    if bounces:
        raise Permanent("no such mailbox")


@worker.on(report)
async def write_report(fails: bool) -> None:
    if fails:
        raise RuntimeError("the table is missing")


@worker.on(resize)
async def resize_image(hangs: bool) -> None:
    if hangs:
        await asyncio.Event().wait()
