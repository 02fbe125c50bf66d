"""Declares a worker's tasks to the server, and declines the tasks of other kinds.

The server's catalogue lists which kinds the workers can run, with their lanes, options and payload schemas. With it,
the server can decide whether a task that this worker does not know should wait for another worker or fail.
"""

from __future__ import annotations

import asyncio
import inspect
import logging
from collections.abc import Iterable
from typing import Any

from .._django import unknown_kind_hint
from .._once import Once
from .._options import lane_of
from .._transport import PATIENCE, Transport, is_outage
from .._values import Json, json_schema, present
from ..errors import LeaseholdError, Transient
from ..task import policy_of
from .failures import is_retried, log_failure
from .handler import Handler
from .lease import Lease
from .outcome import failed

NO_HANDLER = "runtime_no_handler"

TASKS_MAX = 64
"""The declarations of one request."""


def _declarations(handler: Handler, polled: list[str], log: logging.Logger) -> list[Json]:
    """Returns a handler's declaration for each of its lanes that this worker polls, or else for all polled lanes."""
    try:
        schema = None if handler.types[0] in (Any, bytes) else json_schema(handler.types[0])
    except Exception as error:
        schema = None
        log.debug("%r is declared without a schema: %s", handler.kind, error)
    declaration = present(
        execution_kind=handler.kind,
        description=inspect.getdoc(handler.function) if inspect.isroutine(handler.function) else None,
        priority=handler.options.get("priority"),
        policy=policy_of(handler.options),
        payload_schema=schema,
    )
    own = lane_of(handler.options)
    return [declaration | {"lane_id": lane} for lane in ([own] if own in polled or handler.actor else polled)]


async def keep_declared(
    transport: Transport, handlers: Iterable[Handler], lanes: list[str], log: logging.Logger
) -> None:
    """Declares the tasks every hour, or every 10 s during an outage."""
    handlers = list(handlers)
    tasks, warned = [one for handler in handlers for one in _declarations(handler, lanes, log)], Once()
    actors = {handler.actor: handler.schema for handler in handlers if handler.actor}
    while True:
        pause, warnings = 3600, list[str]()
        for at in range(0, len(tasks), TASKS_MAX):
            try:
                declaration = present(tasks=tasks[at : at + TASKS_MAX], actors=actors or None)
                answer = await transport.call("declare_tasks", declaration, repeat=True, overload_max=PATIENCE)
                warnings += answer.get("warnings") or ()
            except LeaseholdError as error:
                if is_outage(error):
                    pause = 10
                else:
                    warnings.append(f"cannot declare this worker's tasks to the server, but they still run: {error}")
        for warning in filter(warned.is_new, warnings):
            log.warning("%s", warning)
        await asyncio.sleep(pause)


def check_terms(lease: Lease, handler: Handler) -> None:
    """Warns of an execution that lacks its task's limits, as one does that another program has submitted."""
    members = {"retries": "max_retries", "quota": "quota_policy_id", "budgets": "budget_ids"}
    if lacked := ", ".join(one for one in members if handler.options.get(one) and not lease.terms.get(members[one])):
        remedy = (
            "these options are set at submit time, so submit the Task object, or use `leasehold submit --as-declared`"
        )
        lease.warn_once(lacked, f"%s runs without the {lacked} that the task %r declares; {remedy}", handler.kind)


async def decline(lease: Lease) -> None:
    """Returns a task for which this worker has no handler. The server decides whether it waits or fails."""
    lease.is_ending = True
    answer = await lease.call("decline_task")
    if answer["outcome"] == "failed":
        report = failed(Transient(answer["reason"], category=NO_HANDLER))
        log_failure(lease, report, is_last=not is_retried(lease, report))
    elif answer["is_first"]:
        lease.warn_once(answer["reason"], "returning %s to the queue: %s", answer["reason"] + unknown_kind_hint())
