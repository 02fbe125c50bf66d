"""Time in which a proxy refuses a task's calls does not count against its timeout."""

import threading
from collections import Counter

import pytest
from conftest import PATIENCE, calls_in, forward, working

from leasehold import Client, Worker

MOVED = 503, {"error": "moved", "code": "partition_unavailable"}
"""The transport retries this response by itself."""


@pytest.mark.parametrize(("has_keeper", "refusal"), [(True, (429, b"")), (False, MOVED)], ids=["keeper", "no keeper"])
def test_only_the_hung_handler_times_out_during_a_burst(leasehold, mock_server, monkeypatch, has_keeper, refusal):
    monkeypatch.setattr("sys.frozen", not has_keeper, raising=False)
    is_over = threading.Event()
    progress_refusals = [refusal]
    runs = Counter()

    def relay(path, body):
        if path.endswith("/progress") and progress_refusals:
            return progress_refusals.pop()
        is_write = {"complete", "steps", "write_steps", "frames"} & {*calls_in(path, body)}
        return refusal if is_write and not is_over.is_set() else forward(leasehold.url, path, body)

    worker = Worker(url=mock_server(relay), lease=600)
    worker.on("report")(lambda: runs.update(["report"]))
    worker.on("frames")(lambda ctx: runs.update(["frames"]) or ctx.emit("done"))
    worker.on("steps")(lambda steps: steps.run("a", lambda _: runs.update(["steps"])))
    worker.on("hang")(lambda ctx: ctx.progress(1) or is_over.wait(2 * PATIENCE))

    healthy = [Client().submit(kind, timeout=3) for kind in ("report", "frames", "steps")]
    hung = Client().submit("hang", timeout=3.5)
    with working(worker):
        assert hung.wait(PATIENCE) == "expired"
        is_over.set()
        assert [run.wait(PATIENCE) for run in healthy] == ["completed"] * 3
    assert runs == {"report": 1, "frames": 1, "steps": 1}
