"""The methods and states of actors, in both styles."""

import asyncio
from datetime import UTC, datetime
from typing import Any
from uuid import UUID, uuid4

import pytest
from conftest import PATIENCE, eventually, finishes, forward, working
from pydantic import BaseModel, Field, SecretStr, model_validator

from leasehold import (
    Actor,
    AsyncClient,
    Child,
    Client,
    ExecutionFailed,
    Permanent,
    Refused,
    Task,
    Transient,
    Wait,
    Worker,
    method,
)


class Line(BaseModel):
    value: int = 0


class Log(Actor, name="log", schema=2):
    lines: list[Line] = Field(default_factory=list)
    note: Any = None
    secret: SecretStr | None = None

    @classmethod
    def migrate(cls, schema, state):
        return {"lines": [{"value": value} for value in state["values"]]}

    @model_validator(mode="after")
    def check(self):
        return self

    @method(pure=True)
    def add(self, value: int = 1) -> int:
        self.lines.append(Line(value=value))
        if value < 0:
            raise Permanent("negative", category="sign") if value == -1 else KeyError(value)
        return len(self.lines)

    @method(pure=True)
    async def own_id(self) -> str:
        return self.ctx.id

    def blocking(self, steps): ...
    async def awaiting(self, steps): ...


def serving(*actors, **options):
    worker = Worker(**options)
    for actor in actors:
        worker.actor(actor)
    return worker


@pytest.fixture
def log(leasehold):
    leasehold.start(serving(Log))
    return leasehold.client.actor(Log, "a/b &ü")


def failure(call, *arguments):
    with pytest.raises(ExecutionFailed) as failed:
        call(*arguments)
    return failed.value


def test_a_wrong_definition_or_call_is_refused_with_its_remedy():
    for members, remedy in [
        ({"two": lambda self, a, b: 0}, "at most one argument"),
        ({"late": lambda self, steps, a: 0}, "followed by steps"),
        ({"delete": lambda self: 0}, "rename the method"),
        ({"then": lambda self: 0}, "rename the method"),
        ({"a": method(pure=True)(lambda self, steps: 0)}, "cannot use steps"),
        ({"migrate": lambda self, schema, state: 0}, "@classmethod"),
        ({"__annotations__": {"count": int}}, "needs a default"),
    ]:
        with pytest.raises(TypeError, match=remedy):
            type(Actor)("Wrong", (Actor,), {"__module__": __name__, **members}, name="wrong")
    log = Client().actor(Log, 7)
    for call, remedy in [
        (lambda: log.ask("check"), "its methods are add, own_id"),
        (lambda: log.ask(Log.own_id, 1), "takes no argument"),
        (lambda: log.tell(Log.add, "x"), "invalid payload for 'log.add'"),
        (lambda: log.tell(Log.add, delay=1), "unknown option"),
        (lambda: Log.at(None), "got NoneType"),
        (lambda: Log.at(""), "1 to 256"),
        (lambda: Log().delete(), "only a copy of the state"),
    ]:
        with pytest.raises((TypeError, ValueError, RuntimeError), match=remedy):
            call()


def test_a_state_that_would_change_on_its_way_fails_the_method_and_names_the_field(leasehold, log):
    assert log.ask(Log.add) == leasehold.client.actor("log", 1).ask("add") == 1
    for field, value, named in [
        ("note", {"at": datetime.now(UTC)}, "note.at would be read back"),
        ("note", object(), "note: Unable to serialize"),
        ("note", "x" * 1_000_000, "payload_too_large"),
        ("lines", ["x"], "lines.0"),
        ("secret", SecretStr("x"), "secret would be read back"),
    ]:
        leasehold.stub(Log.blocking, lambda self, _=None, pair=(field, value): setattr(self, *pair))
        assert named in failure(log.ask, Log.blocking).reason
    assert log.state() == Log(lines=[Line(value=1)])


