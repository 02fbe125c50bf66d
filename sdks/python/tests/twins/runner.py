"""Plays one case plain or durable, and returns what a user can observe."""

import asyncio
import ssl
from functools import cache
from importlib import import_module
from pathlib import Path
from uuid import uuid4

from openai import AsyncOpenAI, DefaultAsyncHttpxClient
from pydantic_core import to_jsonable_python

import leasehold
from leasehold import ExecutionFailed, Step, Steps, StillRunning, Worker

REPLAYS_MAX = 3
VOTES_MAX = 20

# Each client would otherwise load the machine's certificates, which takes longer than a play.
NO_CERTIFICATES = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


class Twin:
    """The argument of an agent. It outlives the runs of a handler."""

    def __init__(self, case, url, folder, *, is_durable):
        self.is_durable = is_durable
        self.api = case.api
        self.prompt = case.prompt
        self.given = case.given
        self.options = {"budget": str(uuid4()), **case.options}
        self.url = url
        http = DefaultAsyncHttpxClient(verify=NO_CERTIFICATES, trust_env=False)
        self.client = AsyncOpenAI(base_url=url, api_key="none", max_retries=0, http_client=http)
        self.folder = folder
        self.kept = {}
        self.runs = 0
        self.asked = 0
        self.effects = []
        self.usage = None
        self.error = None
        self._agent = agent_of(case.framework, case.agent)
        self._votes = iter(case.votes)
        self._sleeps = 0

    def note(self, text):
        """Records an effect with its idempotency key."""
        step = Step.current()
        self.effects.append((text, step and step.idempotency_key()))
        return text

    def vote(self):
        """Returns the next vote."""
        self.asked += 1
        assert self.asked <= VOTES_MAX
        return next(self._votes, True)

    async def sleep(self):
        """Makes a durable play go on in a new run."""
        if self.is_durable:
            self._sleeps += 1
            await Steps.current().sleep(f"sleep {self._sleeps}", 60)

    async def run(self, steps=None):
        """Runs the agent. It is also the handler."""
        self.runs += 1
        self.error = None
        self._sleeps = 0
        try:
            return to_jsonable_python(await self._agent(self))
        except Exception as error:
            self.error = error
            raise

    def observed(self):
        return {"effects": self.effects, "asked": self.asked, "usage": to_jsonable_python(self.usage)}


@cache
def agent_of(framework, name):
    paths = sorted(Path(__file__).parent.glob(f"{framework}_*.py"))
    members = [getattr(import_module(f"twins.{path.stem}"), name, None) for path in paths]
    found = set(filter(asyncio.iscoroutinefunction, members))
    assert len(found) == 1, f"{framework} has {len(found)} agents named {name}"
    return found.pop()


def classes(error):
    return [kind.__name__ for kind in type(error).__mro__]


def play_plain(twin):
    try:
        outcome = {"answer": asyncio.run(twin.run())}
    except Exception as error:
        outcome = {"error": classes(error), "reason": str(error)}
    return outcome | twin.observed()


def submit(engine, twin, budget, *, rerun=False, handler=None):
    """Starts a worker with the twin's agent, and submits its task."""
    engine.client.create_budget(twin.options["budget"], tokens=budget)
    worker = Worker()
    worker.on("twin")(handler or twin.run)
    engine.start(worker, rerun=rerun)
    return engine.client.submit("twin", None)


def finish(engine, twin, run):
    """Votes and renews the budget until the execution ends."""
    budget = {"budget_id": twin.options["budget"]}
    seen = {"subjects": [], "replays": 0}
    while not seen.keys() & {"answer", "error"}:
        try:
            seen["answer"] = run.result()
        except StillRunning:
            if not (approvals := engine.client.call("list_approvals")["items"]):
                raise
            seen["subjects"].append(approvals[0]["subject"])
            (waitpoint,) = engine.client.call("list_pending_waitpoints", execution_id=run.id)["waitpoints"]
            (run.approve if twin.vote() else run.reject)(waitpoint["waitpoint_key"])
        except ExecutionFailed as failure:
            if failure.category == "budget_exceeded" and seen["replays"] < REPLAYS_MAX:
                seen["replays"] += 1
                engine.client.call("reset_budget", **budget)
                run.replay()
            else:
                seen.update(error=classes(twin.error or failure), category=failure.category, reason=failure.reason)
    items = list(run.follow())
    seen["text"] = leasehold.Transcript(items).text  # The SDK that records a parked journal lacks it.
    seen["frames"] = [item.text for item in items]
    seen["tokens"] = engine.client.call("get_budget_status", **budget)["usage"].get("tokens", 0)
    ended = {entry["name"] for entry in run.steps() if entry["kind"] in ("result", "error")}
    # Whether a run has a start step depends on which branches were running at that moment.
    seen["steps"] = sorted(name for name in ended if not name.endswith("/start"))
    return seen | twin.observed()
