"""The supervisor ends work that hangs or leaks. `Program.end` returns only once no process of any group is left."""

import json
import signal
import threading
from collections import Counter
from pathlib import Path

import pytest
from conftest import PATIENCE, eventually, forward

from leasehold import Client, _cli
from leasehold._supervisor.limits import MIB, parse_memory

WORK = Path(__file__).with_name("hanging_worker.py").read_text()

nightly = pytest.mark.interop


@pytest.fixture
def pool(leasehold, python, monkeypatch):
    def start(flags="--processes 1", **options):
        monkeypatch.setenv("WORKER_OPTIONS", json.dumps({"url": leasehold.url, "grace": 0.2} | options))
        return python("-m", "leasehold", "work", *flags.split(), work=WORK)

    return start


@pytest.fixture
def client(leasehold):
    """A client that skips no time."""
    return Client(leasehold.url)


def pid_that(program, word):
    return int(program.line(f"{word} ").split()[-1])


def is_alive(pid):
    return Path(f"/proc/{pid}").exists()


def stop(program):
    program.process.terminate()
    assert program.end() == 0
    return "".join(program.seen)


def let_pass(leasehold, seconds):
    """Gives a wrong kill or a wrong start the time to happen. Load can only make that longer."""
    began = leasehold.now()
    eventually(lambda: (leasehold.now() - began).total_seconds() > seconds)


@pytest.mark.parametrize(
    ("kind", "how"),
    [
        ("hang", "regex"),
        ("hang", "process group"),
        pytest.param("hang in to_thread", "c", marks=nightly),
        pytest.param("hang between steps", "c", marks=nightly),
        pytest.param("hang in a step", "c", marks=nightly),
    ],
)
def test_a_time_limit_ends_the_work_and_the_next_task_runs(pool, client, kind, how):
    program = pool(slots=1)
    client.submit(kind, how, **({} if kind == "hang in a step" else {"timeout": 2}))
    hung = pid_that(program, "hangs")
    eventually(lambda: not is_alive(hung))
    assert client.submit("pid").result(PATIENCE) != hung
    assert "did not stop within the grace period" in stop(program)


def test_healthy_tasks_outlast_a_retirement_and_a_second_one_waits_its_turn(leasehold, pool, client, tmp_path):
    program, healthy = pool(), {}
    for _ in range(2):
        run = client.submit("long")
        healthy[pid_that(program, "waits")] = run
        client.submit("hang in a step", "c").wait(PATIENCE)
        if len(healthy) == 1:
            program.line("polls default")
    let_pass(leasehold, 1.5)
    _, second = healthy
    assert client.submit("pid").result(PATIENCE) == second
    (tmp_path / "go").touch()
    assert [run.result(PATIENCE) for run in healthy.values()] == [[pid, 0] for pid in healthy]
    eventually(lambda: not any(map(is_alive, healthy)))
    assert stop(program).count("waits ") == 2


def test_a_neighbour_keeps_an_overdue_handler_alive_only_for_blocked_max(pool, client, tmp_path):
    program = pool(blocked_max=2, lease=4)
    neighbour = client.submit("long")
    stuck = pid_that(program, "waits")
    hung = client.submit("hang", "c")
    program.line("hangs ")
    hung.cancel()

    eventually(lambda: not is_alive(stuck))
    (tmp_path / "go").touch()
    assert neighbour.result(PATIENCE)[0] != stuck
    assert f"{hung.id} has exceeded blocked_max" in stop(program)


@pytest.mark.parametrize("how", ["c", "c with the lock"])
@nightly
def test_one_at_a_time_holds_until_the_process_is_killed(leasehold, pool, client, how):
    client.create_quota("one", max_concurrent=1)
    program, neighbour = pool(slots=32, lease=6), client.submit("long")
    program.line("waits ")
    first = client.submit("alone", how, timeout=2, retries=0, ordered_by="k", quota="one")
    hung = pid_that(program, "hangs")
    second = client.submit("alone", "", quota="one")
    program.line("polls default")
    let_pass(leasehold, 6)
    assert is_alive(hung)
    neighbour.cancel()
    assert second.wait(PATIENCE) == "completed"
    log = stop(program)
    assert how == "c" or f"while running {neighbour.id}, {first.id}" in log


