"""Three parallel agents with one prompt, in all three adapters: every finishing order, with a fault at each call.

One worker process takes all cases to their faults, and is killed. It may be of an earlier release. A worker of this
version then finishes them.
"""

import json
import os
import subprocess
import sys
import threading
from collections import Counter
from http.server import ThreadingHTTPServer
from itertools import permutations, product
from pathlib import Path

import pytest
import shop
from conftest import Program, eventually

pytestmark = pytest.mark.interop

SDKS = Path(__file__).parents[2]
RELEASES = {
    "0.3.0": "fff50b8c7167a5006275a8ddd1401bc7a71ccad8",
    "0.4.0": "b1a6734be7662d718522f92559436ca4198f8109",
    "0.6.0": "6885e63bd56b5da2c23e31e5fad4aaae56828ac2",
}
CUSTOMERS = ("ann", "bob", "cy")
CALLS = ("model", "tool", "answer")
FAULTS = [("429", "model"), ("429", "answer"), *(("kill", call) for call in CALLS)]


class Case:
    """Plays the provider and the tool's service for one execution."""

    def __init__(self, differs, order, victim, fault, killed):
        self.name = f"{differs}.{'-'.join(order)}.{victim}.{'-'.join(fault)}"
        self.fault, self._call = fault
        self.differs = differs
        self._order = order
        self._victim = victim
        self._killed = killed
        self._finished = {customer: threading.Event() for customer in CUSTOMERS}
        self.has_faulted = False
        self.answered = Counter()
        self.keys = set()

    def answer(self, worker, customer, route, body):
        if route == "done":
            self._finished[customer].set()
            return 200, b"ok"

        for earlier in self._order[: self._order.index(customer)]:
            self._finished[earlier].wait()
        call = "tool" if route == "tool" else "answer" if body["messages"][-1]["role"] == "tool" else "model"
        if call == "tool":
            self.keys.add((customer, body["key"]))

        if worker == "first" and (customer, call) == (self._victim, self._call):
            self.has_faulted = True
            if self.fault == "429":
                self._finished[customer].set()  # The execution parks only after the others have finished.
                return 429, {"error": {"message": "Slow down"}}, {"Retry-After": "3600"}
            self._killed.wait()
        if worker == "first" and self._killed.is_set():
            return 500, {}

        self.answered[customer, call] += 1
        return (200, customer.encode()) if call == "tool" else completion(customer, body)

    def release(self):
        for finished in self._finished.values():
            finished.set()


def completion(customer, request):
    request["messages"][0]["content"] = json.dumps([[["account", {}]]])
    response = shop.completion(request)
    if request.get("stream"):
        return 200, response.replace(b"Done", customer.encode())
    text = f"{customer} {request['messages'][-1]['content']}"
    return 200, json.dumps(response).replace("Done", text).encode(), {"Content-Type": "application/json"}


def start_worker(library, release, url, folder):
    folder.mkdir()
    sdks = SDKS
    if release in RELEASES:
        sources = ["git", "archive", RELEASES[release], "python/src", "typescript/src"]
        subprocess.run(["tar", "-x"], input=subprocess.check_output(sources, cwd=SDKS), cwd=folder, check=True)
        sdks = folder

    if library != "ai":
        command = [sys.executable, Path(__file__).with_name("customers_worker.py"), library, url]
        return Program(command, env=os.environ | {"PYTHONPATH": str(sdks / "python/src")})

    modules = SDKS / "typescript/node_modules"
    (folder / "node_modules").symlink_to(modules)
    bundle = [modules / ".bin/esbuild", SDKS / "typescript/interop/customers.js", "--bundle", "--format=esm"]
    bundle += [f"--alias:leasehold={sdks}/typescript/src/index.ts", f"--alias:leasehold/ai={sdks}/typescript/src/ai.ts"]
    subprocess.run([*bundle, "--packages=external", "--outfile=worker.mjs"], cwd=folder, check=True)
    return Program(["node", "worker.mjs", url], cwd=folder)


@pytest.mark.parametrize("release", ["current", *RELEASES])
@pytest.mark.parametrize("library", ["ai", "pydantic_ai", "openai_agents"])
def test_each_customer_gets_their_own_answer_and_no_call_repeats(
    leasehold, mock_server, tmp_path, monkeypatch, request, library, release
):
    killed = threading.Event()
    # The reverse order is the hardest, because later runs have responses while earlier ones have none.
    orders = permutations(CUSTOMERS) if release == "current" else [CUSTOMERS[::-1]]
    choices = [
        *product(["context"], orders, CUSTOMERS, FAULTS),
        *product(["model"], [CUSTOMERS[::-1]], CUSTOMERS, FAULTS),
    ]
    cases = [Case(*choice, killed) for choice in choices]
    request.addfinalizer(killed.set)
    for case in cases:
        request.addfinalizer(case.release)

    def answer(path, body):
        worker, id, customer, route = path.split("/")[1:5]
        return cases[int(id)].answer(worker, customer, route, body)

    def has_stopped(case):
        return case.has_faulted and (case.fault == "kill" or runs[case].status()["public_state"] == "delayed")

    monkeypatch.setattr(ThreadingHTTPServer, "request_queue_size", 512)
    url = mock_server(answer)
    runs = {}
    with start_worker(library, release, f"{url}/first", tmp_path / "first"):
        for id, case in enumerate(cases):
            runs[case] = leasehold.client.submit("customers", {"id": id, "differs": case.differs})
            eventually(lambda case=case: has_stopped(case))
    killed.set()

    for case, run in runs.items():
        if case.fault == "kill":
            leasehold.client.call("revoke_lease", execution_id=run.id)
    leasehold.advance(7200)
    with start_worker(library, "current", f"{url}/second", tmp_path / "second"):
        for run in runs.values():
            eventually(lambda run=run: run.status()["public_state"] in ("completed", "failed"))

    for case, run in runs.items():
        assert run.result() == [[f"{customer} {customer}", 20] for customer in CUSTOMERS], case.name
        assert case.answered == dict.fromkeys(product(CUSTOMERS, CALLS), 1), case.name
        assert len(case.keys) == len({key for _, key in case.keys}) == 3, case.name
