"""Implements the steps that create child executions: `spawn` and `call` for tasks, `ask` and `tell` for actors.

Each queues a `spawn` entry in the journal. The server creates the child when it stores that entry, so the child is
created exactly once. When the child finishes, the server appends an `ended` entry with its outcome.
"""

from __future__ import annotations

import math
from collections.abc import Awaitable, Callable, Generator, Iterable, Mapping
from functools import partial
from typing import Any, Generic, Unpack, overload

from .. import _tracing
from .._values import Json, fitted, present
from ..actors.definition import A, Address, Args, MessageOptions, MethodOf, R
from ..errors import StepFailed
from ..task import ChildOptions, In, Out, Request, Task, as_task, child_options
from .choice import child_result
from .entries import VALUE_BYTES_MAX, Entry, Misuse, Need, other_kind
from .journal import NAME_BYTES_MAX
from .state import RunState

Name = str | tuple[object, ...]
"""A text, or a text with ids: `("page", 7)` is `page/7`. Each name is used once in a run."""

_CHILD_REMEDY = "make the child return the output type that its task declares"


def _child_request(task: Task[Any, Any], payload: Any, options: Mapping[str, Any]) -> Request:
    request = Request.of(task, payload, child_options(options), ChildOptions)
    merged = request.options
    if "delay" in merged and "ordered_by" in merged:
        raise ValueError(
            "ordered_by cannot be combined with delay, which would block later tasks with that key; "
            "sleep before the spawn"
        )
    if "group" in {*task.options, *options} and "group" not in merged:
        # Without the member, the child would inherit its parent's group.
        merged["policy"] = {**merged.get("policy", {}), "group": None}
    return request


class Spawned(Generic[Out]):
    """A child. Awaiting it waits until the child exists, not until it ends."""

    def __init__(self, run: RunState, name: str, output: Any) -> None:
        self._run = run
        self._name = name
        self._output = output
        self._awaits = 0

    def _next_await(self) -> str:
        """Names one await of the child's end, because the handler may give that up and await the child again."""
        self._awaits += 1
        return self._name if self._awaits == 1 else fitted(f"{self._name}#{self._awaits}", NAME_BYTES_MAX)

    def __await__(self) -> Generator[Any, None, Spawned[Out]]:
        yield from self.id().__await__()
        return self

    async def id(self) -> str:
        """Returns the child's id, once it exists."""

        def check() -> str | Need:
            record = self._run.journal.records.get(self._name)
            if record and not record.child_id:
                raise other_kind(self._name, record)
            return (record and record.child_id) or Need("write", self._name)

        run = self._run
        name = self._name
        try:
            id = await run.until(name, check)
        except StepFailed:
            # The child was rejected. `result` raises that failure in the journal's order, as for any other outcome.
            await self.result()
            raise
        seq = run.journal.records[name].seq
        await run.outcomes.turn(name, lambda: (seq, math.inf))
        run.actor.note_step_returned()
        return id

    async def result(self) -> Out:
        """Waits for the child's result. Raises `StepFailed` for any other end."""
        run = self._run
        name = self._name
        ended = partial(run.until, name, lambda: child_result(run.journal, name))
        return await self._decode(
            await run.outcomes.deliver(self._next_await(), ended, lambda: run.journal.place(name))
        )

    async def _decode(self, value: bytes | None) -> Out:
        result: Out = await self._run.decode(self._name, value, self._output, _CHILD_REMEDY)
        return result


