"""Stand-ins for outside services. They note each call in a file, which outlives a worker."""

import json
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

from leasehold import Permanent

CALLS = Path("calls.jsonl")

down: set[str] = set()


def call(service: str, content: object) -> None:
    if service in down:
        raise ConnectionError(f"{service} is down")
    with CALLS.open("a") as file:
        file.write(json.dumps([service, content]) + "\n")


def calls(service: str) -> list[Any]:
    CALLS.touch()
    return [content for name, content in map(json.loads, CALLS.read_text().splitlines()) if name == service]


def price(items: list[str]) -> int:
    return sum({"tea": 3, "cup": 5, "piano": 50}[item] for item in items)


def ship(items: list[str], idempotency_key: str) -> None:
    if "piano" in items:
        raise Permanent("a piano fits no parcel")
    call("parcels", [idempotency_key, items])


async def model(history: list[str], on_token: Callable[[str], Awaitable[None]]) -> str:
    call("model", history[-1][:20])
    for token in (tokens := ["I have ", f"read {len(history)}"]):
        await on_token(token)
    return "".join(tokens)


def write(items: list[Any], idempotency_key: str) -> None:
    call("warehouse", [idempotency_key, items])


def post(account: str, event: str) -> int:
    if account in down:
        return 503
    call(account, event)
    return 410 if event.endswith(" 13") else 200
