import asyncio
import inspect
import os
import shutil
import signal
import threading
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from uuid import uuid4

import pytest
from conftest import PATIENCE, forward
from fastapi import FastAPI

from leasehold import AsyncClient, Client, Delay, ExecutionFailed, Worker

BLOCKS = """
import ctypes, os, leasehold
worker = leasehold.Worker(lease=4, slots=1)

@worker.on("block")
async def block(ctx):
    print("began")
    while ctypes.PyDLL(None).open(b"pipe", os.O_RDONLY) < 0:  # holds the interpreter lock
        pass
    return ctx.attempt
"""


def test_a_handler_that_holds_the_lock_for_three_leases_runs_once_and_its_line_is_logged(leasehold, python, tmp_path):
    os.mkfifo(tmp_path / "pipe")
    run, program = Client().submit("block"), python("-m", "leasehold", "work:worker", work=BLOCKS)
    program.line("began")
    began = leasehold.now()
    leasehold.stub("block", lambda: "a second worker took it")
    leasehold.start(Worker())
    assert "the worker has been blocked" in program.line(f"while running {run.id}")
    assert program.line("work.py").endswith("line 8 in block")
    while (leasehold.now() - began).total_seconds() < 12:
        with pytest.raises(TimeoutError):
            run.wait(1)
    os.close(os.open(tmp_path / "pipe", os.O_WRONLY))
    assert run.result(PATIENCE) == 0


PREFETCHES = """
import leasehold
worker = leasehold.Worker(lease=4, slots=1, prefetch=1, lanes=["default", "own"])

@worker.on("hold")
def hold():
    print("began")
    open("pipe").read()

@worker.on("say")
async def say(text):
    print(f"said {text}")
"""


def test_a_frozen_worker_starts_no_prefetched_task_that_it_has_lost(leasehold, python, tmp_path):
    os.mkfifo(tmp_path / "pipe")
    client, program = Client(), python("-m", "leasehold", "work:worker", work=PREFETCHES)
    client.submit("hold")
    program.line("began")
    lost, pid = client.submit("say", "lost"), program.process.pid
    for _ in range(PATIENCE * 10):
        with pytest.raises(TimeoutError):
            lost.wait(0.1)
        if lost.status()["public_state"] == "active":
            break
    # The keeper stays frozen, so it cannot report the loss.
    keeper = int(Path(f"/proc/{pid}/task/{pid}/children").read_text())
    os.kill(keeper, signal.SIGSTOP)
    try:
        os.kill(pid, signal.SIGSTOP)
        leasehold.stub("hold", lambda: None)
        leasehold.stub("say", lambda _: "a second worker took it")
        leasehold.start(Worker())
        assert lost.result(PATIENCE) == "a second worker took it"
        os.kill(pid, signal.SIGCONT)
        os.close(os.open(tmp_path / "pipe", os.O_WRONLY))
        client.submit("say", "next", lane="own")
        assert program.line("said") == "said next"
    finally:
        os.kill(keeper, signal.SIGKILL)


HOLDS = """
import os, time, leasehold
worker = leasehold.Worker(slots=1, grace=0.1)

@worker.on("hold")
def hold(ctx):
    print(f"began {os.getpid()}\\n", end="")
    while not ctx.cancelled:
        time.sleep(0.01)
    print(f"ended by {ctx.reason}\\n", end="")
"""


def test_sigterm_reaches_every_process_and_a_dead_one_is_replaced(leasehold, python):
    runs = Client().submit_many("hold", [None] * 2)
    program = python("-m", "leasehold", "work.py", "--processes", "2", work=HOLDS)
    first, _ = (int(program.line("began").split()[1]) for _ in runs)
    os.kill(first, signal.SIGKILL)
    runs.append(Client().submit("hold"))
    program.line("began")
    program.process.terminate()
    assert program.end() == 0  # No process, and no keeper, is left with the output open.
    assert program.seen.count("ended by shutdown\n") == 2
    states = [run.status()["public_state"] for run in runs]
    assert (states.count("resumable"), states.count("completed")) == (2, 0)


