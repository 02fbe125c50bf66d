"""Checks what Django's documentation states for a task backend, in the order of its reference, and bad input."""

import pickle
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import datetime, timedelta
from functools import partial

import django
import pytest
from asgiref.sync import async_to_sync
from django.core import checks
from django.core.exceptions import ImproperlyConfigured
from django.db import connection, transaction
from django.utils import timezone
from library.framework import InvalidTask, default_task_backend, exceptions, signals, task, task_backends
from library.models import Book, titles
from library.tasks import add, ahang, aread, echo, flaky, read

from leasehold import ExecutionFailed, Schedule
from leasehold.codec import Codec, CodecError, Encryption
from leasehold.django import _workers
from leasehold.django.backend import LeaseholdBackend

pytestmark = [pytest.mark.django_db(databases="__all__"), pytest.mark.usefixtures("leasehold")]

HOUR = timedelta(hours=1)


@pytest.fixture
def ran(leasehold):
    def run(result, skip=0):
        leasehold.advance(skip)
        result.refresh()
        return result

    return run


@pytest.fixture
def configure(settings):
    def replace(**params):
        settings.TASKS = {"default": {"BACKEND": settings.BACKEND, **params}}
        return task_backends["default"]

    return replace


@pytest.fixture
def heard():
    names = {getattr(signals, f"task_{name}"): name for name in ("enqueued", "started", "finished")}
    events = []

    def receive(signal, sender, task_result):
        events.append((names[signal], task_result.status, sys.exc_info()[0]))

    for signal in names:
        signal.connect(receive, sender=LeaseholdBackend)
    yield events
    for signal in names:
        signal.disconnect(receive, sender=LeaseholdBackend)


def plain():
    pass


nameless = [lambda: None]


def test_it_has_all_features_and_its_options():
    for feature in "defer", "async_task", "get_result", "priority":
        assert getattr(default_task_backend, f"supports_{feature}")
    assert task_backends["limited"].options == {"timeout": 1}


def test_invalid_tasks_are_refused():
    def inner():
        pass

    mistakes = {
        "module level": partial(task, inner),
        "workers cannot import": partial(task, nameless[0]),
        "context": partial(task, plain, takes_context=True),
        "between -100 and 100": partial(echo.using, priority=101),
        "whole number": partial(echo.using, priority=1.5, run_after=HOUR),
        "Queue 'post'": partial(echo.using, queue_name="post"),
        "aware": partial(echo.using, run_after=datetime.now()),
        "must be a datetime": partial(echo.using, run_after=60),
    }
    for message, mistake in mistakes.items():
        with pytest.raises(InvalidTask, match=message):
            mistake()


def test_enqueue_validates_again(configure):
    configure(QUEUES=["mail"])
    with pytest.raises(InvalidTask):
        echo.enqueue()


def test_a_higher_priority_runs_sooner(leasehold):
    def enqueue_all():  # The only slot is taken meanwhile, so the server decides the order.
        for priority in 0, -100, 100, -1:
            add.using(priority=priority).enqueue(str(priority))

    leasehold.stub(echo, enqueue_all)
    echo.enqueue()
    leasehold.advance()
    assert titles() == ["100", "0", "-1", "-100"]


def test_a_result_has_the_task_as_it_was_enqueued(leasehold, ran):
    changed = echo.using(priority=-7, queue_name="mail", run_after=timezone.now() - HOUR)
    found = echo.get_result(ran(changed.enqueue(1, a=2)).id)
    assert (found.task, found.args, found.kwargs, found.backend) == (changed, [1], {"a": 2}, "default")
    assert found.status == "SUCCESSFUL"
    execution = leasehold.client.execution(found.id).status()
    assert (execution["execution_kind"], execution["lane_id"]) == ("library.tasks.echo", "mail")


def test_empty_queues_allow_any_name(configure, ran):
    configure(QUEUES=[])
    assert ran(echo.using(queue_name="post").enqueue()).status == "SUCCESSFUL"
    with pytest.raises(InvalidTask, match="printable ASCII characters"):
        echo.using(queue_name="büro")


