"""Checks what running a page cannot show: recipes under kills, the autoscaler's manifest, and quoted messages."""

import json
import re
import runpy
import signal
import socket
import subprocess
import sys
from contextlib import closing
from datetime import timedelta
from http.client import HTTPConnection
from pathlib import Path

import pytest
from operations import ROOT
from test_docs import snippets

from leasehold import Child, Task, Transient, Worker
from leasehold.testing import find_binary

# A recipe's effects are its prints. This worker dies after each new one, before its outcome is stored.
DOOMED = """
import os, signal, recipe

def effect(*words):
    with open("effects", "r+") as effects:
        is_new = " ".join(words) not in effects.read()
        print(*words, file=effects)
    if is_new:
        os.kill(os.getpid(), signal.SIGKILL)

recipe.print = effect
recipe.worker.run()
"""


@pytest.fixture
def effects_under_kills(leasehold, tmp_path, monkeypatch):
    def run(page, kills):
        monkeypatch.chdir(tmp_path)
        Path("recipe.py").write_text(snippets(f"docs/recipes/{page}.md")[0])
        Path("effects").touch()
        for _ in range(kills):
            assert subprocess.run([sys.executable, "-c", DOOMED], timeout=120).returncode == -signal.SIGKILL
            # This only spares the wait for the dead worker's leases.
            for found in leasehold.client.call("search_executions", state="active")["items"]:
                leasehold.client.call("revoke_lease", execution_id=found["id"])
        effects = [tuple(line.split()) for line in Path("effects").read_text().splitlines()]
        leasehold.start(runpy.run_path("recipe.py", {"print": lambda *words: effects.append(words)})["worker"])
        leasehold.advance()
        assert effects[::2] == effects[1::2], "each effect is repeated once, under the same key"
        return effects[::2]

    return run


def test_the_saga_refunds_its_charge_under_kills(leasehold, effects_under_kills):
    leasehold.client.submit("order", "unicorn")
    effects = effects_under_kills("saga", kills=3)
    assert [action for action, _ in effects] == ["charge", "release", "refund"]
    assert effects[0][1] == effects[2][1]


def test_an_order_with_two_payments_ships_and_refunds_one_under_kills(leasehold, effects_under_kills):
    order = leasehold.client.submit("order", "A-1")
    for payment in "pay-1", "pay-2":
        order.send("paid", payment)
    assert [one[:2] for one in effects_under_kills("webhook", kills=2)] == [("shipping", "A-1"), ("refunded", "pay-2")]
    assert order.result() == "shipped"


def test_the_manifest_of_the_autoscaler_reads_the_demand(leasehold):
    page = (ROOT / "docs/recipes/scaling.md").read_text()
    path, field = re.search(r"url: http://leasehold\.default\.svc:7420(\S+)\s+valueLocation: (\w+)", page).groups()
    leasehold.client.submit("resize", 1, lane="images")
    with closing(HTTPConnection(leasehold.url.removeprefix("http://"))) as connection:
        connection.request("GET", path)
        assert json.load(connection.getresponse())[field] == 1


def test_troubleshooting_quotes_real_messages(leasehold, caplog):
    def fail(_):
        raise Transient("the bank is down")

    def command(*words):
        return subprocess.run(
            [find_binary(), *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        ).stdout

    client, worker = leasehold.client, Worker()
    worker.on(Task("mail", retries=3))(fail)

    @worker.on("order")
    async def order(fault, steps):
        while fault == "misuse":
            await steps.run("page", lambda _: 1)
        if fault == "topic":
            await steps.receive("payment", "paid")
        await steps.run("reserve", lambda _: 1, undo=lambda _: Child("mail"))
        await steps.run("charge", fail)

    leasehold.start(worker)
    client.create_quota("provider", max_concurrent=1)
    runs = [
        client.submit("order", "topic", quota="provider"),
        client.submit("order", "outage"),
        client.submit("mail", lane="mails"),
        client.submit("resize"),
    ]
    client.submit("mail")
    runs[0].send("payed", 1)
    for payload in "first", "second":
        client.submit("order", payload, idempotency_key="A-1")
    leasehold.advance(20)
    with pytest.raises(AssertionError, match="used twice"):
        client.submit("order", "misuse").wait()
    output = caplog.text + "".join(command("explain", run.id) for run in runs)
    leasehold.advance(timedelta(days=2))  # An undo is retried for about a day.
    output += command("explain", runs[1].id)
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        output += command("stats", f"--url=http://127.0.0.1:{deaf.getsockname()[1]}")

    quotes = re.findall(r"```text\n(.*)", (ROOT / "docs/troubleshooting.md").read_text())
    assert quotes
    for quote in quotes:
        assert re.search(".*".join(map(re.escape, quote.split("…"))), output), f"{quote}\nis not in\n{output}"