def test_a_state_is_migrated_keeps_unknown_members_and_is_deleted(leasehold, log, caplog):
    plain, states = leasehold.client.actor("log", log.address.key), log.watch()
    assert next(states).version is None
    leasehold.set_state(log.address, {"values": [5]}, schema=1)
    assert next(states).state.lines == [Line(value=5)]
    assert (log.ask(Log.add), "values" in plain.state()) == (2, False)
    leasehold.set_state(log.address, {"newer": {"value": 2**63 + 1}})
    assert [log.ask(Log.add), log.ask(Log.add), plain.state()["newer"]] == [1, 2, {"value": 2**63 + 1}]
    assert caplog.text.count("does not declare, which are preserved: newer") == 1
    leasehold.stub(Log.blocking, lambda self: self.delete())
    log.ask(Log.blocking)
    assert next(one for one in states if one.version is None).state == Log()


def test_a_default_is_stored_only_if_it_varies(leasehold, log):
    class Session(Actor, name="session"):
        id: UUID = Field(default_factory=uuid4)

        def get(self) -> "Session":
            return self

    leasehold.start(serving(Session))
    session = leasehold.client.actor(Session, 1)
    assert session.ask(Session.get) == session.ask(Session.get)
    log.ask(Log.blocking)
    assert next(log.watch()).version is None


def test_a_state_that_cannot_be_used_parks_until_it_is_mended(leasehold):
    cases = {
        "schema version 3": ({}, 3),
        "lose lines.0.more": ({"lines": [{"more": 1}]}, 2),
        "lines: ": ({"lines": 1}, 2),
    }
    with working(serving(Log)):
        for cause, (state, schema) in cases.items():
            leasehold.set_state(Log.at(cause), state, schema=schema)
            run = Client().actor(Log, cause).submit(Log.add)
            assert cause in eventually(run.steps)[0]["reason"]
            leasehold.set_state(Log.at(cause), Log())
            leasehold.advance(60)
            assert run.result(PATIENCE) == 1


def test_pure_messages_share_a_finish_and_each_keeps_its_own_outcome(leasehold, mock_server, monkeypatch):
    def relay(path, body):
        for finish in finishes(path, body):
            sizes.append(len(finish["messages"]))
            if sizes == [1, 3]:
                runs[3].cancel()  # The finish is stale now.
        return forward(leasehold.url, path, body)

    monkeypatch.setattr("leasehold._worker.method.BATCH_TIME", PATIENCE)
    log, sizes = Client().actor(Log, 1), []
    runs = [log.submit(Log.add, value) for value in (0, 1, 2, 3, -1, 5, -1, 7, -2, 9, 10)]
    last = log.submit(Log.own_id)
    with working(serving(Log, url=mock_server(relay))):
        assert last.result(PATIENCE) == last.id
    assert [line.value for line in log.state().lines] == [0, 1, 2, 5, 7, 9, 10]
    assert [failure(runs[at].result).category for at in (4, 6, 8)] == ["sign", "sign", "KeyError"]
    assert (sizes[:5], runs[7].result()) == ([1, 3, 1, 3, 2], 5)


def test_a_stale_finish_runs_the_method_again_but_not_its_steps(leasehold, log):
    def edit(step):
        edits.append(leasehold.set_state(log.address, Log(lines=[Line()])))

    edits = []
    leasehold.stub(Log.blocking, lambda self, steps: steps.run("edit", edit) or self.add())
    assert (log.ask(Log.blocking), len(edits)) == (2, 1)


@pytest.mark.parametrize("target", [Log.blocking, Log.awaiting])
def test_a_misuse_fails_the_message_with_its_line_and_stores_the_undo_first(leasehold, target):
    async def awaiting(self, steps):
        await code(self, steps)

    undone, client = [], Client() if target is Log.blocking else AsyncClient()
    leasehold.stub("undo", undone.append)
    leasehold.stub(target, awaiting if target is Log.awaiting else lambda self, steps: code(self, steps))
    leasehold.start(serving(Log))
    log = leasehold.client.actor(Log, 1)
    for remedy, code in {  # noqa: B007
        "state changes in": lambda me, steps: steps.run("a", lambda _: me.add(), undo=lambda n: Child("undo", n)),
        "tells in the body": lambda me, steps: steps.run("a", lambda _: me.tell(Log.add)),
        "holds_key": lambda me, steps: steps.wait("a", Wait.approval()),
        "another method": lambda me, steps: steps.receive("a", "topic"),
        "restart would block": lambda me, steps: steps.restart(),
        "would send the message": lambda me, steps: steps.tell("a", Log.at(2), Log.add),
        "steps.ask": lambda me, steps: client.actor(Log, 2).tell(Log.add),
        "directly": lambda me, steps: steps.run("a", lambda _: client.actor(Log, 1).ask(Log.add)),
    }.items():
        failed = failure(log.ask, target)
        assert (failed.category, remedy in failed.reason, __file__ in failed.reason) == ("actor_misused", True, True)
    leasehold.advance()
    assert (undone, log.state(), leasehold.client.actor(Log, 2).state()) == ([1], Log(), Log())


