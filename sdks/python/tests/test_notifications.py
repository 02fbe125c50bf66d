"""Waits whose worker is interrupted while it notifies the senders of signals."""

import asyncio
import queue

import pytest
from conftest import PATIENCE, forward, start

from leasehold import Wait, Worker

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


@with_keys
def test_a_wait_notifies_its_senders_through_an_older_server(leasehold, mock_server, keys):
    sent, refused = queue.Queue(), []

    def relay(path, body):
        if "notification" not in (body or {}):
            return forward(url, path, body)
        refused.append(body["notification"])
        return 400, {"code": "invalid_input", "error": "unknown field `notification`"}

    url, leasehold.url = leasehold.url, mock_server(relay)
    leasehold.stub("t", waiting_for(keys, sent.put))
    leasehold.start(Worker())
    run = leasehold.client.submit("t")
    for waitpoint in sent.get(timeout=PATIENCE):
        leasehold.client.signal(waitpoint, "approved")
    assert (run.result(), refused) == (keys, ["started"])
