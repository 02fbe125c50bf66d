"""Flows: graphs of executions that are submitted as one."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, Generic, TypeVar, Unpack

from pydantic import BaseModel

from ._options import listed
from ._values import Json
from .task import In, Options, Out, Request, Task, as_task

Submitted = TypeVar("Submitted")


@dataclass(frozen=True)
class Member(Generic[Out]):
    """The `name` and the `task` of a flow's execution. Pass it as `after` or `takes` of a later `Flow.add`."""

    name: str
    task: Task[Any, Out]


Members = Member[Any] | str | Iterable[Member[Any] | str]


class Upstreams(BaseModel):
    """The input of a member that was added with `results=True`."""

    payload: Any = None
    """The member's own payload."""
    results: dict[str, Any]
    """The result of each upstream that has succeeded, by name."""
    results_base64: dict[str, str] = {}
    """The results that are not JSON, by name."""
    missing: dict[str, str] = {}
    """The state of each upstream that has not succeeded."""
    too_large: dict[str, str] = {}
    """The execution of each result that did not fit."""


class Flow(Generic[Submitted]):
    """A graph of executions under the name `kind`. Get one from `Client.flow`, `add` its members, and `submit` it."""

    def __init__(self, kind: str, submit: Callable[[Flow[Any]], Submitted]) -> None:
        self.kind, self._submit = kind, submit
        self._members: list[Json] = []
        self._edges: list[Json] = []

    def add(
        self,
        name: str,
        task: Task[In, Out] | str,
        payload: In | None = None,
        *,
        after: Members = (),
        takes: Members = (),
        any_of: Members = (),
        quorum: int | None = None,
        cancel_rest: bool | None = None,
        always: bool = False,
        results: bool = False,
        **options: Unpack[Options],
    ) -> Member[Out]:
        """Adds a member that starts when its upstreams have succeeded.

        `after` names upstreams, and `takes` those whose result becomes the payload. With `quorum`, that many suffice,
        and `cancel_rest` must say whether the others are cancelled. `any_of` is `after`
        with a quorum of 1. With `always` they only need to end. With `results` the handler gets `Upstreams`.
        """
        task, quorum = as_task(task), 1 if any_of else quorum
        if any_of and (after or takes):
            raise ValueError(
                f"{name}: any_of cannot be combined with after or takes; "
                "move the members of any_of to after, and set quorum=1"
            )
        if always and quorum is not None:
            raise ValueError(f"{name}: the option always cannot be combined with any_of or quorum")

        after, takes, any_of = _names(after), _names(takes), _names(any_of)
        if cancel_rest is None and quorum is not None and quorum < len({*after, *takes, *any_of}):
            raise ValueError(
                f"{name}: pass cancel_rest=True to cancel the other upstreams once the quorum is met, "
                "or cancel_rest=False to let them run"
            )

        # The server supplies the payload from the upstreams, so it is not checked against the task's input type here.
        is_filled_later = results or (takes and payload is None)
        request = Request.of(Task(task.kind, **task.options) if is_filled_later else task, payload, options)
        member = {"name": name, **request.body(), "after": after + any_of}
        if quorum is not None:
            join = {"kind": "any_of"} if quorum == 1 else {"kind": "quorum", "k": quorum}
            member["join"] = {
                **join,
                "on_satisfied": "let_run" if cancel_rest is False else "cancel_remaining",
            }
        if always:
            member["run"] = "always"
        if results:
            member["results"] = True

        self._members.append(member)
        self._edges += [{"upstream": up, "downstream": name, "data_passing_ref": "result"} for up in takes]
        return Member(name, task)

    def submit(self) -> Submitted:
        """Stores all members, or none."""
        return self._submit(self)

    def _body(self) -> Json:
        return {"flow_kind": self.kind, "members": self._members, "edges": self._edges}


def _names(members: Members) -> list[str]:
    return [member if isinstance(member, str) else member.name for member in listed(members)]
