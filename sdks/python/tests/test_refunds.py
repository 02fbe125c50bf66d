"""Counts the charges, refunds and shipments of orders that meet a bug, a crash or a replay."""

import sys
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from conftest import Program, eventually

from leasehold import Client, Execution, Refused
from leasehold.testing import Engine


class Shop:
    """Runs `refunds_worker.py`, and reads its effects."""

    def __init__(self, url: str, folder: Path) -> None:
        self.client = Client(url)
        self._folder = folder
        (folder / "effects").touch()

    @contextmanager
    def worker(self, release: str, *fatal: str) -> Iterator[Program]:
        """Runs a worker, and kills it at the end of the block."""
        command = [sys.executable, Path(__file__).with_name("refunds_worker.py"), release, *fatal]
        with Program(command, cwd=self._folder) as program:
            yield program

    def crash_after(self, effect: str, release: str, run: Execution[Any]) -> None:
        with self.worker(release, effect) as program:
            assert program.end() == 1
        self.client.call("revoke_lease", execution_id=run.id)

    def _lines(self) -> list[str]:
        return (self._folder / "effects").read_text().splitlines()

    def requests(self) -> Counter[str]:
        return Counter(line.split()[0] for line in self._lines())

    def effects(self) -> Counter[str]:
        """Counts what a provider does, which ignores a repeated idempotency key."""
        return Counter(line.split()[0] for line in set(self._lines()))


@pytest.fixture
def shop(leasehold: Engine, tmp_path: Path) -> Shop:
    return Shop(leasehold.url, tmp_path)


def parks(run: Execution[Any]) -> list[dict[str, Any]]:
    return [entry for entry in run.steps() if entry.get("category") == "step_misused"]


@pytest.mark.parametrize("cancels", [True, False])
@pytest.mark.parametrize("way_out", ["cancel", "undoes"])
def test_an_order_does_not_complete_with_both_a_charge_and_an_invoice(shop: Shop, cancels: bool, way_out: str) -> None:
    run = shop.client.submit("slow charge", cancels)
    with shop.worker("broken"):
        eventually(shop.effects)
        run.send("hurry")
        # The second park is that of a run which has only the journal to go by.
        eventually(lambda: len(parks(run)) >= 2)
    assert all('step "charge" took effect' in park["reason"] for park in parks(run))
    assert shop.requests() == {"charge": 1, "invoice": 1}

    if way_out == "cancel":
        run.cancel()
    with shop.worker("broken" if way_out == "cancel" else "fixed"):
        assert run.wait() == ("cancelled" if way_out == "cancel" else "completed")
        eventually(lambda: shop.effects()["refund"])
    assert shop.requests() == {"charge": 1, "invoice": 1, "refund": 1}


@pytest.mark.parametrize("part", ["result", "undo"])
def test_a_charge_that_cannot_be_stored_waits_for_a_promote(leasehold: Engine, shop: Shop, part: str) -> None:
    run = shop.client.submit("unstorable", part)
    with shop.worker("broken"):
        (park,) = eventually(lambda: parks(run))
    assert 'step "charge" has taken effect' in park["reason"]
    assert park.get("wake_at") is None
    leasehold.advance(7200)
    assert "step_unstored" in str(run.explain())
    assert shop.requests() == {"charge": 1}

    run.promote()
    shop.crash_after("charge", "fixed", run)
    with shop.worker("fixed"):
        run.result()
    assert (shop.requests(), shop.effects()) == ({"charge": 3, "ship": 1}, {"charge": 1, "ship": 1})


@pytest.mark.parametrize("place", ["handler", "step", "child", "child's payload", "restart", "result"])
def test_a_bug_refunds_nothing_and_the_fix_ships_the_order(shop: Shop, place: str) -> None:
    run = shop.client.submit("bug", place)
    shop.crash_after("charge", "broken", run)
    with shop.worker("broken") as program:
        program.line("parked until you deploy a fix")
        program.process.terminate()
        program.end()
    with shop.worker("fixed"):
        run.result()
    assert (shop.requests(), shop.effects()) == ({"charge": 2, "ship": 1}, {"charge": 1, "ship": 1})


def test_a_generated_id_survives_a_crash_in_the_first_step(shop: Shop) -> None:
    run = shop.client.submit("generated id", {})
    shop.crash_after("charge", "fixed", run)
    shop.crash_after("ship", "fixed", run)
    with shop.worker("fixed"):
        run.result()
    assert (shop.requests(), shop.effects()) == ({"charge": 2, "ship": 2}, {"charge": 1, "ship": 1})


def refunded_order(shop: Shop, *, has_undoes: bool) -> Execution[Any]:
    run = shop.client.submit("own refund", has_undoes)
    shop.crash_after("refund", "broken", run)
    with shop.worker("broken"):
        assert run.wait() == "failed"
    return run


def test_only_a_forced_replay_ships_after_an_ordinary_refund(shop: Shop) -> None:
    run = refunded_order(shop, has_undoes=False)
    for options, code in ({}, "unsafe_replay"), ({"force": True, "if_replays": 1}, "replayed_since"):
        with pytest.raises(Refused) as refused:
            run.replay(**options)
        assert refused.value.code == code
    assert shop.effects() == {"charge": 1, "refusal": 1, "refund": 1}

    run.replay(force=True, if_replays=0)
    with shop.worker("fixed"):
        run.result()
    assert shop.effects() == {"charge": 1, "refusal": 1, "refund": 1, "ship": 1}


def test_a_replay_does_not_ship_after_a_refund_that_lost_its_response(shop: Shop) -> None:
    run = refunded_order(shop, has_undoes=True)
    run.replay(force=True)
    with shop.worker("fixed"):
        assert run.wait() == "failed"
        assert shop.effects() == {"charge": 1, "refusal": 1, "refund": 1}

        run.replay(from_step="charge")
        run.result()
    assert shop.effects() == {"charge": 2, "refusal": 1, "refund": 1, "ship": 1}
