"""Builds the project's worker, for `leasehold_worker` and for the test kit.

The task framework is imported only if `TASKS` names our backend, because Django 5 may lack it.
"""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import TYPE_CHECKING

import django
from django.apps import apps
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import DEFAULT_DB_ALIAS, connections
from django.utils.module_loading import autodiscover_modules, import_string

from .. import _cli
from .._values import present
from ..worker import Worker
from . import fresh_connections

if TYPE_CHECKING:
    from .backend import LeaseholdBackend

BACKEND = "leasehold.django.backend.LeaseholdBackend"

POOL_SIZE = 4
"""The default size of a psycopg connection pool."""


def backends() -> dict[str, LeaseholdBackend]:
    """Returns our backends and their subclasses, by alias."""
    found = {}
    for alias, params in getattr(settings, "TASKS", {}).items():
        if isinstance(params, dict) and "BACKEND" in params:  # Before Django 6, the setting may mean anything.
            kind = import_string(params["BACKEND"])
            if any(f"{base.__module__}.{base.__name__}" == BACKEND for base in kind.__mro__):
                found[alias] = kind(alias=alias, params=params)
    return found


def named_worker() -> Worker | None:
    """Returns the worker of the setting `LEASEHOLD_WORKER`, with the handlers that each app's `tasks` adds."""
    if not (path := getattr(settings, "LEASEHOLD_WORKER", None)):
        return None
    remedy = 'set it to the import path of a Worker, such as "shop.work.worker"'
    try:
        worker = import_string(str(path).replace(":", "."))
    except ImportError as error:
        raise ImproperlyConfigured(f"LEASEHOLD_WORKER: {error}; {remedy}") from error
    if not isinstance(worker, Worker):
        raise ImproperlyConfigured(f"LEASEHOLD_WORKER: {path} is a {type(worker).__name__}; {remedy}")
    autodiscover_modules("tasks")
    return worker


def add_tasks(worker: Worker) -> None:
    """Gives a worker the Django tasks that it lacks. It gets the queues and the codec, unless it has its own."""
    if not (found := backends()):
        return
    from . import _handlers, _registry

    _registry.discover()
    for path, task in list(_registry.tasks.items()):
        if path not in worker._handlers:
            worker._add(_handlers.handler_of(task, found, task.func))
    for backend in found.values():
        if not worker._codec._is_set:
            worker._codec = backend.options.get("codec") or worker._codec
    if worker._lanes is None:
        queues = [queue for backend in found.values() for queue in backend.queues]
        worker._lanes = sorted({*queues, *(worker._lanes_of(actors=False) or ())})


def _connect(worker: Worker) -> None:
    """Gives a worker that has no URL of its own the connection settings of the backends in `TASKS`."""
    url, token, ca_file = worker._transport._given
    given = [backend._connection for backend in backends().values()]
    if url or not any(given):
        return
    if any(connection != given[0] for connection in given):
        raise SystemExit(
            "leasehold: the backends in TASKS differ in url, token, ca_file, proxy or codec; "
            "make these equal, or name a worker with its own url as MODULE:WORKER"
        )
    transport = Worker(**given[0] | present(token=token, ca_file=ca_file))._transport
    if transport._given != worker._transport._given or transport._proxy:
        worker._transport = transport


def _default_worker() -> Worker:
    """Returns a worker that runs no more tasks at once than the databases can serve."""
    if connections[DEFAULT_DB_ALIAS].vendor == "sqlite":  # Concurrent transactions fail with "database is locked".
        return Worker("django", slots=1)

    worker = Worker("django")
    for database in connections.settings.values():
        if pool := database["OPTIONS"].get("pool"):
            options = pool if isinstance(pool, dict) else {}
            size = options.get("max_size") or options.get("min_size") or options.get("max")  # Oracle's is `max`.
            worker._slots = min(worker._slots, size or POOL_SIZE)
    return worker


def load(target: str, *, queues: Sequence[str] | None, slots: int | None) -> Worker:
    """Returns the worker of `leasehold_worker`. An empty target stands for the project's."""
    if not apps.ready:  # A spawned process starts without Django.
        django.setup()
    worker = _cli.load(target) if target else named_worker() or _default_worker()
    _connect(worker)
    add_tasks(worker)
    if not (target or worker._handlers):
        remedy = (
            "declare a @task in an installed app's tasks.py" if backends() else f"add the backend {BACKEND} to TASKS"
        )
        raise SystemExit(f"leasehold: the project has no task to run; {remedy}")
    _log_to_stderr()
    if queues:
        _check_queues(queues, worker)
        worker._lanes = list(queues)
    worker._slots = slots or worker._slots
    if fresh_connections not in worker._middleware:
        worker._middleware.insert(0, fresh_connections)
    return worker


def _log_to_stderr() -> None:
    is_configured = bool(logging.root.handlers)
    _cli.log_to_stderr()
    if settings.DEBUG and not is_configured:  # Django then prints its own records, which would appear twice.
        logging.root.handlers[0].addFilter(lambda record: record.name.partition(".")[0] != "django")


def _check_queues(queues: Sequence[str], worker: Worker) -> None:
    """Refuses a queue that nothing can fill. An empty `QUEUES` allows any name."""
    listed = [backend.queues for backend in backends().values()]
    known = set(worker.lanes).union(*listed)
    if listed and all(listed) and (unknown := [queue for queue in queues if queue not in known]):
        raise SystemExit(f"leasehold: unknown queue {unknown[0]!r}; choose from {','.join(sorted(known))}")
