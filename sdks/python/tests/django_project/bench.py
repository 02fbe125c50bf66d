"""Measures what the kit and one task add to a test: `pytest -s bench.py`."""

import statistics
import time

import pytest
from library.models import Book
from library.tasks import read

from leasehold.django.testing import Engine


def without_kit(pk):
    assert read.call(pk) == "Emma"


def idle_kit(pk):
    with Engine():
        without_kit(pk)


def one_task(pk):
    with Engine(eager=True):
        assert read.enqueue(pk).return_value == "Emma"


@pytest.mark.django_db
@pytest.mark.parametrize("body", [without_kit, idle_kit, one_task])
def test_time(body):
    pk, times = Book.objects.create(title="Emma").pk, []
    for _ in range(41):
        began = time.perf_counter()
        body(pk)
        times.append((time.perf_counter() - began) * 1000)
    print(f"\n{body.__name__}: first {times[0]:.0f} ms, median {statistics.median(times):.0f}, least {min(times):.0f}")
