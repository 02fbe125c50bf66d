"""Imports Django's task framework from `django.tasks` (Django 6) or from its backport, `django_tasks`.

The backport is used if the project lists it in `INSTALLED_APPS`, or if Django has no framework of its own. A few names
differ between the two, so the other modules import the framework only from here.
"""

from importlib import import_module
from importlib.util import find_spec
from typing import Any

from django.conf import settings

_is_listed = any(app.partition(".")[0] == "django_tasks" for app in settings.INSTALLED_APPS)
_is_backport = _is_listed or not find_spec("django.tasks")
_package = "django_tasks" if _is_backport else "django.tasks"

if not find_spec(_package):
    raise ImportError(
        "this Django version does not include django.tasks; upgrade to Django 6, or install django-tasks 0.12 or later"
    )

base: Any = import_module(f"{_package}.base")
signals: Any = import_module(f"{_package}.signals")
task_backends: Any = import_module(_package).task_backends
BaseTaskBackend: Any = import_module(f"{_package}.backends.base").BaseTaskBackend

_exceptions = import_module(f"{_package}.exceptions")
InvalidTask: type[Exception] = getattr(_exceptions, "InvalidTask", None) or _exceptions.InvalidTaskError
TaskResultDoesNotExist: type[Exception] = _exceptions.TaskResultDoesNotExist
