"""Slow and unanswered calls of a store, and how many run at once. nightly_s3.py has a real server."""

import asyncio
import base64
import json
import sqlite3
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from types import SimpleNamespace

import pytest
from conftest import PATIENCE, serve, start, working

from leasehold import Client, Worker
from leasehold.codec import Codec, Folder, transfers
from leasehold.testing import Engine

LARGE = "x" * 40_000


@pytest.fixture
def silent():
    """A store that does not respond before the end of the test."""
    called = threading.Event()
    ended = threading.Event()

    def hang(*_):
        called.set()
        ended.wait()

    yield SimpleNamespace(put=hang, get=hang, list=hang, delete=hang, called=called, ended=ended)
    ended.set()


@pytest.mark.parametrize("second", ["succeeds", "fails", "hangs"])
def test_a_stalled_transfer_is_repeated_and_its_first_try_still_counts(silent, monkeypatch, second):
    monkeypatch.setattr(transfers, "PATIENCE", 0.01)
    monkeypatch.setattr(transfers, "_CHECK_SECONDS", 0.01)
    repeats = threading.Semaphore(0)

    def work():
        if threading.current_thread().name != "leasehold-store":
            assert all(repeats.acquire(timeout=PATIENCE) for _ in range(2))
            return "first"
        if second == "succeeds":
            return "second"
        repeats.release()
        if second == "hangs":
            silent.get()
        raise OSError("busy")

    async def transfer():
        winner = await transfers.hedged(work, transfers.Waiter())
        repeats.release(2)
        return winner

    assert asyncio.run(transfer()) == ("second" if second == "succeeds" else "first")


def test_a_hung_first_try_holds_neither_the_executor_nor_the_process(silent):
    threads = []

    def hang():
        threads.append(threading.current_thread())
        silent.get()

    async def transfer():
        asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(1))
        threads.append(await transfers.hedged(threading.current_thread, transfers.Waiter()))
        hung = asyncio.create_task(transfers.hedged(hang, transfers.Waiter()))
        try:
            with ThreadPoolExecutor(1) as other:
                assert await asyncio.wrap_future(other.submit(silent.called.wait, PATIENCE))
            assert threads[1].daemon
            hung.cancel()
            threads.append(await transfers.hedged(threading.current_thread, transfers.Waiter()))
        finally:
            silent.ended.set()

    asyncio.run(asyncio.wait_for(transfer(), PATIENCE))
    assert threads[0] is threads[1] is not threads[2]
    for thread in threads:
        thread.join(PATIENCE)
        assert not thread.is_alive()


def test_a_custom_store_is_called_in_the_thread_of_a_blocking_client(leasehold):
    with closing(sqlite3.connect(":memory:")) as database:
        database.execute("CREATE TABLE objects (name, data)")
        store = SimpleNamespace(
            put=lambda *row: database.execute("INSERT INTO objects VALUES (?, ?)", row),
            get=lambda name: database.execute("SELECT data FROM objects WHERE name = ?", [name]).fetchone()[0],
        )
        with Client(leasehold.url, codec=Codec(store=store)) as client:
            for run in client.submit_many("t", [LARGE] * 3):
                payload = client.call("read_execution_context", execution_id=run.id)["input_payload"]
                assert json.loads(base64.b64decode(payload)) == LARGE


def test_unanswered_transfers_do_not_time_out_their_tasks(tmp_path):
    class Lossy(Folder):
        """Never answers the first request for an object."""

        def put(self, name, data):
            if len(data) >= len(LARGE):
                lose_first(name)
            super().put(name, data)

        def get(self, name):
            lose_first(name)
            return super().get(name)

    def lose_first(name):
        if name not in seen:
            seen.add(name)
            released.wait(PATIENCE)

    seen = set()
    released = threading.Event()
    with serve(tmp_path) as url, Client(url, codec=Codec(store=Folder(tmp_path))) as client:
        # The retry comes after a sixth of the lease, which is longer than the timeout.
        worker = Worker(url=url, codec=Codec(store=Lossy(tmp_path)), lease=24)
        worker.on("download")(lambda payload: len(payload))
        worker.on("upload")(lambda _, steps: len(steps.run("a", lambda _: LARGE)) * steps.run("b", lambda _: 1))
        with working(worker):
            runs = [client.submit("download", LARGE, timeout=3), client.submit("upload", timeout=3)]
            assert [run.result(PATIENCE) for run in runs] == [len(LARGE)] * 2
            assert [run.status()["current_attempt_index"] for run in runs] == [0, 0]
            released.set()


@pytest.mark.parametrize("payload", [LARGE, ""], ids=["download", "upload"])
def test_a_cancel_frees_the_slot_of_an_unanswered_transfer(silent, tmp_path, monkeypatch, payload):
    monkeypatch.setattr(transfers, "PATIENCE", 10 * PATIENCE)
    with serve(tmp_path) as url, Client(url, codec=Codec(store=Folder(tmp_path))) as client:
        worker = Worker(url=url, codec=Codec(store=silent), slots=1, lease=3)
        worker.on("large")(lambda _: LARGE)
        worker.on("small")(lambda _: 1)
        with working(worker):
            stuck = client.submit("large", payload)
            assert silent.called.wait(PATIENCE)
            stuck.cancel()
            assert client.submit("small").result(PATIENCE) == 1
            silent.ended.set()


def test_sixteen_objects_move_at_once_and_keep_their_places(tmp_path):
    def together(call):
        def wait_and_call(*arguments):
            barrier.wait()
            return call(*arguments)

        return wait_and_call

    async def handler(_, steps):
        async def keep(index):
            async def body(_):
                return values[index]

            await steps.run(str(index), body)

        await asyncio.gather(*map(keep, range(16)))

    barrier = threading.Barrier(16, timeout=PATIENCE)
    values = [f"{index}{LARGE}" for index in range(16)]
    store = Folder(tmp_path)
    store.put = together(store.put)
    store.get = together(store.get)
    codec = Codec(store=store)
    with Engine(codec=codec) as engine:
        run = start(engine, handler, worker=Worker(codec=codec))
        run.result()
        assert {int(entry["name"]): entry["value"] for entry in run.steps()} == dict(enumerate(values))


@pytest.mark.parametrize(("largest_bytes", "width"), [(40_000, 16), (10 << 20, 3), (50 << 20, 1)])
def test_fewer_large_values_move_at_once(largest_bytes, width):
    barrier = threading.Barrier(width, timeout=PATIENCE)

    def job():
        barrier.wait()
        return threading.current_thread()

    assert len(set(transfers.in_parallel([job] * 48, largest_bytes))) == width
