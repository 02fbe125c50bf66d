"""Gives the same names to Django's task framework and to its backport."""

import django

if django.VERSION >= (6,):
    from django.tasks import default_task_backend, exceptions, signals, task, task_backends
    from django.tasks.exceptions import InvalidTask
else:
    from django_tasks import default_task_backend, exceptions, signals, task, task_backends
    from django_tasks.exceptions import InvalidTaskError as InvalidTask

__all__ = ["InvalidTask", "default_task_backend", "exceptions", "signals", "task", "task_backends"]