@pytest.mark.parametrize("form", ["aware", "naive", "duration"])
def test_a_task_waits_for_run_after(leasehold, ran, settings, form):
    settings.USE_TZ = form != "naive"
    leasehold.advance(5 * HOUR)
    result = echo.using(run_after=HOUR if form == "duration" else timezone.now() + HOUR).enqueue()
    assert ran(result, HOUR * 0.8).status == "READY"
    assert ran(result, HOUR * 0.4).status == "SUCCESSFUL"
    assert result.finished_at > timezone.now()


def test_arguments_and_results_pass_through_json(ran):
    result = echo.enqueue((1, 2.0), {3: None}, b"x", 2**70, ctx="größe", steps=True)
    assert ran(result).return_value == [[[1, 2.0], {"3": None}, "x", 2**70], {"ctx": "größe", "steps": True}]


def test_bad_arguments_raise_before_the_commit():
    with transaction.atomic():
        with pytest.raises(TypeError, match=r"^argument 2 of library.tasks.echo is not JSON .*datetime.*isoformat"):
            echo.enqueue(1, timezone.now())
        with pytest.raises(TypeError, match=r"^the argument 'book' of .*Book.*a model's pk"):
            echo.enqueue(book=[Book()])
        for value in float("nan"), b"\xff", "\ud800":
            with pytest.raises(ValueError, match="not JSON serializable"):
                echo.enqueue(value)
        with pytest.raises(ValueError, match=r"is too large .*pass an id"):
            echo.enqueue("x" * (1 << 20))


def test_coroutines_and_the_async_variants(leasehold):
    result = async_to_sync(aread.aenqueue)(Book.objects.create(title="Emma").pk)
    leasehold.advance()
    async_to_sync(result.arefresh)()
    assert result.return_value == "Emma"
    for source in aread, default_task_backend:
        assert async_to_sync(source.aget_result)(result.id) == result


def test_any_thread_gets_a_result_but_no_other_task(ran):
    result = ran(echo.enqueue())
    with ThreadPoolExecutor() as pool:
        assert pool.submit(echo.get_result, result.id).result() == result
    with pytest.raises(exceptions.TaskResultMismatch):
        add.get_result(result.id)


def test_an_erased_task_has_no_result(leasehold, ran):
    result = ran(echo.enqueue())
    leasehold.client.call("erase_executions", execution_ids=[result.id])
    with pytest.raises(exceptions.TaskResultDoesNotExist, match="was erased"):
        result.refresh()


def test_an_unknown_id_has_no_result():
    uuid = "01900000-0000-7000-8000-000000000000"
    for id in "", "..", "a/b", 7, None, f"fp0-{uuid}", f"fp9999-{uuid}", f"fp99999-{uuid}":
        for alias in "default", "inbox":
            with pytest.raises(exceptions.TaskResultDoesNotExist):
                task_backends[alias].get_result(id)


def test_a_result_is_a_snapshot_of_each_state(leasehold):
    seen = []
    leasehold.stub(echo, lambda: seen.append(echo.get_result(result.id)))
    result = echo.enqueue()
    assert len(result.id) < 64
    assert result.id != add.enqueue("Emma").id
    result.refresh()
    leasehold.advance()
    for snapshot, status in (result, "READY"), (seen[0], "RUNNING"):
        assert (snapshot.status, snapshot.is_finished, snapshot.finished_at) == (status, False, None)
        assert (snapshot.attempts, bool(snapshot.enqueued_at)) == (0, True)
        assert bool(snapshot.started_at) == (status == "RUNNING")
        with pytest.raises(ValueError, match="not finished"):
            _ = snapshot.return_value
    result.refresh()
    assert (result.status, result.return_value, result.attempts, result.errors) == ("SUCCESSFUL", None, 1, [])
    assert result.enqueued_at <= result.started_at == result.last_attempted_at <= result.finished_at


