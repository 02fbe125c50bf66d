"""Runs the real server for a test, on a clock that skips."""

from __future__ import annotations

import asyncio
import copy
import json
import os
import shutil
import subprocess
import sysconfig
import tempfile
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from datetime import datetime
from functools import partial
from typing import Any, Self

from ._io import AsyncIo, drive
from ._transport import VERSION, Transport
from ._values import Json, Verbatim, When, encode, instant, present, time_of
from ._worker.handler import Handler
from ._worker.method import MethodHandler
from ._worker.service import Service
from .actors.definition import A, Address
from .client import AsyncClient, Client
from .codec import Codec
from .errors import LeaseholdError, StillRunning
from .task import Task
from .worker import Worker

__all__ = ["Engine", "find_binary"]


def find_binary() -> str:
    """Returns the server's program: `LEASEHOLD_BINARY`, or else that of the package `leasehold` or the path."""
    if named := os.environ.get("LEASEHOLD_BINARY"):
        if found := shutil.which(named):
            return found
        raise LeaseholdError(
            f"LEASEHOLD_BINARY is {named}, which is not an executable; correct or unset this environment variable"
        )
    scripts = [sysconfig.get_path("scripts"), sysconfig.get_path("scripts", sysconfig.get_preferred_scheme("user"))]
    if found := shutil.which("leasehold", path=os.pathsep.join([*scripts, os.environ.get("PATH", "")])):
        return found
    raise LeaseholdError(
        "cannot find the server binary; "
        f"install the package leasehold for {sysconfig.get_platform()}, or set LEASEHOLD_BINARY to the binary's path"
    )


