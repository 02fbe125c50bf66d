"""A support agent. It drafts an answer with a model, and sends it once a person has approved it."""

from dataclasses import dataclass, field
from uuid import UUID, uuid4

from leasehold import Client, Context, Execution, Permanent, Schedule, Steps, SubmitOptions, Task, Wait, Worker

import mocks


@dataclass
class Question:
    customer: str
    text: str
    id: UUID = field(default_factory=uuid4)


TURNS = "turns"
answer = Task("answer", Question, str, quota=TURNS)
digest = Task("digest")
worker = Worker("agent", step_defaults={"retries": 8, "timeout": 120})


def budget_of(customer: str) -> str:
    return f"tokens/{customer}"


def ask(client: Client, question: Question) -> Execution[str]:
    """Each customer has 1,000 tokens a month, and two questions at a time."""
    client.put_quota(TURNS, max_concurrent=2)
    client.create_budget(budget_of(question.customer), tokens=1000, reset_cron="@monthly", finish_started=True)
    once = SubmitOptions(idempotency_key=question.id, keep_key=True, refuse_different=True, quota_key=question.customer)
    return client.submit(answer, question, **once)


async def think(question: Question, prompt: str, ctx: Context) -> str:
    async with ctx.reserve(budget_of(question.customer), tokens=mocks.TOKENS_MAX) as reserved:
        tokens = []
        async for token in mocks.model(prompt):
            tokens.append(token)
            await ctx.emit(token)
        await reserved.settle(tokens=len(tokens))
    return "".join(tokens)


@worker.on(answer)
async def answer_question(question: Question, steps: Steps, ctx: Context) -> str:
    plan = await steps.run("plan", lambda step: think(question, f"Plan: {question.text}", ctx))
    draft: str = await steps.run("draft", lambda step: think(question, f"Answer: {plan}", ctx))
    if not (await steps.wait("review", Wait.approval())).is_approved:
        raise Permanent("the draft was rejected")
    await steps.run("send", lambda step: mocks.mail(question.customer, draft, step.idempotency_key()))
    return draft


@worker.on(digest)
async def send_digest(_: None, steps: Steps) -> None:
    await steps.run("send", lambda step: mocks.mail("support", "The day's answers", step.idempotency_key()))


worker.schedules("agent", [Schedule("nightly", digest, cron="0 2 * * *", time_zone="Europe/Berlin")])