FORKS = """
import asyncio, os, leasehold
worker = leasehold.Worker()

@worker.on("fork")
async def fork():
    if os.fork() == 0:
        os.closerange(1, 3)
        open("pipe").read()
        os._exit(0)
    print("forked")
    await asyncio.Event().wait()
"""


def test_a_dead_keeper_is_replaced_and_ends_with_its_worker_despite_a_fork(leasehold, python, tmp_path):
    os.mkfifo(tmp_path / "pipe")
    program = python("-m", "leasehold", "work", work=FORKS)
    program.line("polls default")
    pid = program.process.pid
    os.kill(int(Path(f"/proc/{pid}/task/{pid}/children").read_text()), signal.SIGKILL)
    program.line("starting another")
    Client().submit("fork")
    program.line("forked")
    with open(tmp_path / "pipe", "w"):  # The forked child lives until this closes.
        program.process.kill()
        program.end()


POOLS = """
import multiprocessing, time, leasehold
worker, forks = leasehold.Worker(), multiprocessing.get_context("fork")

@worker.on("thread")
def end_children():
    child = forks.Process(target=time.sleep, args=[30])
    child.start()
    child.terminate()
    child.join()
    assert child.exitcode == -15
    with forks.Pool(2) as pool:
        pool.apply_async(time.sleep, [600])
        return pool.map(abs, [-1, -2])

@worker.on("loop")
async def on_loop():
    return end_children()
"""


def test_a_handler_can_terminate_its_forked_children(leasehold, python):
    program = python("-m", "leasehold", "work", work=POOLS)
    assert [Client().submit(kind).result(PATIENCE) for kind in ("thread", "loop")] == [[1, 2]] * 2
    program.process.terminate()
    assert program.end() == 0


OUTLASTS = """
import asyncio, os, shutil, sys
exec(sys.argv[2])
import leasehold
worker = leasehold.Worker(lease=6, slots=1, lanes=[sys.argv[1]])

@worker.on("long")
async def outlast_the_lease(ctx):
    await asyncio.sleep(0 if ctx.attempt else 9)
    return ctx.attempt

worker.run()
"""


def test_a_worker_that_can_poll_keeps_its_lease(leasehold, python, mock_server, tmp_path):
    archive = shutil.make_archive(tmp_path / "app", "zip", Path(inspect.getfile(Worker)).parents[1], "leasehold")
    proxy = mock_server(lambda path, body: (403, b"") if path == "/v1/batch" else forward(leasehold.url, path, body))
    # The program's setup, and the cause that its log must name.
    cases = {
        "zipped": (f"sys.path.insert(0, {archive!r})", None),
        "frozen": ("sys.frozen, sys.executable = True, shutil.which('false')", "no separate Python interpreter"),
        "embedded": ("sys.executable = shutil.which('false')", "exited with code 1"),
        "refused": (f"os.environ['LEASEHOLD_URL'] = {proxy!r}", "returned HTTP 403"),
    }
    programs = {lane: python("-c", OUTLASTS, lane, setup) for lane, (setup, _) in cases.items()}
    runs = {lane: Client().submit("long", lane=lane) for lane in cases}
    assert {lane: run.result(PATIENCE) for lane, run in runs.items()} == dict.fromkeys(cases, 0)
    for lane, (_, cause) in cases.items():
        programs[lane].process.kill()
        programs[lane].end()
        log = "".join(programs[lane].seen)
        assert log.count(f"{cause}); the event loop renews") == 1 if cause else "exited with code" not in log


