"""What all runs of one message see, and what a message leaves behind."""

import logging
from datetime import datetime, timedelta
from typing import Any
from uuid import UUID, uuid4

import pytest
from conftest import PATIENCE, eventually, finishes, forward, working
from pydantic import BaseModel, Field

from leasehold import Actor, Child, Client, Step, Steps, SyncSteps, Worker, method
from leasehold.testing import Engine


def start(leasehold: Engine, *actors: type[Actor]) -> None:
    worker = Worker()
    for actor in actors:
        worker.actor(actor)
    leasehold.start(worker)


def warnings(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [record.getMessage() for record in caplog.records if record.levelno >= logging.WARNING]


class Wallet(Actor, name="wallet"):
    cents: int = 100

    def add(self, cents: int) -> None:
        self.cents += cents

    async def offer(self, to: str, steps: Steps) -> None:
        self.cents -= 5
        await steps.ask("credit", Wallet.at(to), Wallet.add, 5, undo=None)

    def reserve(self, to: str, steps: SyncSteps) -> None: ...


def test_told_methods_that_ask_each_other_all_run_without_an_alarm(
    leasehold: Engine, caplog: pytest.LogCaptureFixture
) -> None:
    told = [leasehold.client.actor(Wallet, key).tell(Wallet.offer, to) for key, to in ("ab", "bc", "ca", "ab", "ba")]
    start(leasehold, Wallet)
    runs = [leasehold.client.execution(id) for id in told]
    assert [run.wait() for run in runs] == ["completed"] * 5
    assert any(entry.get("category") == "deadlock" for run in runs for entry in run.steps())
    assert [leasehold.client.actor(Wallet, key).state().cents for key in "abc"] == [100, 100, 100]
    assert warnings(caplog) == []


def test_a_step_that_a_yield_has_undone_repeats_under_a_new_key(leasehold: Engine) -> None:
    def reserve(self: Wallet, to: str, steps: SyncSteps) -> None:
        steps.run(
            "hold",
            lambda step: held.append(step.idempotency_key()) or step.idempotency_key(),
            undo=lambda key: Child("release", key),
        )
        steps.ask("credit", Wallet.at(to), Wallet.add, 5, undo=None)

    held, released = list[str](), list[str]()
    leasehold.stub(Wallet.reserve, reserve)
    leasehold.stub("release", released.append)
    told = [leasehold.client.actor(Wallet, key).tell(Wallet.reserve, to) for key, to in ("ab", "ba")]
    start(leasehold, Wallet)
    assert [leasehold.client.execution(id).wait() for id in told] == ["completed"] * 2
    assert (len(held), len({*held}), len(released)) == (3, 3, 1)


def test_an_ordered_task_that_asks_in_a_cycle_runs_again(leasehold: Engine) -> None:
    def job(steps: SyncSteps) -> None:
        steps.ask("credit", Wallet.at("a"), Wallet.add, 5, undo=None)

    leasehold.stub(Wallet.reserve, lambda self, to, steps: steps.call("wait", "other", ordered_by=to, lane="default"))
    leasehold.stub("job", job)
    leasehold.stub("other", lambda: None)
    told = leasehold.client.execution(leasehold.client.actor(Wallet, "a").tell(Wallet.reserve, "k"))
    leasehold.advance(1)  # The younger one yields.
    ordered = leasehold.client.submit("job", ordered_by="k")
    start(leasehold, Wallet)
    assert (told.wait(), ordered.wait()) == ("completed", "completed")
    assert "deadlock" in [entry.get("category") for entry in ordered.steps()]


def test_each_message_of_a_batch_has_its_own_sent_at(leasehold: Engine) -> None:
    class Lot(Actor, name="lot"):
        @method(pure=True)
        def bid(self) -> timedelta:
            return self.now - self.sent_at

    bids = []
    for _ in range(4):
        bids.append(leasehold.client.actor(Lot, 1).submit(Lot.bid))
        leasehold.advance(3600)
    start(leasehold, Lot)
    assert [round(bid.result() / timedelta(hours=1)) for bid in bids] == [4, 3, 2, 1]


@pytest.mark.filterwarnings("error")
def test_a_state_may_have_a_field_named_sent_at(leasehold: Engine) -> None:
    class Mail(Actor, name="mail"):
        sent_at: datetime | None = None

        def send(self) -> bool:
            is_new = self.sent_at is None
            self.sent_at = self.now
            return is_new

    start(leasehold, Mail)
    assert [leasehold.client.actor(Mail, 1).ask(Mail.send) for _ in range(2)] == [True, False]
    assert not hasattr(Wallet(), "sent_at")


class Account(Actor, name="account"):
    id: UUID = Field(default_factory=uuid4)
    visits: int = 0

    async def awaiting(self, steps: Steps) -> str:
        given = await steps.run("register", lambda _: str(self.id), returns=str)
        await steps.sleep("pause", 60)
        return given

    def blocking(self, steps: SyncSteps) -> str:
        given = steps.run("register", lambda _: str(self.id), returns=str)
        steps.sleep("pause", 60)
        return given


@pytest.mark.parametrize(("target", "stored"), [("awaiting", None), ("blocking", {"visits": 1})])
def test_all_runs_see_one_value_of_an_unstable_default(leasehold: Engine, target: str, stored: Any) -> None:
    account = leasehold.client.actor(Account, 1)
    if stored:
        leasehold.set_state(account.address, stored)
    start(leasehold, Account)
    first, second = account.submit(target), account.submit(target)
    assert first.result() == second.result() == str(account.state().id)
    drawn = first.steps()[0]
    assert (drawn["name"], drawn["value"], drawn.get("took_ms")) == ("leasehold.defaults", {"id": first.result()}, None)
    assert second.steps()[0]["name"] == "register"


def test_an_unstable_default_is_durable_before_the_first_body_begins(leasehold: Engine) -> None:
    def blocking(self: Account, steps: SyncSteps) -> str:
        def look(_: Step) -> str:
            return " ".join(entry["name"] for entry in leasehold.client.execution(self.ctx.id).steps())

        return steps.run("look", look, returns=str)

    leasehold.stub(Account.blocking, blocking)
    start(leasehold, Account)
    assert leasehold.client.actor(Account, 1).ask(Account.blocking) == "leasehold.defaults"


def test_an_assigned_default_is_stored(leasehold: Engine) -> None:
    class Choices(BaseModel):
        mail: bool = False

    class User(Actor, name="user"):
        opt: bool = False
        choices: Choices = Choices()

        def refuse(self, is_nested: bool) -> None:
            if is_nested:
                self.choices.mail = False
            else:
                self.opt = False

    start(leasehold, User)
    leasehold.set_state(User.at("older"), {"choices": {"mail": False}})
    for key, is_nested in ("new", False), ("nested", True), ("older", False):
        leasehold.client.actor(User, key).ask(User.refuse, is_nested)
        assert leasehold.client.actor("user", key).state() == {"opt": False, "choices": {"mail": False}}


class Auction(Actor, name="auction", schema=3):
    @method(pure=True)
    def close(self, watchers: int) -> None:
        for watcher in range(watchers):
            self.tell(Wallet.at(watcher), Wallet.add, 1, lane="unserved")

    def plan(self, count: int) -> None:
        for number in range(count):
            self.remind(str(number), Auction.close, 0, after=3600)

    def bill(self, first: datetime) -> None:
        self.remind("bill", Auction.close, 1, at=first, every=100)


def test_pure_messages_share_a_finish_whatever_the_number_of_their_tells(leasehold: Engine, mock_server: Any) -> None:
    def relay(path: str, body: Any) -> Any:
        for finish in finishes(path, body):
            sizes.append(len(finish["messages"]))
        return forward(leasehold.url, path, body)

    sizes: list[int] = []
    runs = [leasehold.client.actor(Auction, 1).submit(Auction.close, count) for count in (0, 97, 97)]
    worker = Worker(url=mock_server(relay))
    worker.actor(Auction)
    with pytest.MonkeyPatch.context() as patch, working(worker):
        patch.setattr("leasehold._worker.method.BATCH_TIME", PATIENCE)
        Client().execution(runs[-1].id).result(PATIENCE)
    assert sizes == [1, 2]


def test_the_warning_of_a_finish_is_logged_once(leasehold: Engine, caplog: pytest.LogCaptureFixture) -> None:
    start(leasehold, Auction)
    for key in 1, 2:
        leasehold.client.actor(Auction, key).ask(Auction.plan, 32)
    eventually(lambda: warnings(caplog))
    leasehold.advance()
    assert ["32 or more reminders" in warning for warning in warnings(caplog)] == [True]


def test_a_period_begins_at_its_time(leasehold: Engine) -> None:
    times: list[datetime] = []
    leasehold.stub(Auction.close, lambda self, _: times.append(self.sent_at))
    start(leasehold, Auction)
    first = leasehold.now() + timedelta(hours=1)
    leasehold.client.actor(Auction, 1).ask(Auction.bill, first)
    leasehold.advance(first + timedelta(seconds=150))
    assert [round((time - first).total_seconds(), -2) for time in times] == [0, 100]


def test_a_worker_declares_the_schemas_of_its_actors(leasehold: Engine) -> None:
    start(leasehold, Auction, Wallet)
    tasks = eventually(lambda: leasehold.client.call("list_tasks")["items"])
    assert {(task["actor"]["name"], task["actor"]["schema"]) for task in tasks} == {("auction", 3), ("wallet", 1)}


def test_an_ask_that_would_overtake_a_tell_parks_before_it_is_sent(leasehold: Engine) -> None:
    def reserve(self: Wallet, to: str, steps: SyncSteps) -> None:
        self.tell(Wallet.at("b"), Wallet.add, 0)
        steps.ask("first", Wallet.at(to), Wallet.add, 1, undo=None)
        steps.ask("second", Wallet.at(to), Wallet.add, 2, undo=None)

    leasehold.stub(Wallet.reserve, reserve)
    start(leasehold, Wallet)
    leasehold.client.actor(Wallet, "a").ask(Wallet.reserve, "c")
    before = leasehold.client.actor(Wallet, "b").state()
    with pytest.raises(AssertionError, match="would arrive before an earlier tell"):
        leasehold.client.actor(Wallet, "a").submit(Wallet.reserve, "b").wait()
    assert leasehold.client.actor(Wallet, "b").state() == before
