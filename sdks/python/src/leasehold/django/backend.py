"""The backend for `django.tasks`, which runs each Django task as a Leasehold execution.

The execution's kind is the path of the task's function, its lane is the task's queue, and its id is the id of the
`TaskResult`. `enqueue` normally stores the task in the outbox, a table in the application's database, and sends it
after the commit. `leasehold.django` describes the details.
"""

from __future__ import annotations

import base64
import copy
import re
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime, timedelta
from difflib import get_close_matches
from functools import lru_cache, partial
from typing import Any

from django.apps import apps
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.db import connections
from django.db.transaction import TransactionManagementError
from django.utils import timezone

from .. import _django, _inbox, _tracing
from .._ending import ERASED_TAG
from .._values import Json, When, decode, present
from ..client import Client
from ..errors import Refused
from ..task import Request, SubmitOptions
from . import _commit, _delivery, _handled, _registry, _table
from ._enqueue import Enqueue
from ._framework import BaseTaskBackend, InvalidTask, TaskResultDoesNotExist, signals
from ._pool import returning_connections
from ._results import (
    PRIORITY_OFFSET,
    Call,
    add_state,
    as_json,
    enqueued_ms,
    moment,
    new_result,
    outbox_result,
    stored_result,
    update,
)
from ._sender import Sender, sender_of

__all__ = ["LeaseholdBackend"]

_OF_CONNECTION = ("url", "token", "ca_file", "proxy", "codec")
"""The `OPTIONS` that configure the client. Those in `_OF_SUBMIT` are passed with each submit."""
_OF_FAILURES = ("retries", "backoff", "retry_on", "timeout", "deadline", "start_within", "after_failure")
_OF_SUBMIT = (*_OF_FAILURES, "retention", "quota", "budgets", "requires", "tags", "group", "namespace", "schema")
_OPTIONS = (*_OF_CONNECTION, *_OF_SUBMIT, "within")

