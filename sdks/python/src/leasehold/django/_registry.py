"""Keeps a registry of the project's Django tasks, by the path of their function, which is the execution's kind.

A kind that comes from the server is only looked up here. It is never imported, because anyone who can submit could then
run any function.
"""

from __future__ import annotations

from importlib import import_module
from types import ModuleType
from typing import Any

from django.apps import apps
from django.conf import settings
from django.utils.module_loading import module_has_submodule

from ._framework import base

tasks: dict[str, Any] = {}
"""Each task as it was declared, by its function's path."""


def register(task: Any) -> None:
    """Keeps the first task of a function, because later ones are copies from `using`."""
    known = tasks.get(task.module_path)
    if known is None or known.func is not task.func:
        tasks[task.module_path] = task


def discover() -> None:
    """Imports each app's `tasks` and the URLconf, and with it the tasks that views import."""
    for app in apps.get_app_configs():
        if module_has_submodule(app.module, "tasks"):
            _register_all(import_module(f"{app.name}.tasks"))
    if isinstance(urls := getattr(settings, "ROOT_URLCONF", None), str):
        import_module(urls)


def _register_all(module: ModuleType) -> None:
    """Adds the tasks of other backends too, which `using` may send here."""
    for value in list(vars(module).values()):
        if issubclass(type(value), base.Task):  # `isinstance` would evaluate lazy objects.
            register(value)