@pytest.mark.parametrize("how", ["c", "c with the lock"])
@nightly
def test_an_outage_kills_nothing(leasehold, pool, client, mock_server, how):
    is_down = threading.Event()
    url = mock_server(lambda path, body: (503, b"") if is_down.is_set() else forward(leasehold.url, path, body))
    program, run = pool(url=url, slots=1, lease=5), client.submit("hang", how)
    hung = pid_that(program, "hangs")
    is_down.set()
    let_pass(leasehold, 8)
    assert is_alive(hung)
    assert "recycling" not in "".join(program.seen)
    run.cancel()
    is_down.clear()
    eventually(lambda: not is_alive(hung))
    stop(program)


@nightly
def test_a_frozen_process_without_a_time_limit_is_killed_after_blocked_max(pool, client):
    program = pool(slots=1, blocked_max=1, lease=3600)
    client.submit("hang", "c with the lock")
    program.line("longer than blocked_max")
    stop(program)


@pytest.mark.parametrize(
    ("number", "code"), [(signal.SIGINT, 0), pytest.param(signal.SIGKILL, -signal.SIGKILL, marks=nightly)]
)
def test_no_process_outlives_the_supervisor(pool, client, number, code):
    program = pool("--processes 2", slots=1)
    for how in "c with the lock", "process group":
        client.submit("hang", how)
        program.line("hangs ")
    program.process.send_signal(number)
    assert program.end() == code


def test_a_second_ctrl_c_does_not_wait_for_the_grace(pool, client):
    program = pool(grace=3600)
    client.submit("hang", "subprocess")
    program.line("hangs ")
    eventually(lambda: program.process.send_signal(signal.SIGINT) or program.process.poll() is not None)
    assert program.end() in (128 + signal.SIGINT, -signal.SIGINT)  # A further signal may meet its exit.


def test_max_tasks_counts_claims(pool, client):
    runs = client.submit_many("pid", [None] * 12)
    program = pool("--max-tasks 5", slots=2, prefetch=100)
    assert sorted(Counter(run.result(PATIENCE) for run in runs).values()) == [2, 5, 5]
    assert "WARNING leasehold: worker process" not in stop(program)


def test_max_tasks_bounds_an_earned_prefetch(pool, client):
    runs = client.submit_many("pid", [None] * 100)
    program = pool("--max-tasks 40", slots=2)
    counts = Counter(run.result(PATIENCE) for run in runs).values()
    assert (max(counts) <= 40, len(counts) >= 3) == (True, True)
    stop(program)


def test_no_task_starts_above_max_memory(pool, client):
    runs = client.submit_many("leak", [10 * MIB] * 20)
    program = pool("--max-memory 150MB", slots=1, prefetch=10)
    pids, sizes = zip(*(run.result(PATIENCE) for run in runs), strict=True)
    assert max(sizes) < 151 * MIB
    assert 1 < len(set(pids)) < 10
    stop(program)


def test_a_limit_below_the_idle_worker_is_one_message(pool):
    program = pool("--processes 2 --max-memory 10M")
    assert program.end() == 1
    (message,) = program.seen
    assert message.startswith("leasehold: --max-memory is 10.0 MiB, but the idle worker already uses")


def test_an_application_that_cannot_be_imported_is_not_started_again(python):
    program = python("-m", "leasehold", "missing", "--processes", "1")
    assert program.end() == 1
    assert program.seen == [
        "leasehold: cannot find the module 'missing'; run this command from the directory that contains it\n"
    ]


def test_sizes_are_read_as_people_type_them():
    sizes = ["512MB", "512m", "512Mi", " 512 MiB", "0.5G", ".5gb", "524288k", "536870912B"]
    assert {parse_memory(size) for size in sizes} == {512 * MIB}
    for size in "512", "", "MB", "-1G", "1,5G", "50%":
        with pytest.raises(SystemExit, match="must be a number with a unit"):
            _cli.run(_cli.load, "work", None, None, size)
    with pytest.raises(SystemExit, match="--max-tasks must be at least 1, got 0"):
        _cli.run(_cli.load, "work", None, 0)
