"""Which refusals fail a step, and how often its body runs."""

import asyncio

import pytest
from conftest import eventually, forward, serve, working

from leasehold import Actor, AsyncClient, Child, Client, ExecutionFailed, StepFailed, Task, Wait, Worker

TOKEN = "0123456789abcdef0123"
SHOP = {"role": "worker", "namespace": "shop"}


def test_a_key_that_may_not_submit_the_undo_parks_after_one_charge(tmp_path):
    async def check(cause, terms, namespace, lane):
        root, charges = AsyncClient(url, token=TOKEN), []
        key = await root.call("create_api_key", name=cause, **terms)
        worker = Worker(url=url, token=key["secret"], lanes=[f"shop:{cause}"])

        @worker.on("order")
        def order(steps):
            with pytest.raises(StepFailed, match=cause):
                steps.call("mail", "mail", lane=lane)
            steps.run("charge", charges.append, undo=lambda _: Child("refund", lane=lane))

        def park(id):
            with Client(url, token=TOKEN) as client:
                entries = client.execution(id).steps
                return eventually(lambda: [one for one in entries() if one.get("category") == "step_misused"])[0]

        async with worker.lifespan():
            run = await root.submit("order", lane=f"shop:{cause}", namespace=namespace)
            reason = (await asyncio.to_thread(park, run.id))["reason"]
        assert reason.startswith('step "charge" has taken effect')
        assert cause in reason
        return len(charges)

    async def check_all():
        return await asyncio.gather(
            check("namespace", SHOP, None, None),
            check("billing", SHOP, "shop", "billing"),
            check("submit", {"scopes": ["read", "payloads", "work"]}, None, None),
        )

    with serve(tmp_path, http__token=TOKEN, store__kind="memory") as url:
        assert asyncio.run(check_all()) == [1] * 3


def test_a_key_that_may_not_tell_fails_the_message_and_stores_nothing(tmp_path):
    class Cart(Actor, name="shop:cart"):
        count: int = 0

        def add(self, lane: str) -> None:
            self.count += 1
            self.tell(Task("mail"), lane=lane)

    with serve(tmp_path, store__kind="memory", http__token=TOKEN) as url:
        token = Client(url, token=TOKEN).call("create_api_key", name="shop", **SHOP)["secret"]
        worker, cart = Worker(url=url, token=token), Client(url, token=token).actor(Cart, 1)
        worker.actor(Cart)
        with working(worker):
            cart.ask(Cart.add, "shop:mail")
            with pytest.raises(ExecutionFailed, match="cannot submit to the lane"):
                cart.ask(Cart.add, "other:mail")
        assert cart.state().count == 1


def test_refused_frames_repeat_no_body(leasehold):
    bodies = []
    leasehold.stub("t", lambda steps, ctx: steps.run("ask", lambda _: bodies.append(ctx.emit("a", type="x" * 5000))))
    leasehold.start(Worker())
    with pytest.raises(ExecutionFailed) as failed:
        leasehold.client.submit("t").result()
    assert (len(bodies), failed.value.category) == (1, "step_refused")


def test_a_full_store_and_a_refused_key_fail_no_step(leasehold, mock_server):
    full = 429, {"code": "resource_exhausted", "error": "full", "facts": {"subject": "store"}}
    revoked, closed = (401, {"code": "unauthorized", "error": "no"}), (403, {"code": "read_only", "error": "no"})
    refusals, bodies = {"frames": [full] * 2, "progress": [revoked], "suspend": [closed]}, []

    def proxy(path, body):
        waiting = refusals.get(path.rpartition("/")[2])
        return waiting.pop() if waiting else forward(url, path, body)

    async def handler(steps, ctx):
        await steps.run("ask", lambda _: bodies.append(1) or ctx.emit("a"), retries=0)
        await steps.run("report", lambda _: ctx.progress(50), retries=0)
        return (await steps.wait("vote", Wait.approval(timeout=3600))).how

    url, leasehold.url = leasehold.url, mock_server(proxy)
    leasehold.stub("t", handler)
    leasehold.start(Worker())
    run = leasehold.client.submit("t")
    assert (run.result(), bodies, any(refusals.values())) == ("timed_out", [1], False)
    assert "error" not in [entry["kind"] for entry in run.steps()]


def test_an_approval_has_its_subject(leasehold):
    worker = Worker()
    worker.on("t")(lambda subject, steps: steps.wait("vote", Wait.approval(subject=subject)))
    runs = leasehold.client.submit_many("t", [{"cents": 5}, "ü" * 3000])
    with working(worker):
        short, long = [eventually(lambda run=run: run.explain().get("approval")).get("subject", "") for run in runs]
    assert (short, long[:1]) == ('{"cents":5}', "ü")
