"""Whole Django sites through restarts, outages and kills. `interop/django.sh` installs gunicorn and Wagtail."""

import json
import os
import socket
import sys
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import cycle

import pytest
import urllib3
from conftest import PATIENCE, Program
from django_project.proxy import Proxy
from test_django import PROJECT, database, run  # noqa: F401

from leasehold import Client
from leasehold.execution import ENDS
from leasehold.testing import find_binary

REQUESTS = 1000
OUTAGE = 60
KILLS = dict(zip(range(125, 925, 40), cycle(["kill-after-commit", "kill-after-send", "kill-before-commit"])))


class Server:
    """A server that keeps its address and its store through restarts."""

    def __init__(self, folder):
        self._folder = folder
        self.url = "http://127.0.0.1:0"
        self.start()

    def start(self):
        settings = {"LEASEHOLD_HTTP__LISTEN": self.url.removeprefix("http://"), "LEASEHOLD_PARTITIONS__FLOW": "16"}
        self.program = Program([find_binary(), "serve", "--json"], cwd=self._folder, env=os.environ | settings)
        self.url = json.loads(self.program.line('"url":'))["url"]

    def stop(self):
        self.program.process.terminate()
        self.program.process.wait(PATIENCE)

    def states(self):
        client = Client(self.url)
        page = client.call("search_executions")
        items = page["items"]
        while page["next"]:
            page = client.call("search_executions", cursor=page["next"])
            items += page["items"]
        return Counter(item["state"] for item in items)

    def ended(self):
        return sum(count for state, count in self.states().items() if state in ENDS)


@pytest.fixture
def server(tmp_path, monkeypatch):
    server = Server(tmp_path)
    monkeypatch.setenv("LEASEHOLD_URL", server.url)
    monkeypatch.setenv("PYTHONPATH", str(PROJECT), prepend=os.pathsep)
    monkeypatch.delenv("PGDATABASE", raising=False)
    yield server
    server.stop()


@contextmanager
def running(*arguments, **options):
    with Program([sys.executable, *arguments], **options) as program:
        try:
            yield program
        except BaseException:
            print("".join(program.seen[-60:]))
            raise
        finally:
            program.process.terminate()
            program.end()


def wait_until(holds):
    """Polls more slowly than `eventually`, because each poll lists all executions."""
    end = time.monotonic() + 3 * PATIENCE
    while not holds():
        assert time.monotonic() < end
        time.sleep(2)


def fault_of(number):
    return KILLS.get(number, "rollback" if number % 10 == 0 else "none")


class Shop:
    def __init__(self, port):
        self._url = f"http://127.0.0.1:{port}"

    def get(self, path):
        response = urllib3.request("GET", f"{self._url}/{path}", retries=False, timeout=PATIENCE)
        assert response.status == 200, path
        return response.json()

    def order(self, number):
        path = f"order/{number}/{fault_of(number)}"
        if number in KILLS:
            with pytest.raises(urllib3.exceptions.ProtocolError):
                self.get(path)
        else:
            self.get(path)

    def orders(self, start, end, *, during=lambda: None, over=0):
        """Orders from two clients, spread over some seconds, while `during` runs."""
        with ThreadPoolExecutor(1) as background, ThreadPoolExecutor(2) as clients:
            futures = [background.submit(during)]
            for number in range(start, end):
                futures.append(clients.submit(self.order, number))
                time.sleep(over / (end - start))
        for future in futures:
            future.result()


@contextmanager
def gunicorn(folder):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        options = ["--preload", "--workers=2", "--no-control-socket", f"--bind=fd://{listener.fileno()}"]
        application = "django.core.wsgi:get_wsgi_application()"
        with running("-m", "gunicorn", *options, application, cwd=folder, pass_fds=[listener.fileno()]):
            yield Shop(listener.getsockname()[1])


@pytest.mark.parametrize("vendor", ["sqlite", "postgres"])
def test_every_committed_task_is_created_exactly_once(vendor, server, request, tmp_path, monkeypatch):
    def restart():
        server.stop()
        server.start()

    def migrate(*arguments):
        run("-m", "django", "migrate", *arguments, cwd=tmp_path)

    if vendor == "postgres":
        request.getfixturevalue("database")
    monkeypatch.setenv("DJANGO_SETTINGS_MODULE", "webshop.settings")
    migrate("library", "--run-syncdb")
    committed = [number for number in range(REQUESTS) if fault_of(number) not in ("rollback", "kill-before-commit")]

    with Proxy(server.url) as proxy:
        monkeypatch.setenv("LEASEHOLD_URL", proxy.url)
        with gunicorn(tmp_path) as shop, running("-m", "django", "leasehold_worker", cwd=tmp_path) as worker:
            worker.line("polls")
            shop.orders(0, 40)
            shop.orders(40, 100, during=migrate, over=4)
            shop.orders(100, 300)
            shop.orders(300, 450, during=restart, over=8)

            statuses = cycle([429, None, 429])
            proxy.before = lambda body: body and next(statuses)
            shop.orders(450, 600, over=10)
            proxy.heal()

            server.stop()
            shop.orders(600, 850, over=OUTAGE)
            assert shop.get("outbox") >= sum(600 <= number < 850 for number in committed)
            shop.orders(850, REQUESTS, during=server.start, over=8)

            wait_until(lambda: shop.get("outbox") == 0)
            wait_until(lambda: server.states().keys() <= set(ENDS))
            assert shop.get("orders") == committed

    assert server.states() == {"completed": len(committed)}
    # A run whose lease expired during the outage may be repeated.
    runs = list(map(int, (tmp_path / "shipped").read_text().split()))
    assert sorted(set(runs)) == committed
    print(f"{vendor}: {len(KILLS)} kills, {len(committed)} commits and tasks, {len(runs)} runs")


@pytest.mark.parametrize("backlog", ["server", "outbox"])
def test_wagtail_on_sqlite_works_off_a_backlog(backlog, server, tmp_path):
    def shell(function):
        run("manage.py", "shell", "-c", f"import wagtail_backlog; wagtail_backlog.{function}()", cwd=site)

    site = tmp_path / "mysite"
    run("-m", "wagtail.bin.wagtail", "start", "mysite", cwd=tmp_path)
    with (site / "mysite/settings/base.py").open("a") as settings:
        print('INSTALLED_APPS += ["leasehold.django"]', file=settings)
        print('TASKS = {"default": {"BACKEND": "leasehold.django.backend.LeaseholdBackend"}}', file=settings)
    run("manage.py", "migrate", cwd=site)
    from_migrations = server.states().total()

    if backlog == "outbox":
        server.stop()
    shell("fill")
    if backlog == "outbox":
        server.start()

    total = from_migrations + len((site / "ids").read_text().split())
    with running("manage.py", "leasehold_worker", cwd=site):
        wait_until(lambda: server.ended() >= total)
    assert server.states() == {"completed": total}
    shell("verify")
    print(f"Wagtail, backlog in the {backlog}: {total} tasks completed")
