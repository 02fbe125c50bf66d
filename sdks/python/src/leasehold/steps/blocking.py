"""The argument `steps` of a plain `def` handler. Each call runs that of `Steps` on the worker's event loop."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Iterable, Mapping
from contextlib import AbstractContextManager, nullcontext
from types import UnionType
from typing import Any, Generic, NoReturn, TypeVar, Unpack, overload

from .. import _django
from .._blocking import blocking
from .._current import CurrentSteps
from .._values import When
from .._worker.threads import guest, on_loop
from ..actors.definition import A, Address, Args, MessageOptions, MethodOf, R
from ..errors import Interrupted
from ..task import ChildOptions, In, Out, Task
from .api import Name, Spawned, Steps
from .choice import Branch, Won
from .state import RunState
from .tries import Step, StepOptions

T = TypeVar("T")
D = TypeVar("D")

_IN_ATOMIC = (
    "steps cannot be called inside Django's atomic, because a park or a crash would roll back the writes of finished "
    "steps; remove atomic, and write with steps.transact"
)


class _OnLoop:
    """The base of the blocking classes. It runs each call on the event loop, while the handler's thread waits."""

    def __init__(self, run: RunState) -> None:
        self._run = run

    def _await(self, work: Coroutine[Any, Any, T]) -> T:
        run = self._run
        is_in_atomic = _django.is_in_atomic()

        async def counted() -> T:
            if is_in_atomic:
                run.misuse("", _IN_ATOMIC)
            if not guest.get():
                run.misuse(
                    "", "steps cannot be called from a thread that you started; run parallel branches with steps.gather"
                )
            # While this thread waits in a step, it runs no code of the handler, and must not keep the run from parking.
            run.branches.count(threads=-1)
            try:
                return await work
            finally:
                run.branches.count(threads=1)

        try:
            return on_loop(run.loop, counted())
        except Interrupted:
            work.close()  # It may not have begun.
            raise


class SyncSpawned(_OnLoop, Generic[Out]):
    """The blocking form of `Spawned`."""

    def __init__(self, child: Spawned[Out]) -> None:
        super().__init__(child._run)
        self._async = child

    id = blocking(Spawned.id)

    def result(self) -> Out:
        """Waits for the child's result. Raises `StepFailed` for any other end."""
        return self._await(self._async.result())


