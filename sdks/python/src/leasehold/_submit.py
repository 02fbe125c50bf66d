"""Turns a client's submits into requests for new executions, and sends them.

They normally go through the client's outbox, an in-memory queue that merges concurrent submits into bulk requests. With
`within=`, they are inserted into the engine's inbox table, in the application's own transaction.
"""

from __future__ import annotations

import logging
import time
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Any
from uuid import uuid4

from . import _django, _groups, _inbox, _tracing
from ._options import listed, mailbox_of
from ._outbox import Create, Outbox
from ._values import Json
from .codec.canonical import canonical
from .execution import AsyncExecution
from .task import Out, Request, SubmitOptions, Task, as_task

if TYPE_CHECKING:
    from .client import AsyncClient

log = logging.getLogger("leasehold")


def _requests(task: Task[Any, Any], payloads: Iterable[Any], options: Mapping[str, Any], keys: Any) -> list[Request]:
    """Builds a request for each payload. Raises if different payloads share a key, because only one would run."""
    requests = Request.of_each(task, payloads, options, SubmitOptions)
    if keys is None and options.get("idempotency_key") is None:
        return requests
    if keys is not None:
        if len(keys := listed(keys)) != len(requests) or None in keys or options.get("idempotency_key") is not None:
            raise ValueError(
                f"idempotency_keys needs one key for each of the {len(requests)} payloads, "
                "and cannot be combined with idempotency_key"
            )
        requests = [
            replace(request, options=request.options | {"idempotency_key": key})
            for request, key in zip(requests, keys, strict=True)
        ]
    firsts: dict[str, Request] = {}
    for request in requests:
        key = request.options["idempotency_key"]
        first = firsts.setdefault(str(key), request)
        if first.payload != request.payload and canonical(first.payload.data) != canonical(request.payload.data):
            raise ValueError(
                f"the idempotency key {key!r} is used for different payloads; "
                "pass one key per payload in idempotency_keys"
            )
    return requests


def _bodies(requests: list[Request], now: int) -> list[Json]:
    """Returns the JSON of each request. The part without the payload is built once for requests with shared options."""
    bodies, options, head = list[Json](), None, Json()
    trace = _tracing.current()
    for request in requests:
        if request.options is not options:
            options, head = request.options, request.head(now)
            if trace:
                head.setdefault("policy", {}).setdefault("trace_context", trace)
        bodies.append(head | request.payload_member())
    return bodies


def warn_of_difference(verb: str, kind: str, execution: AsyncExecution[Any]) -> None:
    """Warns if a submit was dropped as a duplicate although it differs from the first one with its key."""
    if execution.differs not in ([], ["unknown"]):
        log.warning(
            "the %s of %r was ignored as a duplicate: its idempotency key belongs to %s, which differs in %s; "
            "use a new key for different work, or pass refuse_different=True to get an error",
            verb,
            kind,
            execution.id,
            ", ".join(execution.differs),
        )


async def submit_within(
    client: AsyncClient, task: Task[Any, Out], requests: list[Request], bodies: list[Json], options: Mapping[str, Any]
) -> list[AsyncExecution[Out]]:
    """Inserts the submits into the engine's inbox, through the connection in the option `within`."""
    requests = [await client._transport.for_inbox(*pair) for pair in zip(requests, bodies, strict=True)]
    ids = await _inbox.create(options["within"], options.get("schema"), requests, bodies)
    executions: list[AsyncExecution[Out]] = [AsyncExecution(client, id, task.output) for id in ids]
    for execution in executions:
        execution._is_in_inbox = True
    return executions


async def submit(
    client: AsyncClient,
    task: Task[Any, Out] | str,
    payloads: Iterable[Any],
    options: Mapping[str, Any],
    keys: Any = None,
) -> list[AsyncExecution[Out]]:
    task, options = as_task(task), {**client._namespace, **options}
    requests = _requests(task, payloads, options, keys)
    is_within = options.get("within") is not None
    now = time.time_ns() // 1_000_000 if is_within else 0  # The outbox adds the server's time.
    if not (bodies := _bodies(requests, now)) and not is_within:
        return []

    _groups.warn_of_own_group(bodies[:1])
    if is_within:
        return await submit_within(client, task, requests, bodies, options)

    # The submits of one call differ only in their payloads and keys. The outbox makes those without a key repeatable.
    is_keyed, needs_now, mailbox = "idempotency_key" in bodies[0], requests[0].needs_now, mailbox_of(bodies[0])
    io = client._transport.io()
    outbox = client._outboxes.get(io) or client._outboxes.setdefault(io, Outbox(client._transport))
    if any(options.get(mode) is not None for mode in ("singleton", "replacing", "debounce")):
        # Without a token, the server could not tell a retry from a new submit with the same key.
        for body in bodies:
            body["policy"] = body["policy"] | {"submit_token": uuid4().hex}
    creates = [
        Create(body, len(request.payload.data), needs_now=needs_now, mailbox=mailbox)
        for request, body in zip(requests, bodies, strict=True)
    ]

    executions: list[AsyncExecution[Out]] = []
    for request, answer in zip(requests, await outbox.send(creates), strict=True):
        # Without a key from the caller, a duplicate can only be the SDK's own retry, so it counts as new.
        found, is_duplicate = answer.get("Created") or answer["Duplicate"], is_keyed and "Duplicate" in answer
        executions.append(execution := AsyncExecution(client, found["id"], task.output, is_duplicate=is_duplicate))
        execution.differs = found.get("differs", []) if is_duplicate else []
        if "idempotency_key" in request.options:
            warn_of_difference("submit", task.kind, execution)

    if _django.kit:
        _django.kit._run_eagerly()
    return executions