class ChildSteps:
    """The part of `Steps` that creates children and waits for them."""

    def __init__(self, run: RunState, prefix: str = "") -> None:
        self._run = run
        self._prefix = prefix

    def _full(self, name: Name) -> str:
        """Returns a step's name with the prefix of this scope."""
        return self._prefix + ("/".join(map(str, name)) if isinstance(name, tuple) else name)

    def _claim(self, name: Name) -> str:
        """Reserves a step's name for this call, and returns its full name."""
        self._run.claim(full := self._full(name))
        return full

    def spawn(
        self,
        name: Name,
        task: Task[In, Out] | str,
        payload: In | None = None,
        *,
        detached: bool = False,
        **options: Unpack[ChildOptions],
    ) -> Spawned[Out]:
        """Creates a child exactly once, also if nobody awaits it.

        An end of this execution without success cancels the child, unless it is `detached`. If the server refuses the
        child, awaiting it raises `StepFailed`. Otherwise this execution goes on, and `explain` and a finding name it.

        Raises `ValueError` for an invalid payload or option.
        """
        task = as_task(task)
        build = partial(_child_request, task, payload, options)
        return self._spawn(
            name, task.output, build, detached=detached, is_message="ordered_by" in task.options | options
        )

    def _spawn(
        self,
        name: Name,
        output: Any,
        build: Callable[[], Request],
        build_undo: Callable[[], Request] | None = None,
        *,
        detached: bool = False,
        is_message: bool,
    ) -> Spawned[Any]:
        """Queues the entry that creates a child, unless the journal has it.

        Only then does it call the `build` functions.
        """
        run = self._run
        full = self._claim(name)
        run.actor.note_step_returned()
        if is_message:
            run.actor.messages.add(full)

        record = run.journal.records.get(full)
        if record and record.kind != "child" and isinstance(error := other_kind(full, record), Misuse):
            run.misuse(full, error)
        elif not record and not run.ending:
            run.write(self._entry(full, build(), build_undo and build_undo().body(), detached=detached))
        return Spawned(run, full, output)

    def _entry(self, name: str, request: Request, undo: Json | None, *, detached: bool) -> Entry:
        """Returns the `spawn` entry of a child, or the step's final error if the child is too large."""
        run = self._run
        if (size := run.lease.codec._size(len(request.payload.data))) > VALUE_BYTES_MAX:
            fault = f"payload_too_large: the payload is {size} bytes, but the limit is {VALUE_BYTES_MAX}"
            return run.refuse(name, f"{fault}; store it elsewhere and pass a reference")

        child: Json = request.body() | ({"detached": True} if detached else {})
        if trace := _tracing.current():
            child["policy"] = {"trace_context": trace, **child.get("policy", {})}

        # If this step was forgotten after it had created a child, name that child so that the server can reuse it.
        former = run.journal.former_children.get(name)
        members = present(kind="spawn", name=name, child=child, of=former, undo=undo)
        return Entry(members, child_size=2 * size if undo else size, needs_now=request.needs_now)

    async def call(
        self, name: Name, task: Task[In, Out] | str, payload: In | None = None, **options: Unpack[ChildOptions]
    ) -> Out:
        """Creates a child and returns its result. Raises `StepFailed` for any other end."""
        return await self.spawn(name, task, payload, **options).result()

    async def all(self, children: Iterable[Spawned[Out]]) -> list[Out]:
        """Waits for every child, and wakes once. Returns the results in order, or raises the first failure."""
        journal = self._run.journal
        children = list(children)
        # The number of leading children that are known to have ended, so that each check continues from there.
        ended = 0
        sources = [("spawn", child._name) for child in children]

        def check() -> list[Any] | Need:
            nonlocal ended
            while ended < len(sources) and journal.ended_by(sources[ended][1]):
                ended += 1
            if ended < len(sources):
                return Need("all", sources[ended][1], sources)

            values = []
            failures = []
            for _, name in sources:
                try:
                    values.append(child_result(journal, name))
                except StepFailed as failure:
                    failures.append(failure)
            if failures:
                failures[0].others = failures[1:]
                raise failures[0]
            return values

        if not children:
            return await self._run.until("all", list)
        values = await self._run.outcomes.deliver(
            children[0]._next_await(),
            lambda: self._run.until("all", check),
            lambda: max(journal.place(name) for _, name in sources),
        )
        return [await child._decode(value) for child, value in zip(children, values, strict=True)]

    @overload
    async def ask(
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
    async def ask(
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
    async def ask(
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
    async def ask(  # type: ignore[misc]
        self, name: Name, to: Address[Any], method: Any, /, *arguments: Any, undo: Any, **options: Any
    ) -> Any:
        """Sends an actor a message exactly once, and returns its result. Raises `StepFailed` for any other end.

        `undo` gets the same argument if the ask has completed and this execution ends without success.
        """
        if undo is not None and options.get("idempotency_key") is not None:
            raise TypeError(
                "an ask with an idempotency_key cannot have an undo, because other callers may rely on its result; "
                "pass undo=None"
            )
        self._run.actor.check_order(self._full(name), to)
        build = partial(to._posted, self._run.lease.codec, arguments=arguments)
        output = to._call(method, arguments)[0].output
        undoing = None if undo is None else partial(build, undo, options=present(lane=options.get("lane")))
        child = self._spawn(name, output, partial(build, method, options=options), undoing, is_message=True)
        return await child.result()

    @overload
    def tell(
        self,
        name: Name,
        to: Address[A],
        method: MethodOf[A, *Args, object],
        /,
        *argument: *Args,
        **options: Unpack[MessageOptions],
    ) -> Spawned[Any]: ...
    @overload
    def tell(
        self, name: Name, to: Address[Any], method: str, argument: Any = ..., /, **options: Unpack[MessageOptions]
    ) -> Spawned[Any]: ...
    def tell(self, name: Name, to: Address[Any], method: Any, /, *arguments: Any, **options: Any) -> Spawned[Any]:  # type: ignore[misc]
        """Sends an actor a message exactly once, as a detached child. Awaiting it waits until that is stored."""
        self._run.actor.forbid("steps.tell would send the message even if the actor method later fails; use self.tell")
        build = partial(to._posted, self._run.lease.codec, method, arguments, options)
        return self._spawn(name, Any, build, detached=True, is_message=True)
