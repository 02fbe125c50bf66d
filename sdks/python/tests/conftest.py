import asyncio
import gc
import json
import os
import queue
import subprocess
import sys
import threading
import time
from contextlib import ExitStack, contextmanager, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from importlib.util import cache_from_source
from pathlib import Path
from urllib.parse import urlsplit
from uuid import uuid4

import django
import psycopg
import pytest
import urllib3
from django.conf import settings as django_settings

from leasehold import AsyncClient, Client, Worker
from leasehold._io import drive
from leasehold._transport import SEPARATOR
from leasehold.testing import find_binary

PATIENCE = 180

# These files test the manual, which changes without the SDK, so the sample has all their tests.
ALWAYS = {"test_docs", "test_docs_data", "test_docstrings", "test_recipes"}


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    """With `LEASEHOLD_TEST_SAMPLE`, keeps one test in eight."""
    if "LEASEHOLD_TEST_SAMPLE" in os.environ:
        sampled = [item for item in items if item.path.stem not in ALWAYS]
        left_out = set(sampled) - set(sampled[::8])
        items[:] = [item for item in items if item not in left_out]
        config.hook.pytest_deselected(items=list(left_out))


def start(leasehold, handler, payload=None, worker=None, **options):
    """Runs a worker with one handler, and submits its task."""
    worker = worker or Worker()
    worker.on("t")(handler)
    leasehold.start(worker, **options)
    return leasehold.client.submit("t", payload)


def start_parking(leasehold, handler, payload=None, worker=None):
    """Like `start`, but a bug or a misuse parks the execution as in production, instead of failing the test."""
    worker = worker or Worker()
    worker.on("t")(handler)
    leasehold.start(worker)
    leasehold._running[-1][1].attempts.settings.on_misuse = None
    return leasehold.client.submit("t", payload)


def parked(leasehold, run, seconds=600):
    """Lets an execution run and wake up for a while, and returns the reason why it then waits for a fix."""
    leasehold.advance(seconds)
    last = run.steps()[-1]
    assert last.get("category") == "step_misused", last
    return last["reason"]


@contextmanager
def working(worker):
    """Runs a worker without the settings of the test kit."""
    thread = threading.Thread(target=lambda: asyncio.run(worker.serve()), daemon=True)
    thread.start()
    try:
        yield
    finally:
        if service := worker._service:  # The test may have stopped it.
            service.stop(at_once=True)
        thread.join(PATIENCE)


def eventually(holds):
    """Polls for a state that gives no signal."""
    end = time.monotonic() + PATIENCE
    while not (found := holds()):
        assert time.monotonic() < end
        time.sleep(0.01)
    return found


def journal(run):
    return [f"{entry['kind']} {entry.get('name', '')}".strip() for entry in run.steps()]


@pytest.fixture
def caplog(caplog):
    """Leaves out what asyncio logs about the tasks of earlier tests, whenever they happen to be collected."""
    gc.collect()
    return caplog


@pytest.fixture
def old_journal(monkeypatch):
    """Starts each agent as 0.6.0 does, which has no rules for parallel runs. Later runs see that in the journal."""
    from leasehold.agents import _runs

    are_checked = _runs._are_checked
    monkeypatch.setattr(_runs, "_are_checked", lambda stored: bool(stored) and are_checked(stored))


@pytest.fixture(params=["blocking", "asyncio"])
def run_with(request):
    """Runs `await work(client)` on the rules of `Client`, and on those of `AsyncClient`."""

    def run(work, url, **options):
        if request.param == "blocking":
            return drive(work(Client(url, **options)._async))
        return asyncio.run(work(AsyncClient(url, **options)))

    return run


class Program:
    """A process whose lines of output a test waits for."""

    def __init__(self, command, **options):
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
        self.process = subprocess.Popen(command, **pipes, **options)
        self.seen, self._lines = [], queue.SimpleQueue()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        with self.process.stdout as lines:
            for line in lines:
                self.seen.append(line)
                self._lines.put(line)
        self._lines.put(None)

    def line(self, part):
        while line := self._lines.get(timeout=PATIENCE):
            if part in line:
                return line.strip()
        raise AssertionError(f"no line has {part!r}:\n{''.join(self.seen)}")

    def end(self):
        """Waits until it and all its children have closed their output."""
        while self._lines.get(timeout=PATIENCE):
            pass
        return self.process.wait(PATIENCE)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()


@pytest.fixture
def python(tmp_path):
    """Starts Python in a folder that holds the given files."""
    with ExitStack() as programs:

        def start(*arguments, **files):
            for name, text in files.items():
                (source := tmp_path / f"{name}.py").write_text(text)
                # Python would reuse the bytecode of a version with the same size that was written in the same second.
                Path(cache_from_source(source)).unlink(missing_ok=True)
            return programs.enter_context(Program([sys.executable, "-u", *arguments], cwd=tmp_path))

        yield start


