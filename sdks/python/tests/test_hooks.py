"""The task that runs after a failure."""

import queue
import sqlite3
from contextlib import closing

import pytest
from conftest import PATIENCE

from leasehold import Actor, Child, Failure, Permanent, Task, Worker
from leasehold.testing import Engine

alert = Task("alert", Failure, lane="alerts")


def test_a_hook_hears_of_a_failure_after_its_undo_of_an_expiry_and_of_a_message(leasehold):
    worker, told, order = Worker(), queue.SimpleQueue(), Task("order", after_failure=alert)
    worker.on(alert)(lambda failure: told.put(failure))
    worker.on("release")(lambda _: told.put("undone"))

    @worker.on(order)
    def run(_, steps):
        steps.run("hold", lambda _: 1, undo=lambda _: Child("release"))
        raise Permanent("no stock", category="stock")

    class Cart(Actor, name="cart", after_failure=alert):
        def add(self) -> None:
            raise Permanent("full")

    worker.actor(Cart)
    leasehold.start(worker)
    id = leasehold.client.submit(order, tags={"shop.order": "1"}).id
    assert told.get(timeout=PATIENCE) == "undone"
    failure = told.get(timeout=PATIENCE)
    assert (failure.execution_id, failure.category, failure.tags) == (id, "stock", {"shop.order": "1"})
    assert "no stock" in failure.reason
    leasehold.client.submit(order, lane="nobody", deadline=0.01, after_failure=None).wait()
    id = leasehold.client.submit(order, lane="nobody", deadline=0.01).id
    failure = told.get(timeout=PATIENCE)
    assert (failure.execution_id, failure.outcome, failure.category) == (id, "expired", None)
    leasehold.client.actor(Cart, "ann").tell(Cart.add)
    assert told.get(timeout=PATIENCE).tags == {"mailbox.address": "cart/ann"}


def test_a_hook_that_could_not_run_is_refused_with_its_task():
    for hook, cause in [
        (Task("a", after_failure="b"), "cannot have the option after_failure"),
        (Task("a", ordered_by="k"), "cannot have the option ordered_by"),
        (Task("a", int), "must take a Failure"),
    ]:
        with pytest.raises(ValueError, match=cause):
            Task("t", after_failure=hook)


def test_within_refuses_a_hook_that_the_inbox_would_drop(tmp_path):
    with Engine(db=tmp_path / "s.db") as engine, closing(sqlite3.connect(tmp_path / "s.db", PATIENCE)) as within:
        engine.client.submit("t", within=within, after_failure=alert)
        with pytest.raises(ValueError, match="priority"):
            engine.client.submit("t", within=within, after_failure=Task("a", priority=9001))