class SyncSteps(_OnLoop, CurrentSteps):
    """The blocking form of `Steps`, which describes each call. A body without a timeout runs in the calling thread."""

    def __init__(self, steps: Steps) -> None:
        super().__init__(steps._run)
        self._async = steps

    def scope(self, id: object) -> SyncSteps:
        """Returns steps whose names begin with `id` and a slash."""
        return SyncSteps(self._async.scope(id))

    def gather(self, *branches: Callable[[], T]) -> list[T]:
        """Runs each function in a thread of its own, and returns their results. The first error ends the others."""

        async def gathered() -> list[T]:
            # A fresh thread holds no database connection that an earlier handler has left.
            tasks = [asyncio.create_task(self._run.in_thread(branch, is_fresh=True)) for branch in branches]
            for task in tasks:
                self._run.branches.add(task)
                self._run.lease.outlast(task)
            try:
                return await asyncio.gather(*tasks)
            except Exception:
                # Let the running bodies finish first, so that their results are stored.
                await self._run.calm()
                for task in tasks:
                    task.cancel()
                raise

        return self._await(gathered())

    @overload
    def run(self, name: Name, body: Callable[[Step], T], *, returns: type[T], **options: Unpack[StepOptions]) -> T: ...
    @overload
    def run(
        self,
        name: Name,
        body: Callable[[Step], object],
        *,
        returns: UnionType | None = ...,
        **options: Unpack[StepOptions],
    ) -> Any: ...
    def run(self, name: Name, body: Callable[[Step], object], **options: Any) -> Any:
        """Calls `body` at least once, and returns its result when that is durable; see `Steps.run`."""
        return self._await(self._async.run(name, body, **options))

    @overload
    def transact(
        self, name: Name, database: Any, body: Callable[[Any], T], *, returns: type[T], **options: Unpack[StepOptions]
    ) -> T: ...
    @overload
    def transact(
        self,
        name: Name,
        database: Any,
        body: Callable[[Any], object],
        *,
        returns: UnionType | None = ...,
        **options: Unpack[StepOptions],
    ) -> Any: ...
    def transact(self, name: Name, database: Any, body: Callable[[Any], object], **options: Any) -> Any:
        """Calls `body` inside a transaction, whose changes commit exactly once; see `Steps.transact`."""
        return self._await(self._async.transact(name, database, body, **options))

    def spawn(
        self,
        name: Name,
        task: Task[In, Out] | str,
        payload: In | None = None,
        *,
        detached: bool = False,
        **options: Unpack[ChildOptions],
    ) -> SyncSpawned[Out]:
        """Creates a child exactly once, and does not wait for it; see `Steps.spawn`."""
        return SyncSpawned(self._now(lambda: self._async.spawn(name, task, payload, detached=detached, **options)))

    def call(
        self, name: Name, task: Task[In, Out] | str, payload: In | None = None, **options: Unpack[ChildOptions]
    ) -> Out:
        """Creates a child and returns its result. Raises `StepFailed` for any other end."""
        return self._await(self._async.call(name, task, payload, **options))

    @overload
    def ask(
        self,
        name: Name,
        to: Address[A],
        method: MethodOf[A, *Args, Awaitable[R]],
        /,
        *argument: *Args,
        undo: MethodOf[A, *Args, object] | None,
        **options: Unpack[MessageOptions],
    ) -> R: ...
    @overload
    def ask(
        self,
        name: Name,
        to: Address[A],
        method: MethodOf[A, *Args, R],
        /,
        *argument: *Args,
        undo: MethodOf[A, *Args, object] | None,
        **options: Unpack[MessageOptions],
    ) -> R: ...
    @overload
    def ask(
        self,
        name: Name,
        to: Address[Any],
        method: str,
        argument: Any = ...,
        /,
        *,
        undo: str | None,
        **options: Unpack[MessageOptions],
    ) -> Any: ...
    def ask(self, name: Name, to: Address[Any], method: Any, /, *arguments: Any, undo: Any, **options: Any) -> Any:  # type: ignore[misc]
        """Sends an actor a message exactly once, and returns its result; see `Steps.ask`."""
        return self._await(self._async.ask(name, to, method, *arguments, undo=undo, **options))

    @overload
    def tell(
        self,
        name: Name,
        to: Address[A],
        method: MethodOf[A, *Args, object],
        /,
        *argument: *Args,
        **options: Unpack[MessageOptions],
    ) -> SyncSpawned[Any]: ...
    @overload
    def tell(
        self, name: Name, to: Address[Any], method: str, argument: Any = ..., /, **options: Unpack[MessageOptions]
    ) -> SyncSpawned[Any]: ...
    def tell(self, name: Name, to: Address[Any], method: Any, /, *arguments: Any, **options: Any) -> SyncSpawned[Any]:  # type: ignore[misc]
        """Sends an actor a message exactly once, and does not wait for its result."""
        return SyncSpawned(self._now(lambda: self._async.tell(name, to, method, *arguments, **options)))

    def all(self, children: Iterable[SyncSpawned[Out]]) -> list[Out]:
        """Waits for every child. Returns the results in order, or raises the first failure."""
        return self._await(self._async.all([child._async for child in children]))

    @overload
    def receive(self, name: Name, topic: str, *, returns: type[T], timeout: None = None) -> T: ...
    @overload
    def receive(self, name: Name, topic: str, *, returns: type[T], timeout: When) -> T | None: ...
    @overload
    def receive(self, name: Name, topic: str, *, returns: type[T], timeout: When, default: D) -> T | D: ...
    @overload
    def receive(
        self, name: Name, topic: str, *, returns: Any = ..., timeout: When | None = None, default: Any = None
    ) -> Any: ...
    def receive(self, name: Name, topic: str, **options: Any) -> Any:
        """Takes the oldest untaken message of a topic; see `Steps.receive`."""
        return self._await(self._async.receive(name, topic, **options))

    @overload
    def close(self, name: Name, topic: str, *, returns: type[T]) -> list[T]: ...
    @overload
    def close(self, name: Name, topic: str, *, returns: Any = ...) -> list[Any]: ...
    def close(self, name: Name, topic: str, *, returns: Any = Any) -> list[Any]:
        """Returns the untaken messages of a topic that fit `returns`, and makes the server refuse later ones."""
        return self._await(self._async.close(name, topic, returns=returns))

    def busy(self) -> AbstractContextManager[None]:
        """Changes nothing, because a thread that is in no step holds the park off anyway."""
        return nullcontext()

    def first(self, name: Name, branches: Mapping[str, Branch | SyncSpawned[Any]]) -> Won:
        """Waits for the first of several messages, timers and children, and stores the choice."""
        causes = {label: one._async if isinstance(one, SyncSpawned) else one for label, one in branches.items()}
        return self._await(self._async.first(name, causes))

    def carried(self, default: Any = None, *, returns: Any = Any) -> Any:
        """Returns the value of the last `restart`, or the default before the first."""
        return self._now(lambda: self._async.carried(default, returns=returns))

    def restart(self, value: Any = None) -> NoReturn:
        """Runs the handler from its first line, with an empty journal and this value as `carried`."""
        self._await(self._async.restart(value))

    sleep = blocking(Steps.sleep)
    wait = blocking(Steps.wait)
    message = staticmethod(Steps.message)
    timer = staticmethod(Steps.timer)

    def _now(self, function: Callable[[], T]) -> T:
        """Runs a synchronous method of `Steps` on the event loop, the only thread that may touch the run's state."""

        async def called() -> T:
            return function()

        return self._await(called())