@contextmanager
def serve(folder, **settings):
    """Runs `leasehold serve` on a free port, and yields its address."""
    settings = {"http__listen": "127.0.0.1:0", "partitions__flow": "16", **settings}
    environment = os.environ | {f"LEASEHOLD_{key.upper()}": value for key, value in settings.items()}
    with Program([find_binary(), "serve", "--json"], cwd=folder, env=environment) as server:
        yield json.loads(server.line('"url":'))["url"]


class Exchange(dict):
    """The JSON head of a request to `/v1/exchange`. `bytes()` gives the whole body, with any changes to the head."""

    def __init__(self, body):
        head, _, self._tail = body.partition(SEPARATOR)
        super().__init__(json.loads(head))

    def __bytes__(self):
        return json.dumps(self).encode() + SEPARATOR + self._tail


@pytest.fixture
def mock_server():
    """Serves `answer(path, body)`, which returns a status, a body and perhaps headers.

    It parses each body and has no `/v1/placement`, unless it `is_raw`. Each body then stays bytes.
    """
    servers = []

    def start(answer, *, is_raw=False):
        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                if is_raw:
                    reply = answer(self.path, body or None)
                elif self.path.endswith("/v1/placement"):
                    reply = 404, {"code": "not_found", "error": "the mock has no partitions"}
                else:
                    is_exchange = self.path.endswith("/v1/exchange")
                    reply = answer(self.path, Exchange(body) if is_exchange else json.loads(body or "null"))
                status, content, *headers = reply
                with suppress(ConnectionError):  # A worker that stops hangs up on its poll.
                    self.send_response(status)
                    for name, value in dict(*headers).items():
                        self.send_header(name, value)
                    self.end_headers()
                    self.wfile.write(content if isinstance(content, bytes) else json.dumps(content).encode())

            do_POST = do_PUT = do_GET

            def log_message(self, *_):
                pass

        servers.append(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=servers[-1].serve_forever, args=[0.01], daemon=True).start()
        return f"http://127.0.0.1:{servers[-1].server_port}"

    yield start
    for server in servers:
        server.shutdown()
        server.server_close()


def forward(url, path, body, *, headers=()):
    """Lets a mock server pass a request on to a real one. It drops the headers of the answer, except those named."""
    body = bytes(body) if isinstance(body, Exchange) else body
    is_raw = isinstance(body, bytes)
    content = {"body": body, "headers": {"Content-Type": "application/json"}} if is_raw else {"json": body}
    try:
        response = urllib3.request("GET" if body is None else "POST", url + path, retries=False, **content)
    except urllib3.exceptions.HTTPError:
        return 502, b""
    kept = {name: response.headers[name] for name in headers if name in response.headers}
    return (response.status, response.data, kept) if kept else (response.status, response.data)


def calls_in(path, body):
    """Returns the operations that a request combines, or else the last part of its path."""
    if not path.endswith(("/v1/exchange", "/v1/batch")):
        return [path.rpartition("/")[2]]
    return ["complete"] * len(body.get("completions", ())) + [name for item in body["items"] for name in item]


def polls(body):
    return [item["poll_tasks"]["request"] for item in (body or {}).get("items", ()) if "poll_tasks" in item]


def finishes(path, body):
    """Returns the finishes of a request. One travels in a batch if a poll goes with it."""
    if path.endswith("/finish"):
        return [body]
    return [item["finish_messages"] for item in (body or {}).get("items", ()) if "finish_messages" in item]


@pytest.fixture(scope="session")
def postgres():
    """The address of a new database, which Django knows too."""
    server, name = os.environ["LEASEHOLD_TEST_POSTGRES"], f"python_{uuid4().hex}"
    with psycopg.connect(server, autocommit=True) as admin:
        admin.execute(f"CREATE DATABASE {name}")
        url = urlsplit(server)._replace(scheme="postgresql", path=f"/{name}")
        with psycopg.connect(url.geturl()) as connection:
            connection.execute("CREATE TABLE seats (name text)")
        place = {"NAME": name, "USER": url.username, "PASSWORD": url.password, "HOST": url.hostname, "PORT": url.port}
        django_settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **place}})
        django.setup()
        yield url.geturl()
        admin.execute(f"DROP DATABASE {name} WITH (FORCE)")


def seats(url, name):
    with psycopg.connect(url) as connection:
        return connection.execute("SELECT count(*) FROM seats WHERE name = %s", [name]).fetchone()[0]


def alchemy(url, driver):
    return url.replace("postgresql", f"postgresql+{driver}", 1)
