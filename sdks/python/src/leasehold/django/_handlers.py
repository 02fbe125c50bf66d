"""Runs a Django task as a handler, with Django's context and signals.

Django's tasks expect a `TaskResult`, the signals `task_started` and `task_finished`, and arguments as `args` and
`kwargs`. The wrapper here provides those from a claimed execution. `task` in this file is Django's `Task`, the
declaration of a function.
"""

from __future__ import annotations

import asyncio
import inspect
import traceback
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from asgiref.sync import async_to_sync

from .._options import retried_as
from .._transport import is_outage
from .._values import Json
from .._worker.handler import Handler, Undecodable
from .._worker.outcome import completed, decisive, failed
from ..context import SyncContext
from ..errors import Delay, LeaseholdError, Permanent, Transient
from ..task import Options, Task
from ._framework import base, signals
from ._results import (
    PRIORITY_OFFSET,
    Call,
    Status,
    TaskError,
    add_attempts,
    as_json,
    moment,
    note_class,
    stored_result,
    update,
)
from .backend import LeaseholdBackend

CANCEL_PAUSE = 0.1
"""The interval, in seconds, at which a coroutine task is checked for cancellation."""

OUTAGE_PAUSE = 5
"""The seconds by which a task is delayed if its earlier attempts cannot be read during an outage."""


class BadResult(Permanent, TypeError):
    """A task has returned a value that cannot be stored. Django's own backends report a `TypeError`."""


def handler_of(task: Any, backends: Mapping[str, LeaseholdBackend], function: Callable[..., Any]) -> Handler:
    """Returns a blocking handler, also for a coroutine. So each task has a thread and its own database connections."""
    # The backend that the task was declared with. `using` may have enqueued it through another one.
    home = backends.get(task.backend) or next(iter(backends.values()))

    def handle(payload: Any, ctx: SyncContext) -> Any:
        call = _call_of(payload, ctx)
        backend = backends.get(call.backend or "", home)
        return _run(backend, _started(task, backend, call, ctx), function, ctx)

    handle.__doc__ = task.func.__doc__
    options = {name: value for name, value in home._submit.items() if name in Options.__optional_keys__}
    options |= {"lane": task.queue_name, "priority": int(task.priority) + PRIORITY_OFFSET}
    # With `Call` as its type, each test's worker would derive and declare the same schema for every task.
    return Handler(Task(task.module_path, **options), handle)


def _call_of(payload: Any, ctx: SyncContext) -> Call:
    try:
        return Call() if payload is None else Call.model_validate(payload)  # A schedule need give no payload.
    except ValueError:
        remedy = 'a Django task takes {"args": [...], "kwargs": {...}}'
        raise Undecodable(f"invalid payload for {ctx.kind!r}; {remedy}", category="extractor_payload_decode") from None


def _started(task: Any, backend: LeaseholdBackend, call: Call, ctx: SyncContext) -> Any:
    """Returns the `TaskResult` of a task that is starting, with the errors of its earlier attempts."""
    lease = ctx._lease
    result = stored_result(task, backend.alias, lease.task, call)
    update(
        result, status=Status.RUNNING, started_at=moment(lease.claimed_at), last_attempted_at=moment(lease.claimed_at)
    )
    if ctx.attempt:
        try:
            add_attempts(backend._client(), result)
        except LeaseholdError as error:
            if is_outage(error):  # That must use up no retry.
                raise Delay(OUTAGE_PAUSE) from error
            raise
    result.worker_ids.append(lease.task["worker_instance_id"])
    return result


def _run(backend: LeaseholdBackend, result: Any, function: Callable[..., Any], ctx: SyncContext) -> Any:
    """Calls the task's function between Django's signals. `task_finished` shows `READY` if the task will run again."""

    def finish(status: Any) -> None:
        update(result, status=status, finished_at=None if status == Status.READY else moment(ctx._lease.now()))
        is_kept = status == Status.SUCCESSFUL and ctx._lease.keeps_result
        if is_kept or not ctx.cancelled:  # The outcome of a cancelled run is dropped, so it is not announced.
            # `send_robust` only logs a receiver's error. Raising it would retry work that is done.
            signals.task_finished.send_robust(type(backend), task_result=result)

    try:
        signals.task_started.send(type(backend), task_result=result)
        value = _storable(_call(function, result, ctx), ctx)
    except Delay:
        finish(Status.READY)
        raise
    except BaseException as error:
        path = note_class(error, TypeError if isinstance(error, BadResult) else type(error))
        result.errors.append(TaskError(exception_class_path=path, traceback=traceback.format_exc()))
        failure = failed(error).arguments
        category = _retried_as(error, failure, backend, ctx)
        finish(Status.READY if category else Status.FAILED)
        if category and category != failure["failure_category"]:
            # The server matches `retry_on` by category name. The handler knows only the exception classes of the
            # declared backend, so the category for the enqueuing backend is set here.
            raise Transient(failure["failure_reason"], category=category) from error
        raise
    update(result, _return_value=value)
    finish(Status.SUCCESSFUL)
    return value


def _call(function: Callable[..., Any], result: Any, ctx: SyncContext) -> Any:
    """Calls the task's function in this thread. A coroutine is run to its end, or until the task is cancelled."""
    context = [base.TaskContext(task_result=result)] if result.task.takes_context else []
    call = partial(function, *context, *result.args, **result.kwargs)

    async def until_cancelled() -> Any:
        running = asyncio.ensure_future(call())
        while not (running.done() or ctx.cancelled):
            await asyncio.wait([running], timeout=CANCEL_PAUSE)
        running.cancel()
        return await running

    return async_to_sync(until_cancelled)() if inspect.iscoroutinefunction(function) else call()


def _storable(value: Any, ctx: SyncContext) -> Any:
    """Fails for good on a result that cannot be stored, because a retry would repeat work that is done."""
    try:
        value = as_json(value, f"the result of {ctx.kind}")
    except (TypeError, ValueError) as error:
        raise BadResult(str(error), category="handler_result") from None
    if not (report := completed(value, Any, ctx._lease.codec)).is_success:
        raise BadResult(report.arguments["failure_reason"], category="handler_result")
    return value


def _retried_as(error: BaseException, failure: Json, backend: LeaseholdBackend, ctx: SyncContext) -> str | None:
    """Returns the category under which a failed task will run again, if it will."""
    lease = ctx._lease
    may_run_again = ctx.retry_count < lease.terms["max_retries"] or lease.excuses_failure
    if failure.get("failure_class") != "transient" or not may_run_again:
        return None
    return retried_as(decisive(error), failure["failure_category"], backend.options.get("retry_on") or ())
