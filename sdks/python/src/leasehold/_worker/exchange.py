"""Sends a worker's calls over the compact `exchange` route.

A body consists of a head in JSON, a separator, and then the raw results or payloads, whose sizes are in the head. The
values thus need no escaping or base64.
"""

from __future__ import annotations

import base64
from collections.abc import Callable
from typing import Any

from .._transport import SEPARATOR, Transport
from .._values import Json, loads_verbatim
from ..errors import Refused

_INITIAL = {"attempt_index": 0, "priority": 0, "retry_count": 0, "lease_reclaim_count": 0, "tags": {}}
"""The members that the first task of a response has unless its row changes them."""

Calls = list[tuple[str, Json]]
"""Operations with the arguments of their own routes."""

BeforeRetry = Callable[[], None] | None
"""Runs before the transport retries a request by itself, and ends the request if it raises."""


async def exchange(transport: Transport, calls: Calls, before_retry: BeforeRetry = None) -> list[Any]:
    """Sends calls in one request, and returns an answer or a refusal for each. A lone call raises its refusal."""
    results: list[bytes] = []
    completions = [_completion(arguments, results) for operation, arguments in calls if operation == "complete"]
    items = [_item(*call, is_alone=len(calls) == 1) for call in calls if call[0] != "complete"]
    body = {"head": {"completions": completions, "items": items}, "tail": results}

    # A poll is repeated by its own loop, under another id.
    repeat = all(operation != "poll_tasks" for operation, _ in calls)
    answers = await transport.call("exchange", body, repeat=repeat, before_retry=before_retry, read=_read)

    # The server responds to the completions first. Restore the order of the calls.
    first, rest = iter(answers), iter(answers[len(completions) :])
    return [next(first if operation == "complete" else rest) for operation, _ in calls]


def _item(operation: str, arguments: Json, *, is_alone: bool) -> Json:
    """Returns a call's item for the head. A poll waits only if it is alone."""
    if operation != "poll_tasks":
        return {operation: arguments}
    request = arguments | ({} if is_alone else {"max_wait_ms": 0})
    beside = {name: request.pop(name) for name in ("worker_id", "prefetch") if name in request}
    return {operation: beside | {"request": request}}


def _completion(arguments: Json, results: list[bytes]) -> tuple[str, int | None, str | None]:
    """Returns a completion's row for the head: its handle, size and encoding. Appends its bytes to `results`."""
    handle, encoding = arguments["handle"], arguments.get("result_encoding")
    if "result" in arguments:
        results.append(arguments["result"].data)
        return handle, len(results[-1]), encoding or "json"
    if "result_payload" in arguments:
        results.append(base64.b64decode(arguments["result_payload"]))
        return handle, len(results[-1]), encoding
    return handle, None, encoding


def _read(body: bytes) -> list[Any]:
    """Parses a response into one answer or error for each call. A successful completion is just 0."""
    head, _, payloads = body.partition(SEPARATOR)
    return [item and _answer(item, payloads) for item in loads_verbatim(head)["items"]]


def _answer(item: Json, payloads: bytes) -> Any:
    answer = item["answer"]
    match item["outcome"]:
        case "polled":
            return {"tasks": _tasks(answer, payloads)}
        case "refused":
            return Refused(answer["status"], answer)
        case _:
            return answer


def _tasks(rows: list[list[Any]], payloads: bytes) -> list[Json]:
    """Expands a poll's rows into tasks. Each row names only the members in which it differs from the task before it."""
    members: Json = _INITIAL
    tasks, end = [], 0
    for id, handle, size, created_at, expires_at, changes in rows:
        if changes:
            members = {name: value for name, value in (members | changes).items() if value is not None}
            if not members.get("suspension_unread"):
                members.setdefault("suspension", None)
        partition, _, uuid = id.partition("-")
        task: Json = members | {
            "id": id,
            "execution_id": f"{{fp:{partition[2:]}}}:{uuid}",
            "handle": handle,
            "created_at": created_at,
            "lease_expires_at": expires_at,
            "payload": payloads[end : (end := end + size)],
            "tags": members["tags"].copy(),
        }
        if "steps" in task:
            task["steps"] = members["steps"].copy()
        tasks.append(task)
    if end != len(payloads):
        raise ValueError("invalid poll response: the payload sizes do not match the data received")
    return tasks
