"""Sends completions and polls over the compact `exchange` route, which is cheaper than the JSON routes.

A body consists of a *head* in JSON, a separator, and then the raw results or payloads, whose sizes are in the head. The
values thus need no escaping or base64. An older server or a proxy may lack the route, and the caller then falls back to
the JSON routes.
"""

from __future__ import annotations

import base64
import time
from collections.abc import Callable
from typing import Any

from .._transport import SEPARATOR, Transport, is_outage
from .._values import Json, loads_verbatim
from ..errors import OutcomeUnknown, Refused

PAUSE = 60
"""The seconds for which the older routes are used, after a server or a proxy has rejected this one."""

_INITIAL = {"attempt_index": 0, "priority": 0, "retry_count": 0, "lease_reclaim_count": 0, "tags": {}}
"""The members that the first task of a response has unless its row changes them."""

Calls = list[tuple[str, Json]]
"""Operations with the arguments of their own routes."""

BeforeRetry = Callable[[], None] | None
"""Runs before the transport retries a request by itself, and ends the request if it raises."""


def items_of(calls: Calls, *, is_alone: bool = False) -> list[Json]:
    """Returns the items of a batch. A poll waits only if it is alone."""
    items = []
    for operation, arguments in calls:
        if operation == "poll_tasks":
            request = arguments | ({} if is_alone else {"max_wait_ms": 0})
            beside = {name: request.pop(name) for name in ("worker_id", "prefetch") if name in request}
            items.append({operation: beside | {"request": request}})
        else:
            items.append({operation: arguments})
    return items


def answer_of(item: Json) -> Any:
    """Returns the answer or the refusal of one item."""
    answer = item["answer"]
    return Refused(answer["status"], answer) if item["outcome"] == "refused" else answer


def has_poll(calls: Calls) -> bool:
    return any(operation == "poll_tasks" for operation, _ in calls)


class Exchange:
    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._open_from = 0.0
        """The monotonic time from which the route is tried again."""
        self._has_answered = False

    async def send(self, calls: Calls, before_retry: BeforeRetry = None) -> list[Any] | None:
        """Returns an answer or a refusal for each call, or none if they must take the older routes."""
        others = [call for call in calls if call[0] != "complete"]
        # The route gains nothing for a request without a completion or a poll.
        if time.monotonic() < self._open_from or (len(others) == len(calls) and not has_poll(others)):
            return None

        results: list[bytes] = []
        completions = [_completion(arguments, results) for operation, arguments in calls if operation == "complete"]
        head = {"completions": completions, "items": items_of(others, is_alone=len(calls) == 1)}
        try:
            body = {"head": head, "tail": results}
            answers = await self._transport.call(
                "exchange", body, repeat=not has_poll(others), before_retry=before_retry, read=_read
            )
        except Refused as refusal:
            if refusal.code not in ("", "route_not_found") or is_outage(refusal):
                raise
            self._open_from = time.monotonic() + PAUSE
            return None
        except OutcomeUnknown:
            if not self._has_answered:  # A proxy may also answer an unknown route with 5xx, or hang up.
                self._open_from = time.monotonic() + PAUSE
            raise

        # The server responds to the completions first. Restore the order of the calls.
        self._has_answered = True
        first, rest = iter(answers), iter(answers[len(completions) :])
        return [next(first if operation == "complete" else rest) for operation, _ in calls]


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
    return [
        item and ({"tasks": _tasks(item["answer"], payloads)} if item["outcome"] == "polled" else answer_of(item))
        for item in loads_verbatim(head)["items"]
    ]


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