def test_a_method_may_change_its_state_beside_a_running_body(leasehold, log):
    async def awaiting(self, steps):
        async def quick():
            self.add(await steps.run("quick", lambda _: 4))
            changed.set()

        changed = asyncio.Event()
        await asyncio.gather(steps.run("slow", lambda _: changed.wait()), quick())

    leasehold.stub(Log.awaiting, awaiting)
    log.ask(Log.awaiting)
    assert log.state().lines == [Line(value=4)]


def test_a_rejection_passes_through_steps_and_asks_and_poison_fails_the_test(leasehold, log):
    for code in [
        lambda self, steps: steps.run("a", lambda _: Log().add(-1)),
        lambda self, steps: steps.ask("a", Log.at(2), Log.add, -1, undo=None),
    ]:
        leasehold.stub(Log.blocking, code)
        assert failure(leasehold.client.execution(log.tell(Log.blocking)).result).category == "sign"
    leasehold.client.actor("log", log.address.key).tell("add", "unreadable", retries=1)
    with pytest.raises(AssertionError, match=r"has paused the mailbox log/a/b.*invalid payload"):
        log.ask(Log.add)


def test_the_steps_of_a_tell_are_retried_for_long_and_their_readers_get_marks(leasehold, log):
    def blocking(self, steps):
        steps.run("silent", lambda step: 1 / step.retry_count)
        steps.run("talk", lambda step: self.ctx.emit("x") or 1 / (step.retry_count == 4))

    leasehold.stub(Log.blocking, blocking)
    run = leasehold.client.execution(log.tell(Log.blocking))
    run.result()
    seen = [(item.text, item.retried_step) for item in run.follow() if item.type == "frame"]
    assert seen == [("x", None), ("", "talk")] * 4 + [("x", None)]


def test_reminders_and_tasks_leave_with_the_end_of_the_method(leasehold):
    def blocking(self):
        self.remind("tick", Log.add, 1, every=1000)
        self.remind("once", "add", 2, at=self.now)
        self.remind("never", Log.add, 3, after=1)
        self.forget("never")
        self.tell(Task("mail"), self.key)

    mails, runs = [], []
    leasehold.stub(Log.blocking, blocking)
    leasehold.stub(Log.add, lambda self, value: runs.append(value) or 0)
    leasehold.stub("mail", mails.append)
    leasehold.start(serving(Log), rerun=True)
    leasehold.client.actor(Log, 1).tell(Log.blocking)
    leasehold.advance(1500)
    assert (mails, runs) == (["1"], [2, 2, 1, 1])


def test_handlers_that_ask_cannot_take_the_slots_of_actors(leasehold):
    def both(steps):
        steps.tell("tell", Log.at(1), Log.add)
        return steps.ask("ask", Log.at(1), Log.add, undo=None), Client().actor(Log, 1).ask(Log.add)

    leasehold.stub("both", both)
    leasehold.start(serving(Log, slots=1))
    assert leasehold.client.submit("both").result() == [2, 3]


def test_a_replay_repeats_an_undone_ask_and_keeps_other_steps_if_told_to(leasehold, log):
    def blocking(self, steps):
        steps.run("once", calls.append)
        count = steps.ask("ask", Log.at(2), Log.add, undo=Log.add)
        if self.note is None:
            raise Transient("the note is missing")
        return count + self.note

    calls = []
    leasehold.stub(Log.blocking, blocking)
    run = log.submit(Log.blocking)
    assert run.wait() == "failed"
    leasehold.advance()
    leasehold.set_state(log.address, Log(note=10))
    with pytest.raises(Refused, match="keep"):
        run.replay()
    run.replay(keep_steps=True)
    assert (run.result(), len(calls)) == (13, 1)
