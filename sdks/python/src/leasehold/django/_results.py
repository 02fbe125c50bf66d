"""Translates between an execution and Django's `TaskResult`.

Django's applications read a task's status, errors and return value from a `TaskResult`. The backend builds one from the
execution and its attempts, or from the task's row in the outbox if it has not been sent yet.
"""

from __future__ import annotations

import copy
import json
import pkgutil
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID

from django.conf import settings
from django.utils import timezone
from pydantic import BaseModel, ConfigDict

from .._values import Json, decode, time_of
from .._worker.outcome import NOTE, decisive
from ..client import Client
from ..errors import Refused
from ..execution import ENDS
from ._framework import base

Status = base.TaskResultStatus

PRIORITY_OFFSET = 100
"""Django's priorities go from -100 to 100, and the engine's begin at 0."""

_CLASS_MARK = "\nexception class: "
"""Separates a stored failure reason from the path of its exception class, which Django's `TaskError` needs."""


class Call(BaseModel):
    """The arguments of a Django task."""

    model_config = ConfigDict(extra="forbid")

    args: list[Any] = []
    kwargs: dict[str, Any] = {}
    backend: str | None = None
    """The alias of the backend that enqueued the task. It is `None` if another program submitted it."""
    run_after: datetime | timedelta | None = None


class TaskError(base.TaskError):  # type: ignore[misc]
    @property
    def exception_class(self) -> Any:
        """Also finds a class inside a class, such as `Order.DoesNotExist`."""
        found = pkgutil.resolve_name(self.exception_class_path)
        return found if isinstance(found, type) and issubclass(found, BaseException) else super().exception_class


def as_json(value: Any, subject: str) -> Any:
    """Returns a value as it will read back from JSON. Raises the same error classes as Django's own backends."""
    try:
        return json.loads(json.dumps(base.normalize_json(value), allow_nan=False, ensure_ascii=False).encode())
    except (TypeError, ValueError, RecursionError) as error:
        remedy = "use strings, numbers, lists and dicts, such as a model's pk or a date's isoformat()"
        kind = TypeError if isinstance(error, TypeError) else ValueError
        raise kind(f"{subject} is not JSON serializable ({error}); {remedy}") from None


def update(frozen: Any, **fields: Any) -> None:
    """Sets fields of Django's frozen `Task` or `TaskResult`, which only a backend may do."""
    for name, value in fields.items():
        object.__setattr__(frozen, name, value)


def moment(ms: int | None) -> datetime | None:
    """Returns a time that compares with `timezone.now()`."""
    if ms is None:
        return None
    return time_of(ms) if settings.USE_TZ else timezone.make_naive(time_of(ms), timezone.get_default_timezone())


def enqueued_ms(id: str) -> int:
    """Returns the time in an id that `enqueue` generated. The id ends with a UUIDv7, whose top 48 bits are the time."""
    return UUID(id[-36:]).int >> 80


def new_result(task: Any, id: str, call: Call) -> Any:
    return base.TaskResult(
        task=task,
        id=id,
        status=Status.READY,
        enqueued_at=None,
        started_at=None,
        last_attempted_at=None,
        finished_at=None,
        args=call.args,
        kwargs=call.kwargs,
        backend=task.backend,
        errors=[],
        worker_ids=[],
    )


def stored_result(declared: Any, alias: str, execution: Json, call: Call) -> Any:
    """Returns the `TaskResult` of an execution as it was enqueued.

    It copies the declared task, because `using` would reject a queue that has since been removed from the settings.
    """
    task = copy.copy(declared)
    priority = min(execution["priority"] - PRIORITY_OFFSET, base.TASK_MAX_PRIORITY)
    update(task, backend=alias, queue_name=execution["lane_id"], priority=priority, run_after=call.run_after)
    result = new_result(task, execution["id"], call)
    is_from_enqueue = call.backend is not None and UUID(result.id[-36:]).version == 7
    update(result, enqueued_at=moment(enqueued_ms(result.id) if is_from_enqueue else int(execution["created_at"])))
    return result


