import asyncio
import multiprocessing
import os
import re
import subprocess
from concurrent.futures import ProcessPoolExecutor

import django

from .framework import task
from .models import Book


@task
def echo(*args, **kwargs):
    return [args, kwargs]


@task
def add(title):
    Book.objects.create(title=title)


@task
def read(pk):
    return Book.objects.get(pk=pk).title


@task
async def aread(pk):
    return (await Book.objects.aget(pk=pk)).title


@task(takes_context=True)
def flaky(context, failures):
    if context.attempt <= failures:
        raise ConnectionError(f"try {context.attempt}")
    result = context.task_result
    return [context.attempt, result.id, result.status, len(result.errors), result.worker_ids]


def square(number):
    return number * number


@task
def squares():
    method = multiprocessing.get_start_method()
    assert method == multiprocessing.get_all_start_methods()[0]
    with ProcessPoolExecutor(1, initializer=None if method == "fork" else django.setup) as pool:
        return list(pool.map(square, [2, 3]))


@task
def convert():
    subprocess.run(["sh", "-c", f"echo converts in {os.getpgid(0)}; exec sleep 600"], check=True)


@task(backend="limited")
def hang():
    re.match(r"(\w+\s?)+$", "word" * 20 + "!")


@task(backend="limited")
async def ahang():
    await asyncio.Event().wait()