_ID = re.compile(r"fp\d{1,5}-[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.ASCII)
"""The form of an execution's id: its partition and a UUID."""

# Django makes a backend for each thread and each asynchronous request. They share their connections.
_shared_client = lru_cache(maxsize=32)(Client)


class LeaseholdBackend(BaseTaskBackend):  # type: ignore[misc]
    """Stores Django's tasks in Leasehold. `manage.py leasehold_worker` runs them.

    It has all features: `supports_defer`, `supports_async_task`, `supports_get_result` and `supports_priority`.
    """

    supports_defer = True
    supports_async_task = True
    supports_get_result = True
    supports_priority = True

    def __init__(self, alias: str, params: Json) -> None:
        super().__init__(alias, params)
        self._connection = {name: self.options[name] for name in _OF_CONNECTION if name in self.options}
        self._submit = {name: self.options[name] for name in _OF_SUBMIT if name in self.options}
        try:
            self._check_options()
        except (TypeError, ValueError) as error:
            raise ImproperlyConfigured(f"TASKS[{alias!r}]: {error}") from None

    def _check_options(self) -> None:
        for name in self.options.keys() - _OPTIONS:
            near = get_close_matches(name.lower(), _OPTIONS, 1)
            remedy = f"did you mean {near[0]!r}?" if near else f"the options are {', '.join(_OPTIONS)}"
            raise ValueError(f"unknown option {name!r}; {remedy}")
        if (within := self.options.get("within")) is not None and within not in connections:
            raise ValueError(f'within: {within!r} is not in DATABASES; use a database alias, such as "default"')
        # Build a dummy submit and the client, so that invalid options fail at startup.
        request = Request.of("task", None, self._submit, SubmitOptions)
        _inbox.check(request, request.body())
        _shared_client(**self._connection)

    def _client(self) -> Client:
        if kit := _django.kit:  # No test may reach the server that the settings name.
            return _shared_client(kit.url, token="", codec=self.options.get("codec"))
        return _shared_client(**self._connection)

    def _sender(self) -> Sender:
        return sender_of(self._client())

    def check(self, **kwargs: Any) -> Iterator[Any]:
        """Yields the findings of `manage.py check`."""
        if not apps.is_installed("leasehold.django"):
            hint = 'Add "leasehold.django" to INSTALLED_APPS.'
            text = (
                "The leasehold_worker command and the outbox table are unavailable, because the app is not installed."
            )
            yield checks.Warning(text, hint=hint, id="leasehold.W001")

    def validate_task(self, task: Any) -> None:
        """Raises `InvalidTask`, or else registers the function. Django calls it for each task that is declared."""
        if isinstance(task.run_after, timedelta):  # Django documents a duration, but its own check fails on one.
            # Django validates every new `Task`, so creating this copy runs the remaining checks.
            replace(task, run_after=None)
            return
        if not isinstance(task.run_after, datetime | None):
            raise InvalidTask(f"run_after must be a datetime or a timedelta, got {task.run_after!r}")
        super().validate_task(task)
        if task.func.__module__ == "__main__" or task.name == "<lambda>":
            raise InvalidTask(f"workers cannot import {task.module_path}; define it with def in an app's tasks.py")
        if not re.fullmatch(_inbox.LANE, task.queue_name):
            raise InvalidTask(f"{task.queue_name!r} is not a valid queue name; use 1 to 64 printable ASCII characters")
        _registry.register(task)

    def enqueue(self, task: Any, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Any:
        """Stores the task. Inside `atomic` it does so with the commit, but raises for bad input at once."""
        self.validate_task(task)
        path = task.module_path
        call = Call(
            args=[as_json(value, f"argument {place} of {path}") for place, value in enumerate(args, 1)],
            kwargs={name: as_json(value, f"the argument {name!r} of {path}") for name, value in kwargs.items()},
            backend=self.alias,
            run_after=task.run_after,
        )
        own = present(lane=task.queue_name, priority=int(task.priority) + PRIORITY_OFFSET, delay=_delay(task))

        opened = _commit.open_connections()
        is_test = bool(_django.kit) or any(map(_commit.is_in_test, opened))
        # With `within`, the submit goes into the engine's inbox in the caller's transaction, and needs no outbox.
        if (within := self.options.get("within")) and not is_test:
            connection = connections[within]
            with returning_connections():
                id = self._client().submit(path, call, within=connection, **self._submit, **own).id
            result = new_result(task, id, call)
            _commit.after_commit(partial(self._announce, result), [connection], result)
            return result

        for connection in filter(_commit.is_manual, opened):
            raise TransactionManagementError(
                f"cannot enqueue {path} on commit, because autocommit is off for the database {connection.alias!r}; "
                'turn it on and use atomic, or set the backend option "within"'
            )
        body = self._body(Request.of(path, call, self._submit | own, SubmitOptions))
        result = new_result(task, f"fp0-{_inbox.uuid7()}" if is_test else _delivery.new_id(self._sender()), call)
        body["execution_id"] = result.id

        if is_test:
            _commit.after_commit(partial(self._send_in_test, result, body), opened, result)
        else:
            timer = _commit.send_timer(opened)
            enqueue = Enqueue(self.alias, self._sender(), body, opened, timer)
            with returning_connections():
                enqueue.stage()
            _commit.after_commit(partial(self._finish, result, enqueue), opened, result, enqueue.join, timer)
        return result

    def _body(self, request: Request) -> Json:
        """Returns the create request.

        Checks its size now, because the caller is gone by the time the server sees it.
        """
        body = request.body(time.time_ns() // 1_000_000)
        try:
            _inbox.check(request, body, self._client()._async._transport.codec._size(len(request.payload.data)))
        except ValueError as error:
            raise ValueError(f"{request.task.kind} is too large ({error}); pass an id instead of the data") from None
        if trace := _tracing.current():
            body.setdefault("policy", {})["trace_context"] = trace
        return body

    def _finish(self, result: Any, enqueue: Enqueue) -> None:
        with returning_connections():
            enqueue.finish()
        self._announce(result)

    def _send_in_test(self, result: Any, body: Json) -> None:
        """Sends a task without the outbox. The test kit, if it is active, holds the task until the test waits."""
        if kit := _django.kit:
            self._announce(result)
            kit._enqueue(result, body, self._sender().create)
        else:
            self._sender().create(body)
            self._announce(result)

    def _announce(self, result: Any) -> None:
        """Sets the result's `enqueued_at`, and sends Django's `task_enqueued` signal."""
        update(result, enqueued_at=moment(enqueued_ms(result.id)))
        signals.task_enqueued.send(type(self), task_result=result)

    def get_result(self, result_id: str) -> Any:
        """Reads a task's state. Raises `TaskResultDoesNotExist`, also after retention or an erasure."""
        if not _ID.fullmatch(str(result_id)):
            raise TaskResultDoesNotExist(result_id)
        for result in _unsent():
            if result and result.id == result_id:
                return copy.copy(result)

        # The server comes first, because any of the databases may be slow or locked.
        is_on_server = _django.kit or self._sender().confirms(result_id, _delivery.REQUEST_DEADLINE)
        row, failure = (None, None) if is_on_server else _find_in_outboxes(result_id)
        if row:
            body = _table.body_of(row, self._sender().codec)
            return outbox_result(self._declared(result_id, body), self.alias, row, body)

        # This read also finds a task that has just moved from an outbox to the server.
        try:
            return self._read(self._client(), result_id)
        except Refused as refusal:
            if refusal.code not in ("execution_not_found", "invalid_input"):
                raise
            raise failure or TaskResultDoesNotExist(result_id) from None

    def _declared(self, id: str, execution: Json) -> Any:
        """Returns the task of an execution or of a create request, if this backend may read it."""
        if (namespace := self.options.get("namespace")) and execution.get("namespace", "default") != namespace:
            raise TaskResultDoesNotExist(id)
        if (kind := execution["execution_kind"]) not in _registry.tasks:
            _registry.discover()
        if kind not in _registry.tasks:
            remedy = "declare it with @task in the tasks.py of an installed app"
            raise TaskResultDoesNotExist(f"{id} has the kind {kind!r}, which is not a registered task; {remedy}")
        return _registry.tasks[kind]

    def _read(self, client: Client, id: str) -> Any:
        if self.options.get("within"):
            client.call("wait_terminal", execution_id=id, timeout_ms=0)  # Makes the server read its inbox.
        info = client.execution(id).status()
        declared = self._declared(id, info)
        context = client.call("read_execution_context", execution_id=id)
        if info["public_state"] == "completed" and ERASED_TAG in context["tags"]:
            raise TaskResultDoesNotExist(f"the result of {id} was erased")

        payload = base64.b64decode(context["input_payload"])
        try:
            call = decode(payload, Call)
        # Another program submitted no payload or an invalid one. The result's errors show the latter.
        except ValueError:
            call = Call()
        result = stored_result(declared, self.alias, info, call)
        add_state(client, result, info)
        return result


def _delay(task: Any) -> When | None:
    when: When | None = task.run_after
    if isinstance(when, datetime) and timezone.is_naive(when):  # Django allows that without USE_TZ.
        return when.replace(tzinfo=timezone.get_default_timezone())
    return when


@returning_connections()
def _find_in_outboxes(id: str) -> tuple[Any, Exception | None]:
    """Returns the task's row, or else the error of an unreadable outbox, which matters only if the server lacks it."""
    failure = None
    for database in _table.databases():
        try:
            if not _handled.is_sent(database, id) and _table.exists(database) and (row := _table.find(database, id)):
                return row, None
        except Exception as error:
            failure = error
    return None, failure


def _unsent() -> Iterator[Any]:
    """Yields the results of the tasks that wait for this thread's commit, or for a test's `advance`."""
    for connection in _commit.open_connections():
        yield from (hook.result for hook in _commit.hooks(connection))
    if kit := _django.kit:
        with kit._lock:  # A task may start before its send has returned.
            held = list(kit._held)
        yield from (result for result, _ in held)
