"""The argument `steps` of an `async def` handler."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractContextManager
from functools import partial
from types import UnionType
from typing import Any, NoReturn, TypeVar, Unpack, overload

from .._current import CurrentSteps
from .._values import Encoded, Json, Misfit, When, present
from .._worker.threads import invoke
from ..wait import Resumed, Wait
from .children import ChildSteps, Name, Spawned
from .choice import Branch, Choice, Won, has_timed_out, new_sleeps, slept, timer
from .close import close
from .entries import Misuse, Restart
from .results import result_of, storable
from .suspend import Suspension
from .transact import Transaction
from .tries import RENAME, Step, StepOptions, Tries

__all__ = ["Name", "Spawned", "Steps"]

T = TypeVar("T")
D = TypeVar("D")

_OMITTED: Any = object()


async def _at_once() -> None:
    """Stands for the work of a step whose result is stored."""


class Steps(ChildSteps, CurrentSteps):
    """The steps of one run. Each returns its stored outcome if the journal has one under its name."""

    def _check_body(self, name: Name, body: object) -> None:
        """Rejects a body that is not a function, unless the step has a stored outcome and so will not call it."""
        record = self._run.journal.records.get(self._full(name))
        if not callable(body) and (not record or record.kind == "backoff"):
            raise TypeError(f"the body of a step must be a function, got {type(body).__name__}; write lambda step: ...")

    def _with_defaults(self, options: Mapping[str, Any]) -> Json:
        """Merges a step's options over the defaults, and expands the name in `undoes` with this scope."""
        merged = self._run.step_defaults | present(**options)
        if "undoes" in merged:
            if not isinstance(merged["undoes"], str | tuple):
                raise TypeError(f"undoes must be the name of one step, got {merged['undoes']!r}")
            merged["undoes"] = self._full(merged["undoes"])
        return merged

    def scope(self, id: object) -> Steps:
        """Returns steps whose names begin with `id` and a slash."""
        return Steps(self._run, f"{self._prefix}{id}/")

    @overload
    async def run(
        self, name: Name, body: Callable[[Step], Awaitable[T] | T], *, returns: type[T], **options: Unpack[StepOptions]
    ) -> T: ...
    @overload
    async def run(
        self,
        name: Name,
        body: Callable[[Step], object],
        *,
        returns: UnionType | None = ...,
        **options: Unpack[StepOptions],
    ) -> Any: ...
    async def run(
        self, name: Name, body: Callable[[Step], object], *, returns: Any = Any, **options: Unpack[StepOptions]
    ) -> Any:
        """Calls `body` at least once, and returns its result when that is durable. Raises `StepFailed`.

        Every run gets the stored form: of the type `returns`, or else plain JSON. `StepOptions` has retries and `undo`.
        Without `returns`, a Pydantic model comes back as a `dict` and a `datetime` as a string, with a warning. A
        `Decimal`, or a key that is not a string, then parks the execution.

        A timeout cancels a coroutine, but cannot stop a thread. If you cancel a step, it stays pending in later runs
        too. `asyncio.wait` does not cancel the losers of a race for you. A cancelled step with an undo keeps running
        for the worker's `grace`. If a step with an undo was cancelled or has lost a race, and still takes effect, the
        workflow parks instead of completing, until a step with `undoes` reverses it or you cancel the execution.

        `asyncio.timeout` and `asyncio.wait_for` are not stored, so every later run waits for them again. Around a
        wait, they fire only if they are shorter than 5 s. Do not call a step from a thread that you started.
        """
        self._check_body(name, body)
        run = self._run
        full = self._claim(name)
        if record := run.stored_result(full):
            # With parallel branches, even a stored result must wait for its turn in the journal's order.
            if run.has_branches:
                await run.outcomes.deliver(full, _at_once, partial(run.journal.place, full))
            return await run.decode(full, record.value, returns, RENAME)

        async def tried(step: Step) -> Encoded:
            return result_of(await invoke(body, step), returns, run.lease, full)

        return await Tries(run, full, returns, self._with_defaults(options)).outcome(tried)

    @overload
    async def transact(
        self,
        name: Name,
        database: Any,
        body: Callable[[Any], Awaitable[T] | T],
        *,
        returns: type[T],
        **options: Unpack[StepOptions],
    ) -> T: ...
    @overload
    async def transact(
        self,
        name: Name,
        database: Any,
        body: Callable[[Any], object],
        *,
        returns: UnionType | None = ...,
        **options: Unpack[StepOptions],
    ) -> Any: ...
    async def transact(
        self,
        name: Name,
        database: Any,
        body: Callable[[Any], object],
        *,
        returns: Any = Any,
        **options: Unpack[StepOptions],
    ) -> Any:
        """Calls `body` with a connection inside a transaction, whose changes commit exactly once.

        See `leasehold.transact` for the databases and their two tables.
        """
        self._check_body(name, body)
        merged = self._with_defaults(options)
        tries = Tries(self._run, self._claim(name), returns, merged, is_shielded=True)
        return await tries.outcome(Transaction(self._run, tries, database, body, returns).tried)

    async def sleep(self, name: Name, when: When) -> None:
        """Sleeps for a duration or until a time. The run holds no slot meanwhile."""
        run = self._run
        full = self._full(name)
        entries = new_sleeps(run.journal, {full: timer(when)})
        run.claim(full)
        if entries:
            await run.until(full, lambda: run.write(*entries))
        ended = partial(run.until, full, lambda: slept(run.journal, full))
        await run.outcomes.deliver(full, ended, lambda: run.journal.place(full))

    @overload
    async def receive(self, name: Name, topic: str, *, returns: type[T], timeout: None = None) -> T: ...
    @overload
    async def receive(self, name: Name, topic: str, *, returns: type[T], timeout: When) -> T | None: ...
    @overload
    async def receive(self, name: Name, topic: str, *, returns: type[T], timeout: When, default: D) -> T | D: ...
    @overload
    async def receive(
        self, name: Name, topic: str, *, returns: Any = ..., timeout: When | None = None, default: Any = None
    ) -> Any: ...
    async def receive(
        self, name: Name, topic: str, *, returns: Any = Any, timeout: When | None = None, default: Any = _OMITTED
    ) -> Any:
        """Returns the oldest unread message on a topic, or after the timeout `default`, which is `None` if omitted.

        A message without a value returns `None` too. With a timeout and no `default`, such a message therefore parks
        the execution. A message that does not match `returns` is consumed, and raises `StepFailed`.
        """
        run = self._run
        full = self._full(name)
        if timeout is None and has_timed_out(run.journal, full):
            # An earlier version of the code had a timeout here, and the journal says that it won. Keep that outcome.
            timeout = 0
        message = Branch("message", topic, returns, needs_value=timeout is not None and default is _OMITTED)
        branches = {"message": message} | ({} if timeout is None else {"timeout": timer(timeout)})
        run.claim(full)
        won = await Choice(run, full, branches).make()
        if won.name == "timeout":
            return None if default is _OMITTED else default
        return won.value

    @overload
    async def close(self, name: Name, topic: str, *, returns: type[T]) -> list[T]: ...
    @overload
    async def close(self, name: Name, topic: str, *, returns: Any = ...) -> list[Any]: ...
    async def close(self, name: Name, topic: str, *, returns: Any = Any) -> list[Any]:
        """Returns the untaken messages of a topic, and makes the server refuse later ones.

        A message that does not fit `returns` parks the execution, or is skipped under `on_bug="fail"`.
        """
        run = self._run
        full = self._claim(name)
        values = await run.outcomes.deliver(
            full, lambda: close(run, full, topic, returns), lambda: run.journal.place(full)
        )
        return [
            await run.decode(full, value, returns, "keep the type compatible with stored messages", index)
            for index, value in enumerate(values)
        ]

    def busy(self) -> AbstractContextManager[None]:
        """Keeps the workflow from parking during a `with` block, while a branch awaits something that is not a step.

        Without `busy`, the worker waits for the branch for up to 5 s, or half of the remaining timeout if that is
        shorter. Then it parks the workflow and logs the source line. It does not wait for a branch that awaits a
        lock, a queue or an event.
        """
        return self._run.branches.hold()

    async def first(self, name: Name, branches: Mapping[str, Branch | Spawned[Any]]) -> Won:
        """Waits for the first of several messages, timers and children, and stores the choice."""
        causes = {
            label: Branch("spawn", branch._name, branch._output) if isinstance(branch, Spawned) else branch
            for label, branch in branches.items()
        }
        return await Choice(self._run, self._claim(name), causes).make()

    @staticmethod
    def message(topic: str, returns: Any = Any) -> Branch:
        """Returns a branch that takes the oldest untaken message of a topic."""
        return Branch("message", topic, returns)

    @staticmethod
    def timer(when: When) -> Branch:
        """Returns a branch that ends after a duration or at a time."""
        return timer(when)

    async def wait(self, name: Name, wait: Wait) -> Resumed:
        """Suspends the execution until approvals or signals have come. Nothing else may be awaited beside it."""
        self._run.actor.check_holds_key()
        return await Suspension(self._run, self._claim(name), wait).outcome()

    def carried(self, default: Any = None, *, returns: Any = Any) -> Any:
        """Returns the value of the last `restart`, or the default before the first."""
        if (value := self._run.journal.carried) is None:
            return default
        try:
            return self._run.defaults.read(value, returns, index=1)
        except (Misfit, Misuse) as error:
            self._run.misuse(
                "carried",
                f"the stored value does not match its type ({error}); keep the type compatible with earlier restarts",
            )
            raise asyncio.CancelledError from None

    async def restart(self, value: Any = None) -> NoReturn:
        """Runs the handler from its first line, with an empty journal and this value as `carried`."""
        self._run.actor.forbid(
            "steps.restart would block the actor's other messages; keep the value in the state, and use self.tell"
        )
        await self._run.until("restart", lambda: None)
        try:
            ending = Restart(storable(value, bytes if isinstance(value, bytes) else Any, self._run.lease.codec))
        except Misfit as error:
            await self._run.halt(Misuse(f"the value of steps.restart cannot be stored: {error}"))
        await self._run.halt(ending)