class Engine:
    """A server with an empty store. `result` and `wait` of its clients skip time until the execution has finished.

    They also wait for its undos, and raise `StillRunning` if the execution cannot finish. A test fails immediately if
    an execution would park for a bug or a misuse of steps, or a failed message pauses a mailbox.

    `db` selects a SQLite file instead of memory. `timeout` limits the real seconds of each skip. `codec` is the codec
    of its clients.
    """

    def __init__(
        self,
        *,
        db: str | os.PathLike[str] | None = None,
        now: datetime | None = None,
        timeout: float = 60,
        codec: Codec | None = None,
    ) -> None:
        command = [find_binary(), "dev", "--test"]
        command += ["--db", os.fspath(db)] if db else []
        command += ["--now-ms", str(instant(now, "now"))] if now else []
        self._timeout = timeout
        self._command = command
        self._server: subprocess.Popen[bytes] | None = None
        self._running: list[tuple[Worker, Service, threading.Thread]] = []
        self._stubs: dict[str, Handler] = {}
        self._method_stubs: dict[object, Callable[..., Any]] = {}
        self._faults: list[str] = []
        """The problems that background threads have found. The next wait, or `close`, raises them in the test."""
        self._poisons: set[str] = set()
        """The ids of the messages that have already been reported for pausing their mailbox."""
        self.url: str = self._open()
        """The server's address, for the application's own clients."""
        self.client = Client(self.url, token="", codec=codec)
        """A blocking client whose waits skip time. They raise `StillRunning` if the execution cannot end."""
        self.async_client = AsyncClient(self.url, token="", codec=codec)
        """The form of `client` for asyncio."""
        for client in self.client._async, self.async_client:
            client._skip_time = partial(self._skip_to_end, client)

    def _open(self) -> str:
        """Returns the address for clients."""
        self._start_server()
        return self._server_url

    def _worker_url(self) -> str:
        return self.url

    def _start_server(self) -> None:
        command = self._command
        with tempfile.TemporaryFile() as errors:
            self._server = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors)
            assert self._server.stdout
            if not (line := self._server.stdout.readline()):
                errors.seek(0)
                cause = errors.read().decode(errors="replace").strip().partition("\n")[0]
                self._end_server()
                remedy = (
                    f"it must have version {VERSION} or later" if "'dev'" in cause else "fix that error and try again"
                )
                raise LeaseholdError(f"{command[0]} failed to start as a test server ({cause}); {remedy}")
        self._server_url: str = json.loads(line)["url"]

    def start(self, worker: Worker, *, rerun: bool = False) -> None:
        """Runs a copy of the worker in a thread.

        With `rerun`, each step is followed by a new run of its handler, and each pure method runs twice.
        """
        lanes, worker = worker._lanes_of(actors=False) or (), copy.copy(worker)
        worker._handlers = dict(worker._handlers)
        self._apply_stubs(worker)
        worker._lanes = sorted({*lanes, *(worker._lanes_of(actors=False) or ())})
        ready: Future[Service] = Future()

        async def serve() -> None:
            service = Service(worker, Transport(AsyncIo, self._worker_url(), "", None))
            settings = service.attempts.settings
            settings.reruns, settings.skips_time, settings.on_misuse = rerun, True, self._faults.append
            await service.run(lambda: ready.set_result(service))

        def run() -> None:
            try:
                asyncio.run(serve())
            except Exception as error:
                self._faults.append(
                    f"the worker stopped with an error: {error}"
                ) if ready.done() else ready.set_exception(error)

        thread = threading.Thread(target=run, name="leasehold-worker", daemon=True)
        thread.start()
        self._running.append((worker, ready.result(), thread))

    def stub(self, task: Task[Any, Any] | str | Callable[..., Any], function: Callable[..., Any]) -> None:
        """Replaces the handler of a task for this test, or adds one. Add it before `start` if it has its own lane.

        For a method such as `Cart.add`, the function takes `self` first.
        """
        if callable(task):
            self._method_stubs[task] = function
        else:
            self._stubs[task if isinstance(task, str) else task.kind] = Handler(task, function)
        for worker, _, _ in self._running:
            self._apply_stubs(worker)

    def _apply_stubs(self, worker: Worker) -> None:
        for kind, handler in worker._handlers.items():
            if isinstance(handler, MethodHandler) and kind in self._stubs:
                raise TypeError(f"{kind} is an actor method; pass the method itself to stub, not its kind")
            if isinstance(handler, MethodHandler) and (stub := self._method_stubs.get(handler.method.function)):
                worker._handlers[kind] = MethodHandler(handler.method, stub)
        worker._handlers |= self._stubs

    def set_state(self, address: Address[A], state: A | Json, *, schema: int | None = None) -> None:
        """Stores the state of an actor. To test a migration, pass the old state as plain JSON, with its `schema`."""
        call, place = self.client._async.call, {"name": address.name, "key": address.key}
        edit = present(
            state=Verbatim(encode(state, type(state)).data),
            schema=schema or getattr(address._definition, "schema", None),
        )
        drive(call("put_actor", place | edit, force=True, if_version=drive(call("read_actor", place))["version"]))

    def now(self) -> datetime:
        """Returns the server's time."""
        return time_of(self.client.call("server_time_ms")["server_time_ms"])

    def advance(self, when: When = 0) -> None:
        """Skips a duration, or up to a time. All that is due meanwhile happens in order, before this returns.

        Call it before you check the effects of a `tell`. The clock does not wait for bulk changes, or for lanes without
        a worker.
        """
        client, end = self.client._async, time.monotonic() + self._timeout
        now = drive(self._skip(client, {}, end))["now_ms"]
        if (goal := instant(when, "advance", now)) > now:
            drive(self._skip(client, {"to_ms": goal}, end))

    async def _skip_to_end(self, client: AsyncClient, id: str, end: float) -> None:
        await self._skip(client, {"until": id}, min(end, time.monotonic() + self._timeout))

    async def _skip(self, client: AsyncClient, goal: Json, end: float) -> Json:
        """Advances the server's clock until `goal` is reached.

        Raises `StillRunning` if it is stuck, or busy until `end`.
        """
        was_stuck = False
        while True:
            lanes = sorted({lane for worker, _, _ in self._running for lane in worker.lanes})
            answer: Json = await client._transport.call("advance_clock", {**goal, "lanes": lanes, "wait_ms": 250})
            await self._note_poison(client)
            self._raise_faults()
            if answer["outcome"] in ("reached", "ended"):
                return answer
            if answer["outcome"] == "stuck" and not was_stuck:
                was_stuck = True  # The server may have read its inbox only just now.
            elif answer["outcome"] != "busy" or time.monotonic() >= end:
                ids = [goal["until"]] if "until" in goal else [lease["execution_id"] for lease in answer["leases"]]
                causes = [f"{id}: {(await client.execution(id).explain())['summary']}" for id in ids[:10]]
                raise StillRunning("\n".join([answer["message"], *causes]))

    async def _note_poison(self, client: AsyncClient) -> None:
        """Records a fault for each failed message that has paused its mailbox, because the test may never await it."""
        if any(service.has_met_mailboxes for _, service, _ in self._running):
            for mailbox in (await client.call("list_actors", stuck=True, namespace=None))["items"]:
                if (poison := (mailbox["paused"] or {}).get("poison")) and poison not in self._poisons:
                    self._poisons.add(poison)
                    reason = (await client.execution(poison).status()).get("failure_reason") or "the message expired"
                    self._faults.append(f"{poison} has paused the mailbox {mailbox['name']}/{mailbox['key']}: {reason}")

    def _raise_faults(self) -> None:
        if self._faults:
            faults, self._faults[:] = "\n".join(self._faults), []
            raise AssertionError(faults)

    def close(self) -> None:
        """Ends the workers and the server. Raises `AssertionError` for a misuse or a poison that no call has shown."""
        self._stop_workers()
        try:
            if self._server and self._server.poll() is None:
                drive(self._note_poison(self.client._async))
        finally:
            self.client.close()
            self._end_server()
        self._raise_faults()

    def _stop_workers(self) -> None:
        for _, service, _ in self._running:
            service.stop(at_once=True)
        for _, _, thread in self._running:
            thread.join(self._timeout)

    def _end_server(self) -> None:
        if server := self._server:
            self._server = None
            with server:
                server.kill()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
