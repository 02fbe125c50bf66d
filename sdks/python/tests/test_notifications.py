"""Waits whose worker is interrupted while it notifies the senders of signals."""

import asyncio
import queue

import pytest
from conftest import PATIENCE, start, working

from leasehold import Wait, Worker
from leasehold.steps import suspend

with_keys = pytest.mark.parametrize("keys", [["ann"], ["ann", "ben"]])


def waiting_for(keys, tell):
    async def handler(steps):
        resumed = await steps.wait("vote", Wait.quorum(len(keys), keys, tell=tell))
        return [signal.key for signal in resumed.signals]

    return handler


@with_keys
def test_the_next_worker_sends_the_same_waitpoints_and_keeps_earlier_votes(leasehold, keys):
    sent, calls = queue.Queue(), []

    async def hang_once(waitpoints):
        calls.append(waitpoints)
        sent.put(waitpoints)
        if len(calls) == 1:
            await asyncio.Event().wait()

    run = start(leasehold, waiting_for(keys, hang_once))
    first = sent.get(timeout=PATIENCE)
    for key in keys[:-1]:
        run.approve(key, by=key)

    leasehold.client.call("revoke_lease", execution_id=run.id)
    assert sent.get(timeout=PATIENCE) == first
    leasehold.client.signal(first[-1], "approved")
    assert (run.result(), len(calls)) == (keys, 2)


def hanging(sent):
    async def tell(waitpoints):
        sent.put(waitpoints)
        await asyncio.Event().wait()

    return tell


@with_keys
def test_a_shutdown_keeps_the_waitpoints(leasehold, keys):
    sent = queue.Queue()
    first_worker = Worker(url=leasehold.url)
    first_worker.on("t")(waiting_for(keys, hanging(sent)))
    run = leasehold.client.submit("t")
    with working(first_worker):
        first = sent.get(timeout=PATIENCE)

    leasehold.stub("t", waiting_for(keys, sent.put))
    leasehold.start(Worker())
    assert sent.get(timeout=PATIENCE) == first
    for waitpoint in first:
        leasehold.client.signal(waitpoint, "approved")
    assert run.result() == keys


def test_a_hung_notification_does_not_hold_up_a_wait_that_has_ended(leasehold, monkeypatch):
    monkeypatch.setattr(suspend, "END_CHECK_INTERVAL", 0.05)
    sent = queue.Queue()
    run = start(leasehold, waiting_for(["ann", "ben"], hanging(sent)))
    for waitpoint in sent.get(timeout=PATIENCE):
        leasehold.client.signal(waitpoint, "approved")
    assert (run.result(), sent.empty()) == (["ann", "ben"], True)


def test_a_hung_notification_does_not_hold_up_the_timeout_of_its_wait(leasehold, monkeypatch):
    monkeypatch.setattr(suspend, "END_CHECK_INTERVAL", 0.05)

    async def handler(steps):
        wait = Wait.quorum(1, ["ann", "ben"], tell=hanging(queue.Queue()), timeout=0.1)
        return (await steps.wait("vote", wait)).is_timed_out

    assert start(leasehold, handler).result() is True


def test_a_wait_with_one_waitpoint_closes_if_it_is_cancelled_during_its_notification(leasehold):
    async def handler(steps):
        async def give_up(_):
            limit.reschedule(0)
            await asyncio.Event().wait()

        with pytest.raises(TimeoutError):
            async with asyncio.timeout(None) as limit:
                await waiting_for(["ann"], give_up)(steps)
        await steps.sleep("later", 3600)

    run = start(leasehold, handler)
    leasehold.advance()
    assert run.status()["public_state"] == "delayed"
    assert leasehold.client.call("read_suspension", execution_id=run.id)["closed"]


@pytest.mark.parametrize("afterwards", ["step", "return", "raise"])
def test_a_wait_with_several_waitpoints_suspends_even_if_it_is_cancelled(leasehold, afterwards):
    calls = []

    async def handler(steps):
        async def give_up(_):
            calls.append("tell")
            limit.reschedule(0)
            await asyncio.Event().wait()

        try:
            async with asyncio.timeout(None) as limit:
                return await waiting_for(["ann", "ben"], give_up)(steps)
        except TimeoutError:
            if afterwards == "raise":
                raise
            if afterwards == "step":
                await steps.run("without-a-quota-slot", lambda _: calls.append("step"))

    run = start(leasehold, handler)
    leasehold.advance()
    assert run.status()["public_state"] == "suspended"
    for key in "ann", "ben":
        run.approve(key, by=key)
    assert (run.result(), calls) == (["ann", "ben"], ["tell"])


@with_keys
def test_votes_survive_a_deploy_that_adds_an_earlier_wait(leasehold, keys):
    sent = queue.Queue()
    old_worker = Worker(url=leasehold.url)
    old_worker.on("t")(waiting_for(keys, hanging(sent)))
    run = leasehold.client.submit("t")
    with working(old_worker):
        first = sent.get(timeout=PATIENCE)
        for key in keys[:-1]:
            run.approve(key, by=key)

    async def new_code(steps):
        await steps.wait("added", Wait.approval())
        return await waiting_for(keys, sent.put)(steps)

    leasehold.stub("t", new_code)
    leasehold.start(Worker())
    leasehold.advance()
    leasehold.client.signal(first[-1], "approved")
    assert run.status()["public_state"] == "suspended"

    run.approve("added")
    assert (run.result(), sent.get_nowait()) == (keys, first)
