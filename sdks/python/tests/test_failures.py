"""A failure is logged at the right level, and a signal to a worker's whole process group causes none."""

import asyncio
import gzip
import json
import logging
import os
import signal
import sys
from contextlib import suppress

import pytest
from conftest import Program, eventually, start
from test_docs import snippets

from leasehold import Client, ExecutionFailed, Permanent, StepFailed, Worker

WORK = """
import subprocess
from contextlib import suppress
from leasehold import Permanent, StepFailed, Worker

worker = Worker()

@worker.on("plain")
def sleep():
    subprocess.run(["sh", "-c", "echo sleeps; exec sleep 600"], check=True)

@worker.on("permanent")
def permanent():
    with suppress(subprocess.CalledProcessError):
        sleep()
    raise Permanent("the subprocess has died")

@worker.on("late")
def late(ctx):
    try:
        sleep()
    finally:
        while ctx._lease.signalled_at < 0:
            pass
        ctx._lease.signalled_at -= 6

def decline(_):
    raise Permanent("declined")

@worker.on("workflow")
def workflow(steps):
    with suppress(StepFailed):
        steps.run("charge", decline)
    sleep()

worker.run()
"""


def stop_group(subprocesses):
    """Starts a worker in its own process group, and sends SIGTERM to that group once the subprocesses run."""
    with Program([sys.executable, "-c", WORK], start_new_session=True) as program:
        for _ in range(subprocesses):
            program.line("sleeps")
        os.killpg(program.process.pid, signal.SIGTERM)
        assert program.end() == 0


def test_a_task_whose_subprocess_gets_the_signal_runs_again_and_forgets_no_step(leasehold):
    plain, workflow = leasehold.client.submit("plain"), leasehold.client.submit("workflow")
    stop_group(2)

    worker = Worker()
    worker.on("plain")(lambda ctx: ctx.retry_count)

    @worker.on("workflow")
    def resumed(steps):
        with suppress(StepFailed):
            return steps.run("charge", lambda _: "again")
        return "stored"

    leasehold.start(worker)
    assert (plain.result(), workflow.result()) == (0, "stored")


def test_a_signal_excuses_no_final_or_late_error_and_no_task_that_runs_only_once(leasehold):
    runs = [
        leasehold.client.submit("permanent"),
        leasehold.client.submit("plain", retries=1, retry_on=[KeyError]),
        leasehold.client.submit("plain", policy={"max_reclaim_count": 0}),
        leasehold.client.submit("late"),
    ]
    stop_group(len(runs))
    assert [run.status()["public_state"] for run in runs] == ["failed"] * 4


def failures(caplog):
    return [record for record in caplog.records if record.levelno >= logging.WARNING]


@pytest.mark.parametrize(("error", "warnings"), [(OSError("down"), 2), (Permanent("down"), 0)])
def test_only_the_last_failure_is_an_error_and_it_carries_the_exception(leasehold, caplog, error, warnings):
    worker = Worker()

    @worker.on("t")
    async def fail():
        raise error

    leasehold.start(worker)
    with pytest.raises(ExecutionFailed, match="down"):
        leasehold.client.submit("t", retries=2).result()
    assert [record.levelname for record in failures(caplog)] == ["WARNING"] * warnings + ["ERROR"]
    assert failures(caplog)[-1].exc_info[1] is error


def test_a_result_that_cannot_be_stored_is_logged_as_an_error(leasehold, caplog):
    with pytest.raises(ExecutionFailed, match="invalid result"):
        start(leasehold, lambda: object()).result()
    assert [(record.levelname, "invalid result" in record.message) for record in failures(caplog)] == [("ERROR", True)]


def test_a_task_that_expires_at_its_timeout_is_logged_as_an_error(leasehold, caplog):
    worker = Worker()

    @worker.on("t")
    async def hang():
        await asyncio.Event().wait()

    leasehold.start(worker)
    Client(leasehold.url).submit("t", timeout=0.2)
    (record,) = eventually(lambda: [record for record in failures(caplog) if record.levelname == "ERROR"])
    assert "(t) expired" in record.message


MONITORED = """
import asyncio

@worker.on("in thread")
def in_thread(user):
    if user:
        sentry_sdk.set_user({"id": user})
    raise OSError(f"down for {user}")

@worker.on("on loop")
async def on_loop(user):
    in_thread(user)

@worker.on("hang")
async def hang():
    await asyncio.Event().wait()

worker.run()
"""


def test_the_manual_reports_each_failure_to_sentry_once_and_with_its_own_user(
    leasehold, python, mock_server, monkeypatch
):
    events = []

    def receive(_, envelope):
        _, header, body, *_ = gzip.decompress(envelope).splitlines()
        if json.loads(header)["type"] == "event":
            events.append(json.loads(body))
        return 200, {}

    monkeypatch.setenv("SENTRY_DSN", mock_server(receive, is_raw=True).replace("//", "//key@") + "/1")
    (middleware,) = snippets("examples/sentry/README.md")
    # Other integrations would only add the time to import their libraries.
    middleware = middleware.replace("init(", "init(auto_enabling_integrations=False, ")
    middleware = middleware.replace("Worker()", "Worker(slots=1)")
    client = Client(leasehold.url)
    for kind in "in thread", "on loop":
        client.submit_many(kind, ["ann", None])
    client.submit("hang", timeout=0.2)

    program = python("work.py", work=middleware + MONITORED)
    eventually(lambda: len(events) >= 5)
    program.process.terminate()
    assert program.end() == 0

    def summary(event):
        if "exception" not in event:
            return event["logentry"]["formatted"].partition(" ")[2]
        return f"{event['tags']['task']}: {event['exception']['values'][0]['value']}, {event.get('user')}"

    assert sorted(map(summary, events)) == [
        "(hang) expired: it reached its timeout or a deadline",
        "in thread: down for None, None",
        "in thread: down for ann, {'id': 'ann'}",
        "on loop: down for None, None",
        "on loop: down for ann, {'id': 'ann'}",
    ]