def test_an_error_has_its_class_and_traceback(ran):
    result = ran(read.using(backend="patient").enqueue(0))
    (error,) = result.errors
    assert (result.status, result.is_finished, error.exception_class) == ("FAILED", True, Book.DoesNotExist)
    assert error.traceback.startswith("Traceback (most recent call last):\n  File")
    assert "Book.objects.get(pk=pk)" in error.traceback
    assert error.traceback.endswith("DoesNotExist: Book matching query does not exist.\n")
    with pytest.raises(ValueError, match="failed"):
        _ = result.return_value
    if django.VERSION >= (6, 1):
        assert pickle.loads(pickle.dumps(result)) == result


def test_retries_show_in_the_result_and_the_context(ran):
    result = ran(flaky.using(backend="patient").enqueue(2))
    assert (result.status, result.attempts, result.backend) == ("READY", 1, "patient")
    assert ran(result, 3 * HOUR).return_value == [3, result.id, "RUNNING", 2, result.worker_ids]
    assert [error.exception_class for error in result.errors] == [ConnectionError] * 2
    assert result.last_attempted_at >= result.started_at + 2 * HOUR
    assert ran(flaky.enqueue(0)).return_value[0] == 1


@pytest.mark.parametrize("value", [{1}, "x" * (1 << 20)], ids=["set", "large"])
def test_a_result_that_cannot_be_stored_is_not_retried(leasehold, configure, ran, value):
    configure(OPTIONS={"retries": 3})
    leasehold.stub(echo, lambda: value)
    result = ran(echo.enqueue())
    assert result.status == "FAILED"
    assert result.errors[0].exception_class is TypeError


def test_a_task_that_cannot_start_has_failed(leasehold, configure, ran):
    configure(OPTIONS={"deadline": HOUR})
    cancelled, expired = (ran(echo.using(run_after=2 * HOUR).enqueue()) for _ in range(2))
    leasehold.client.execution(cancelled.id).cancel("not needed")
    for result, kind in (cancelled, ExecutionFailed), (expired, TimeoutError):
        assert ran(result, 3 * HOUR).status == "FAILED"
        assert [error.exception_class for error in result.errors] == [kind]
    assert "not needed" in cancelled.errors[0].traceback


def test_a_time_limit_ends_a_coroutine(leasehold, ran):
    result = ahang.enqueue()
    assert leasehold.client.execution(echo.enqueue().id).wait() == "completed"  # It needs the only slot.
    assert [error.exception_class for error in ran(result).errors] == [TimeoutError]


def test_signals_follow_the_commit_and_each_try(leasehold, heard):
    with transaction.atomic():
        flaky.using(backend="patient").enqueue(1)
        assert not heard
    leasehold.advance(2 * HOUR)
    flaky.enqueue(1)
    leasehold.advance()
    enqueued, started = ("enqueued", "READY", None), ("started", "RUNNING", None)
    retried = [enqueued, started, ("finished", "READY", ConnectionError), started, ("finished", "SUCCESSFUL", None)]
    assert heard == [*retried, enqueued, started, ("finished", "FAILED", ConnectionError)]


def test_on_commit_works_as_documented(leasehold, django_capture_on_commit_callbacks):
    with django_capture_on_commit_callbacks(execute=True), transaction.atomic():
        transaction.on_commit(partial(add.enqueue, "Emma"))
        add.enqueue("Persuasion")
    leasehold.advance()
    assert titles() == ["Persuasion", "Emma"]


@pytest.mark.parametrize("failing", ["default", "other"])
def test_a_task_waits_for_each_database(failing):
    inner = "other" if failing == "default" else "default"
    with suppress(KeyError), transaction.atomic(failing):
        with transaction.atomic(inner):
            result = echo.enqueue()
        raise KeyError
    with pytest.raises(exceptions.TaskResultDoesNotExist):
        result.refresh()


@pytest.mark.django_db(transaction=True)
def test_a_manual_transaction_is_refused():
    transaction.set_autocommit(False)
    try:
        with pytest.raises(transaction.TransactionManagementError, match="autocommit is off"), transaction.atomic():
            echo.enqueue()
    finally:
        transaction.rollback()
        transaction.set_autocommit(True)