def test_importing_opens_nothing_and_a_wrong_target_is_one_sentence(python):
    imports = """
import sys, threading
opened = []
sys.addaudithook(lambda event, _: event in ("socket.connect", "subprocess.Popen") and opened.append(event))
import leasehold
leasehold.Client(), leasehold.AsyncClient(), leasehold.Worker().on("t")(lambda: None)
assert not opened and threading.active_count() == 1 and "aiohttp" not in sys.modules
from leasehold._cli import load
load("imports_nothing:worker")
"""
    program = python("imports.py", imports=imports)
    assert program.end() == 1
    assert program.seen == [
        "leasehold: cannot find the module 'imports_nothing'; run this command from the directory that contains it\n"
    ]


def test_a_reloaded_application_leaves_no_old_worker(leasehold):
    async def serve(version):
        worker, loop = Worker(), asyncio.get_running_loop()

        @worker.on("version")
        async def handler():
            return version, asyncio.get_running_loop() is loop

        app = FastAPI(lifespan=worker.lifespan)
        async with app.router.lifespan_context(app):
            result = await (await client.submit("version")).result(PATIENCE)
        assert asyncio.all_tasks() == {asyncio.current_task()}
        return result

    client, before = AsyncClient(), signal.getsignal(signal.SIGTERM)
    assert [asyncio.run(serve(version)) for version in (1, 2)] == [[1, True], [2, True]]
    assert signal.getsignal(signal.SIGTERM) == before


@pytest.mark.parametrize("reason", ["cancelled", "timeout"])
def test_a_thread_learns_why_it_must_end_and_its_spending_still_counts(leasehold, reason):
    worker, budget, began, go_on, ended = Worker(), uuid4(), *(threading.Event() for _ in range(3))

    @worker.on("t")
    def handler(ctx):
        with ctx.reserve(budget, tokens=9) as reserved:
            began.set()
            try:
                assert go_on.wait(PATIENCE)
                ctx.progress(50)
            finally:
                reserved.settle(tokens=7 if ctx.reason == reason else 0)
                ended.set()

    leasehold.client.create_budget(budget, tokens=100)
    leasehold.start(worker)
    run = leasehold.client.submit("t", timeout=120)
    assert began.wait(PATIENCE)
    if reason == "timeout":
        held = [lease["lease_id"] for lease in leasehold.client.call("advance_clock", wait_ms=0)["leases"]]
        while run.status()["public_state"] != "expired":
            leasehold.client.call("advance_clock", by_ms=60_000, keep=held)
    else:
        run.cancel()
    go_on.set()
    assert ended.wait(PATIENCE)
    assert leasehold.client.call("get_budget_status", budget_id=str(budget))["usage"] == {"tokens": 7}


def test_middleware_wraps_handlers_and_any_exit_is_a_failure(leasehold):
    worker, seen = Worker(), []

    @worker.use
    @asynccontextmanager
    async def on_loop(ctx):
        seen.append(threading.current_thread().name)
        yield

    @worker.use
    @contextmanager
    def beside_handler(ctx):
        seen.append(threading.current_thread().name)
        yield

    @worker.on("exit")
    def exits():
        if len(seen) == 2:
            raise Delay(3600)
        raise SystemExit(3)

    leasehold.start(worker)
    with pytest.raises(ExecutionFailed, match="SystemExit: 3"):
        leasehold.client.submit("exit").result()
    assert seen == ["leasehold-worker", "leasehold-handler"] * 2


def test_frames_keep_their_order_and_bytes(leasehold):
    async def handler(ctx):
        for number in range(1000):
            await ctx.emit(f"{number} " + "x" * 300)
        await ctx.emit(b"\xff")
        await ctx.summarize({"done": True})

    leasehold.stub("t", handler)
    leasehold.start(Worker())
    items = list(leasehold.client.submit("t").follow())
    assert [item.data.split()[0] for item in items[:1001]] == [b"%d" % number for number in range(1000)] + [b"\xff"]
    assert [item.type for item in items[1001:]] == ["frame", "closed", "ended"]
