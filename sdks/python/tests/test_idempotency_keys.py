"""The keys of steps: the same in every SDK, and the same when a restore repeats the work."""

import asyncio
import json
import sqlite3
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest

from leasehold import Actor, Child, Permanent, Schedule, Task, Worker
from leasehold.codec import Codec, Encryption
from leasehold.steps import cache
from leasehold.steps.journal import Journal
from leasehold.steps.keys import KeySeed
from leasehold.testing import Engine

VECTORS = Path(__file__).parents[3] / "tests/sdks/vectors/idempotency_keys.json"
START = datetime(2030, 1, 1, 12, 30, tzinfo=UTC)
ORDERS = 10


def test_the_keys_are_those_of_the_other_sdks():
    for case in json.loads(VECTORS.read_bytes()):
        name = case["name"]
        forgotten = [{"kind": "result", "name": name}, {"kind": "forget", "from": 1}]
        restart = [*forgotten, {"kind": "forget", "floor": 1}] if case["has_restarted"] else []
        entries = restart + forgotten * case["forgotten_results"]
        journal = Journal(1)
        journal.extend(entry | {"seq": seq, "at": 0} for seq, entry in enumerate(entries, 1))

        seed = KeySeed(case, case["payload"].encode())
        assert seed.key(name, journal.generation(name).forgotten_results) == case["key"]


def test_a_worker_with_a_lost_lease_does_not_read_past_the_restart_of_another():
    entries = [{"seq": 1, "floor": 1}, {"seq": 2}, {"seq": 3, "floor": 1}, {"seq": 4}]

    async def repeat(*_):
        return {"items": entries}

    lease = SimpleNamespace(id="a", task={"steps": {"length": 1}}, repeat=repeat)
    assert asyncio.run(cache.read(lease, 0)) == entries[:2]


def shop(codec, keys):
    """Returns a worker that notes the key of every effect."""
    worker = Worker(codec=codec)

    def effect(steps, *label, **options):
        return steps.run("effect", lambda step: keys.append((label, step.idempotency_key())), **options)

    @worker.actor
    class Wallet(Actor, name="wallet"):
        async def debit(self, number: int, steps) -> None:
            await effect(steps, "ask", number)
            self.tell(Task("leaf"), ["tell", number])
            self.remind("fee", Wallet.fee, number, after=1)

        async def fee(self, number: int, steps) -> None:
            await effect(steps, "reminder", number)

    @worker.on("order")
    async def order(number, steps):
        cents = await steps.receive("go", "go")
        await effect(steps, "order", number, undo=lambda _: Child("leaf", ["refund", number]))
        await steps.call("ship", "ship", number)
        await steps.call("tip", "leaf", ["tip", number, cents])
        await steps.ask("debit", Wallet.at(str(number)), Wallet.debit, number, undo=None)
        raise Permanent("no stock")

    @worker.on("ship")
    async def ship(number, steps):
        await effect(steps, "child", number)
        await steps.call("label", "leaf", ["grandchild", number], spread=True)

    @worker.on("leaf")
    async def leaf(label, steps):
        await effect(steps, *label)

    return worker


@pytest.mark.parametrize("codec", [None, Codec(Encryption({"k": "ab" * 32}, current="k"))], ids=["plain", "encrypted"])
def test_a_restore_keeps_the_keys_of_all_work_whose_payload_is_the_same(codec, tmp_path):
    with Engine(db=tmp_path / "lost.db", now=START, codec=codec) as engine:
        engine.start(shop(codec, []))
        orders = [engine.client.submit("order", number).id for number in range(ORDERS)]
        engine.client.put_schedule(Schedule("hourly", "leaf", ["schedule"], cron="0 * * * *"))
        engine.advance()
    with (
        closing(sqlite3.connect(tmp_path / "lost.db")) as store,
        closing(sqlite3.connect(tmp_path / "restored.db")) as backup,
    ):
        store.backup(backup)

    def finish(db, minutes, tip):
        keys = []
        with Engine(db=tmp_path / db, now=START + timedelta(minutes=minutes), codec=codec) as engine:
            engine.start(shop(codec, keys))
            for order in orders:
                engine.client.execution(order).send("go", tip)
            engine.advance(timedelta(minutes=30))
        assert len({key for _, key in keys}) == len(dict(keys)) == 8 * ORDERS + 1
        return dict(keys)

    lost = finish("lost.db", minutes=10, tip=1)
    restored = finish("restored.db", minutes=31, tip=2)
    for label, key in restored.items():
        if label[0] == "tip":
            assert key not in lost.values()
        else:
            assert key == lost[label], label