def test_an_unregistered_function_is_neither_imported_nor_called(leasehold, caplog):
    run = leasehold.client.submit("colorsys.rgb_to_hsv", {"args": [0, 0, 0]})
    sys.modules.pop("colorsys", None)
    with pytest.raises(ExecutionFailed, match=r"colorsys\.rgb_to_hsv") as raised:
        run.result()
    assert raised.value.category == "runtime_no_handler"
    with pytest.raises(exceptions.TaskResultDoesNotExist, match="not a registered task; declare it with @task"):
        default_task_backend.get_result(run.id)
    assert "colorsys" not in sys.modules
    assert "import it in the tasks.py of an installed app" in caplog.text


def test_other_programs_and_schedules_start_tasks(leasehold):
    assert leasehold.client.submit(echo.module_path).result() == [[], {}]
    leasehold.client.put_schedule(Schedule("hourly", add.module_path, {"args": ["Emma"]}, every=HOUR))
    wrong = leasehold.client.submit(add.module_path, {"title": "Persuasion"})
    leasehold.advance(HOUR)
    assert titles() == ["Emma"]
    assert "invalid payload" in add.get_result(wrong.id).errors[0].traceback


def test_a_namespace_and_a_codec_apply(leasehold, configure, ran):
    configure(OPTIONS={"namespace": "staging", "codec": Codec(Encryption({"k": "1" * 64}, current="k"))})
    result = ran(echo.enqueue("secret"))
    assert result.return_value == [["secret"], {}]
    with pytest.raises(CodecError):
        leasehold.client.call("read_execution_context", execution_id=result.id)
    with pytest.raises(exceptions.TaskResultDoesNotExist):
        configure(OPTIONS={"namespace": "prod"}).get_result(result.id)


def test_a_worker_connects_as_its_backends_do(leasehold, configure, settings):
    load = partial(_workers.load, "", queues=None, slots=None)
    configure(OPTIONS={"url": leasehold.url, "token": "secret"})
    assert load()._transport.servers().headers["Authorization"] == "Bearer secret"
    settings.TASKS = settings.TASKS | {"second": {"BACKEND": settings.BACKEND}}
    with pytest.raises(SystemExit, match="differ in url"):
        load()
    settings.TASKS = {}
    with pytest.raises(SystemExit, match=r"add the backend \S+ to TASKS"):
        load()


@pytest.mark.parametrize(
    ("vendor", "pool", "slots"),
    [
        ("sqlite", None, 1),
        ("postgresql", None, 32),
        ("postgresql", True, 4),
        ("postgresql", {"min_size": 6}, 6),
        ("postgresql", {"min_size": 2, "max_size": 9}, 9),
        ("postgresql", {"max_size": 99}, 32),
    ],
)
def test_the_default_slots_fit_the_database(monkeypatch, vendor, pool, slots):
    with monkeypatch.context() as patch:
        patch.setattr(connection, "vendor", vendor)
        patch.setitem(connection.settings_dict, "OPTIONS", {"pool": pool})
        assert _workers.load("", queues=None, slots=None)._slots == slots
        assert _workers.load("", queues=None, slots=50)._slots == 50


def test_a_waiting_result_equals_the_one_that_enqueue_returned(leasehold):
    result = echo.using(run_after=HOUR).enqueue()
    leasehold.advance()
    assert echo.get_result(result.id) == result


def test_the_command_refuses_an_unknown_queue():
    with pytest.raises(SystemExit, match=r"unknown queue 'post'; choose from default,mail$"):
        _workers.load("", queues=["post"], slots=None)


def test_wrong_settings_name_their_remedy(configure, settings):
    settings.INSTALLED_APPS = ["library"]
    assert [(one.id, one.level) for one in default_task_backend.check()] == [("leasehold.W001", checks.WARNING)]
    mistakes = {
        "did you mean 'retries'": {"RETRIES": 3},
        "must be a non-negative integer": {"retries": -1},
        "is not in DATABASES": {"within": True},
        "is not a valid server URL": {"url": "nowhere"},
    }
    for message, options in mistakes.items():
        with pytest.raises(ImproperlyConfigured, match=rf"TASKS\['default'\]: .*{message}"):
            configure(OPTIONS=options)
