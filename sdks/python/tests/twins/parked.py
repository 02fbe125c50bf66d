"""Records the journal that a released SDK has at a row's first approval, and plants it for the present SDK.

In `sdks/python/tests`: PYTHONPATH=RELEASE/sdks/python/src:../../../tests/agents python -m twins.parked CASE_ID
"""

import json
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from provider import Provider
from table import ROWS, cases

import leasehold
from leasehold import Wait
from leasehold.testing import Engine
from twins.runner import Twin, submit

FOLDER = ROWS.with_name("parked")


def record(id):
    (case,) = (case for case in cases(id.partition("-")[0]) if case.id == id)
    with Provider() as provider, Engine() as engine, TemporaryDirectory() as folder:
        play = provider.play(case.script)
        twin = Twin(case, play.url, Path(folder), is_durable=True)
        run = submit(engine, twin, case.budget)
        engine.advance()
        (approval,) = engine.client.call("list_approvals")["items"]
        (waitpoint,) = engine.client.call("list_pending_waitpoints", execution_id=run.id)["waitpoints"]
        assert {entry["kind"] for entry in run.steps()} == {"result"}
        parked = {
            "version": leasehold.__version__,
            "results": [[entry["name"], entry.get("value")] for entry in run.steps()],
            "approval": [waitpoint["waitpoint_key"], approval["subject"]],
            "effects": [text for text, _ in twin.effects],
            "requests": play.bodies,
            "tokens": play.tokens,
        }
        run.cancel()
        parked["text"] = "".join(item.text for item in run.follow())
    FOLDER.mkdir(exist_ok=True)
    (FOLDER / f"{id}.json").write_text(json.dumps(parked, separators=(",", ":")) + "\n")


def plant(engine, twin, play, case):
    """Returns an execution that waits where the record ends. The provider and the twin have seen its calls."""
    parked = json.loads((FOLDER / f"{case.id}.json").read_text())

    async def earlier(ctx, steps):
        for name, value in parked["results"]:
            await steps.run(name, lambda _, value=value: value)
        await ctx.spend(twin.options["budget"], tokens=parked["tokens"])
        await ctx.emit(parked["text"])
        name, subject = parked["approval"]
        await steps.wait(name, Wait.approval(subject=subject))

    run = submit(engine, twin, case.budget, handler=earlier)
    engine.advance()
    engine.stub("twin", twin.run)
    for request in parked["requests"]:
        play.reply_to("/responses", request)
    play.tokens = parked["tokens"]
    twin.effects += [(text, None) for text in parked["effects"]]
    return run


if __name__ == "__main__":
    for id in sys.argv[1:]:
        record(id)
