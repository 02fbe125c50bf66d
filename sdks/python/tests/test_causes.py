"""The causes of refusals and of progress."""

import queue

import pytest
from conftest import PATIENCE, forward, working

from leasehold import Client, Refused, Worker
from leasehold.codec import Codec, Encryption


def test_a_refusal_has_its_cause_and_field(leasehold):
    with pytest.raises(Refused) as refused:
        leasehold.client.call("create_execution", execution_kind="t", nmae="a")
    assert (refused.value.cause, refused.value.field) == ("unknown_field", "nmae")


def test_the_words_of_a_message_are_no_cause():
    refusal = Refused(400, {"code": "invalid_input", "error": "unknown field `nmae`"})
    assert (refusal.cause, refusal.field) == (None, None)


def test_a_fault_of_the_codec_is_reported_with_its_cause(leasehold, mock_server):
    reports = queue.Queue()

    def relay(path, body):
        if path.endswith("/progress"):
            reports.put(body)
        return forward(leasehold.url, path, body)

    with Client(leasehold.url, codec=Codec(Encryption({"a": "0" * 64}, current="a"))) as client:
        client.submit("t", "secret")
    worker = Worker(url=mock_server(relay))
    worker.on("t")(lambda payload: payload)
    with working(worker):
        assert reports.get(timeout=PATIENCE)["cause"] == "codec_failing"
