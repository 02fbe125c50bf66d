"""Declares a worker's tasks to the server, and declines the tasks of other kinds.

The server's *catalogue* lists which kinds the workers can run, with their lanes, options and payload schemas. With it,
the server can decide whether a task that this worker does not know should wait for another worker or fail. A task's
*terms* are the settings that the server sends with it, such as its retries.
"""

from __future__ import annotations

import asyncio
import inspect
import logging
from collections.abc import Iterable
from functools import partial
from typing import Any

from .._django import unknown_kind_hint
from .._once import Once
from .._options import lane_of
from .._transport import PATIENCE, Transport, is_outage
from .._values import Json, json_schema, present
from ..errors import LeaseholdError, Refused, Transient
from ..task import policy_of
from .failures import is_retried, log_failure
from .handler import Handler
from .lease import Lease
from .outcome import Report, failed, later

NO_HANDLER = "runtime_no_handler"

TASKS_MAX = 64
"""The declarations of one request."""

PATIENCE_MS = 600_000
"""The time for which a task waits for a worker that knows its kind, on a server without a catalogue."""

SIGHTS_MAX = 10_000
"""The most executions of unknown kinds whose first sighting is remembered."""


def _lacks_catalogue(error: LeaseholdError) -> bool:
    """Returns true if the error shows that the server or its store is too old to have a catalogue."""
    return isinstance(error, Refused) and (error.status in (404, 405) or error.code == "unavailable")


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


async def _declare(transport: Transport, tasks: list[Json], actors: dict[str, int]) -> Json:
    declare = partial(transport.call, "declare_tasks", repeat=True, overload_max=PATIENCE)
    if actors:
        try:
            return dict(await declare({"tasks": tasks, "actors": actors}))
        except Refused as refusal:
            if refusal.cause != "unknown_field" or refusal.field != "actors":  # An older server takes only the tasks.
                raise
    return dict(await declare({"tasks": tasks}))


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
                answer = await _declare(transport, tasks[at : at + TASKS_MAX], actors)
                warnings += answer.get("warnings") or ()
            except LeaseholdError as error:
                if is_outage(error):
                    pause = 10
                elif not _lacks_catalogue(error):
                    warnings.append(f"cannot declare this worker's tasks to the server, but they still run: {error}")
        for warning in filter(warned.is_new, warnings):
            log.warning("%s", warning)
        await asyncio.sleep(pause)


def check_terms(lease: Lease, handler: Handler) -> None:
    """Warns of an execution that lacks its task's limits, as one does that another program has submitted."""
    if lease.terms and handler.options:
        members = {"retries": "max_retries", "quota": "quota_policy_id", "budgets": "budget_ids"}
        if lacked := ", ".join(
            one for one in members if handler.options.get(one) and not lease.terms.get(members[one])
        ):
            remedy = (
                "these options are set at submit time, so submit the Task object, "
                "or use `leasehold submit --as-declared`"
            )
            lease.warn_once(lacked, f"%s runs without the {lacked} that the task %r declares; {remedy}", handler.kind)


class UnknownKinds:
    """Handles claimed tasks for which this worker has no handler."""

    def __init__(self) -> None:
        self._first_seen: dict[str, int] = {}
        """The time at which this worker first claimed each such execution. Only an older server needs it."""

    async def decline(self, lease: Lease) -> Report | None:
        """Lets the server decide whether the task waits or fails.

        Returns a report only if the server is too old for that.
        """
        lease.is_ending = True
        try:
            answer = await lease.call("decline_task")
        except Refused as refusal:
            if not _lacks_catalogue(refusal):
                raise
            return self._decide(lease)
        if answer["outcome"] == "failed":
            report = failed(Transient(answer["reason"], category=NO_HANDLER))
            log_failure(lease, report, is_last=not is_retried(lease, None, report))
        elif answer["is_first"]:
            lease.warn_once(answer["reason"], "returning %s to the queue: %s", answer["reason"] + unknown_kind_hint())
        return None

    def _decide(self, lease: Lease) -> Report:
        """On an older server, postpones the task for `PATIENCE_MS` and then fails it.

        An undo, or a workflow with stored steps, is never failed.
        """
        task, seen = lease.task, self._first_seen
        kind, lane = task["execution_kind"], task["lane_id"]
        remedy = "a child or an undo runs in its parent's lane, unless its task sets a lane"
        reason = f"this worker has no handler for the kind {kind!r} in the lane {lane!r}; {remedy}"
        since = seen.pop(lease.id, lease.claimed_at)
        must_wait = (task.get("steps") or {}).get("length") or task["tags"].get("leasehold.role") == "undo"
        if lease.claimed_at - since >= PATIENCE_MS and not must_wait:
            return failed(Transient(reason, category=NO_HANDLER))
        seen[lease.id] = since
        if len(seen) > SIGHTS_MAX:
            del seen[next(iter(seen))]
        return later(lease, reason)
