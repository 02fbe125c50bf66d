"""The deadlines of a store's calls, and how many run at once. nightly_s3.py has a real server."""

import asyncio
import threading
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

    yield SimpleNamespace(put=hang, get=hang, list=hang, delete=hang, called=called)
    ended.set()


def test_each_unanswered_call_times_out_and_its_retry_gets_longer(silent, monkeypatch):
    for name in "CALL_SECONDS", "LIST_SECONDS", "_CHECK_SECONDS":
        monkeypatch.setattr(transfers, name, 0.01)
    store = Codec(store=silent)._store
    calls = store.list, lambda: store.put("a", b""), lambda: store.get("a"), lambda: store.delete("b")
    for call, seconds in zip(calls, [0.01, 0.01, 0.02, 0.01], strict=True):
        with pytest.raises(TimeoutError, match=f"timed out after {seconds} s"):
            call()


@pytest.mark.parametrize("payload", [LARGE, ""], ids=["download", "upload"])
def test_a_cancel_frees_the_slot_of_an_unanswered_transfer(silent, tmp_path, monkeypatch, payload):
    monkeypatch.setattr(transfers, "CALL_SECONDS", 10 * PATIENCE)
    with serve(tmp_path) as url, Client(url, codec=Codec(store=Folder(tmp_path))) as client:
        worker = Worker(url=url, codec=Codec(store=silent), slots=1, lease=3)
        worker.on("large")(lambda _: LARGE)
        worker.on("small")(lambda _: 1)
        with working(worker):
            stuck = client.submit("large", payload)
            assert silent.called.wait(PATIENCE)
            stuck.cancel()
            assert client.submit("small").result(PATIENCE) == 1


def test_sixteen_objects_move_at_once_and_keep_their_places(tmp_path):
    class Together(Folder):
        def put(self, name, data):
            barrier.wait()
            super().put(name, data)

        def get(self, name):
            barrier.wait()
            return super().get(name)

    async def handler(_, steps):
        async def keep(index):
            async def body(_):
                return values[index]

            await steps.run(str(index), body)

        await asyncio.gather(*map(keep, range(16)))

    barrier = threading.Barrier(16, timeout=PATIENCE)
    values = [f"{index}{LARGE}" for index in range(16)]
    codec = Codec(store=Together(tmp_path))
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
