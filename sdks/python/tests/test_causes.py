"""The causes of refusals and of progress, with this server and with an older one."""

import queue

import pytest
from conftest import PATIENCE, forward, working

from leasehold import Client, Refused, Worker
from leasehold.codec import Codec, Encryption


@pytest.mark.parametrize(
    ("envelope", "cause", "field"),
    [
        ({"error": "other words", "fault": {"cause": "id_taken", "field": "execution_id"}}, "id_taken", "execution_id"),
        ({"error": "invalid JSON: unknown field `nmae`; did you mean `name`?"}, "unknown_field", "nmae"),
        ({"error": "partition_id: partition 9, below 4"}, "unknown_partition", "partition_id"),
        ({"error": "invalid_input: timeout_at_in_past"}, "timeout_in_past", "timeout_at"),
        ({"error": 'name: "timeout_at_in_past"'}, None, None),
    ],
)
def test_a_refusal_has_its_cause_and_field(envelope, cause, field):
    refusal = Refused(400, {"code": "invalid_input", **envelope})
    assert (refusal.cause, refusal.field) == (cause, field)


def test_a_fault_of_the_codec_goes_with_its_cause_and_with_its_first_words_to_an_older_server(leasehold, mock_server):
    reports = queue.Queue()

    def older(path, body):
        if path.endswith("/progress"):
            reports.put(body)
            if "cause" in body:
                return 422, {"code": "invalid_input", "error": "invalid JSON: unknown field `cause`"}
        return forward(leasehold.url, path, body)

    with Client(leasehold.url, codec=Codec(Encryption({"a": "0" * 64}, current="a"))) as client:
        client.submit("t", "secret")
    worker = Worker(url=mock_server(older))
    worker.on("t")(lambda payload: payload)
    with working(worker):
        first = reports.get(timeout=PATIENCE)
        second = reports.get(timeout=PATIENCE)
    assert (first["cause"], second.get("cause")) == ("codec_failing", None)
    assert second["message"] == f"it waits for its worker's codec: {first['message']}"
