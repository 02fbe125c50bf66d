"""Runs Django projects as their users do: `django_project`, and the example that the manual quotes.

The file runs on Django 5 with the backport of its task framework, and again on Django 6.
"""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path
from urllib.parse import urlsplit
from uuid import uuid4

import django
import psycopg
import pytest
from conftest import PATIENCE, Program, serve
from operations import ROOT
from test_docs import snippets

PROJECT, EXAMPLE = Path(__file__).parent / "django_project", ROOT / "examples/django"
PYTEST = "-m", "pytest", "-q", "-p", "no:cacheprovider"


@pytest.fixture
def database(monkeypatch):
    """The address of a new database, which the variables of libpq name too. No test database may remain beside it."""
    server, name = os.environ["LEASEHOLD_TEST_POSTGRES"], f"django_{uuid4().hex}"
    url = urlsplit(server)._replace(scheme="postgresql", path=f"/{name}")
    with psycopg.connect(server, autocommit=True) as admin:
        admin.execute(f"CREATE DATABASE {name}")
        place = {"DATABASE": name, "HOST": url.hostname, "PORT": url.port, "USER": url.username}
        for key, value in (place | {"PASSWORD": url.password}).items():
            monkeypatch.setenv(f"PG{key}", str(value or ""))
        yield url.geturl()
        admin.execute(f"DROP DATABASE {name} WITH (FORCE)")
        assert not admin.execute("SELECT 1 FROM pg_database WHERE datname LIKE %s", [f"test_{name}%"]).fetchall()


def run(*arguments, cwd=PROJECT):
    ran = subprocess.run([sys.executable, *arguments], cwd=cwd, capture_output=True, text=True, timeout=5 * PATIENCE)
    assert ran.returncode == 0, ran.stdout + ran.stderr
    return ran.stdout + ran.stderr


def manage(*words):
    return "-m", "django", *words, "--settings=library.settings"


def play(scenario, *options):
    with Program([sys.executable, *manage("leasehold_worker", *options)], cwd=PROJECT) as worker:
        worker.line("polls")
        run(*manage("shell", "-c", f"import scenario; scenario.{scenario}()"))
        worker.process.terminate()
        assert worker.end() == 0


def test_the_backend_and_the_kit_on_postgres(database):
    run(*PYTEST)


@pytest.mark.interop
def test_the_kit_and_the_outbox_on_sqlite(monkeypatch):
    monkeypatch.delenv("PGDATABASE", raising=False)
    run(*PYTEST, "test_kit.py", "test_outbox.py")


def test_the_command_finds_the_tasks_and_runs_only_committed_ones(database, tmp_path, monkeypatch):
    with serve(tmp_path, store__kind="postgres", store__postgres__url=database) as url:
        monkeypatch.setenv("LEASEHOLD_URL", url)
        play("transactions")


def test_a_task_that_hangs_beyond_its_limit_stops_no_other(leasehold):
    play("time_limit", "library.work:worker", "--processes=1", "--slots=1", "--queues=default")


def test_a_task_whose_subprocess_gets_the_signal_returns_to_the_queue(leasehold):
    task = leasehold.client.submit("library.tasks.convert")
    with Program([sys.executable, *manage("leasehold_worker")], cwd=PROJECT) as worker:
        group = int(worker.line("converts in").split()[-1])
        # Like systemd, signal both the supervisor and the separate group of its worker process.
        worker.process.terminate()
        os.killpg(group, signal.SIGTERM)
        assert worker.end() == 0
    assert task.status()["public_state"] == "resumable"


POOLED = """
import os, threading, django
from django.conf import settings
from django.core.management import call_command
from django.db import connection
from library import settings as project

options = {"pool": {"min_size": 1, "max_size": 1, "timeout": 30}}
database = {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"], "OPTIONS": options}
settings.configure(INSTALLED_APPS=project.INSTALLED_APPS, TASKS=project.TASKS, DATABASES={"default": database})
django.setup()
from library.framework import exceptions
from library.tasks import echo

call_command("migrate", "leasehold", verbosity=0)
connection.close()

def use_tasks():
    id = echo.enqueue().id
    print("enqueue returned it:", connection.connection is None)
    echo.using(backend="inbox").enqueue()
    print("an enqueue within the store returned it:", connection.connection is None)
    try:
        echo.get_result(id[:-12] + "0" * 12)
    except exceptions.TaskResultDoesNotExist:
        print("get_result returned it:", connection.connection is None)

    connection.ensure_connection()
    echo.enqueue()
    print("an open one stayed:", connection.connection is not None)

threading.Thread(target=use_tasks).start()
"""


def test_a_thread_returns_the_pooled_connections_that_the_backend_has_opened(database, tmp_path, monkeypatch):
    with serve(tmp_path, store__kind="postgres", store__postgres__url=database) as url:
        monkeypatch.setenv("LEASEHOLD_URL", url)
        assert run("-c", POOLED).count(": True") == 4


def test_the_example_passes_under_both_runners(database, tmp_path):
    copy = shutil.copytree(EXAMPLE, tmp_path / "example")
    if django.VERSION < (6,):
        tasks = copy / "shop/tasks.py"
        tasks.write_text(tasks.read_text().replace("django.tasks", "django_tasks"))
    assert "Ran 3 tests" in run("manage.py", "test", "--parallel=2", cwd=copy)
    assert "6 passed" in run(*PYTEST, cwd=copy)


@pytest.mark.parametrize("page", ["docs/django.md"])
def test_the_manual_quotes_the_example(page):
    assert snippets(page)
    for snippet in snippets(page):
        file, _, code = snippet.removeprefix("# ").partition("\n")
        for paragraph in code.split("\n\n"):
            assert paragraph.strip() in (EXAMPLE / file).read_text()