def outbox_result(declared: Any, alias: str, row: Any, body: Json) -> Any:
    """Returns the result of a task that is still in the outbox."""
    result = stored_result(declared, alias, body | {"id": row.id}, decode(body["payload"].data, Call))
    if row.due_ms is None:
        update(result, status=Status.FAILED, errors=[_error(row.error, is_timeout=True)])
    return result


def note_class(error: BaseException, reported: type[BaseException]) -> str:
    """Appends the path of the `reported` class to the error's stored reason, and returns that path.

    A class that is defined inside a function cannot be imported, so its nearest importable base is used.
    """
    kind = next(kind for kind in reported.__mro__ if "<locals>" not in kind.__qualname__)
    path = f"{kind.__module__}.{kind.__qualname__}"
    vars(decisive(error))[NOTE] = _CLASS_MARK + path
    return path


def _error(reason: str, *, is_timeout: bool) -> TaskError:
    """Describes an end without an exception, such as a cancellation."""
    path = "builtins.TimeoutError" if is_timeout else "leasehold.errors.ExecutionFailed"
    return TaskError(exception_class_path=path, traceback=f"{path.rpartition('.')[2]}: {reason}\n")


def _error_of(attempt: Json) -> TaskError:
    """Builds a `TaskError`, with a traceback in Python's format, from a failed attempt."""
    reason, category = attempt.get("failure_reason") or "", attempt.get("failure_category") or ""
    text, mark, path = reason.rpartition(_CLASS_MARK)
    if not mark:
        return _error(reason, is_timeout="timeout" in category or "deadline" in category)
    # The engine stores the message first, and Python prints it last.
    message, file, frames = text.partition('\n  File "')
    if not file:
        message = f"{path}: {message}"
    traceback = f"Traceback (most recent call last):{file}{frames}\n{message}\n"
    return TaskError(exception_class_path=path, traceback=traceback)


def add_attempts(client: Client, result: Any) -> list[Json]:
    """Reads the started attempts into a result, and returns them.

    Django counts attempts by `worker_ids`, so that list leaves out an attempt that is still running.
    """
    page = client.call("list_attempts", execution_id=result.id)
    attempts: list[Json] = page["attempts"]
    while page.get("next_cursor") is not None:
        page = client.call("list_attempts", execution_id=result.id, cursor=page["next_cursor"])
        attempts += page["attempts"]
    if attempts := [attempt for attempt in attempts if attempt.get("started_at")]:
        update(
            result,
            started_at=moment(attempts[0]["started_at"]),
            last_attempted_at=moment(attempts[-1]["started_at"]),
            worker_ids=[attempt["worker_instance_id"] for attempt in attempts if attempt.get("ended_at")],
            errors=[_error_of(attempt) for attempt in attempts if attempt["lifecycle"] == "ended_failure"],
        )
    return attempts


def add_state(client: Client, result: Any, info: Json) -> None:
    """Reads all that has happened since the enqueue into a result."""
    state, attempts = info["public_state"], add_attempts(client, result)
    if state == "active":
        update(result, status=Status.RUNNING)
    elif state == "completed":
        update(result, status=Status.SUCCESSFUL, _return_value=_return_value(client, result.id))
    elif state in ENDS:
        update(result, status=Status.FAILED)
        last = attempts[-1] if attempts else {}
        # If no failed attempt caused the end, as with a cancellation, add an error that says what did.
        if last.get("lifecycle") != "ended_failure" or last["ended_at"] != info["completed_at_ms"]:
            result.errors.append(_error(f"{state}: {info.get('reason') or 'no reason'}", is_timeout=state == "expired"))
    if state in ENDS:
        update(result, finished_at=moment(info["completed_at_ms"]))


def _return_value(client: Client, id: str) -> Any:
    try:
        return json.loads(client.call("get_execution_result", execution_id=id) or "null")
    except Refused as refusal:
        if refusal.code != "result_not_found":
            raise
        return None
