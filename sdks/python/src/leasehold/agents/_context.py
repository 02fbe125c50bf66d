"""Stores what a tool changes in its agent's context, and repeats that in the runs in which the tool does not run.

It looks into dicts, lists, dataclasses and models, and into the context itself. Other objects, such as a client,
count as services, and so do members whose names begin with an underscore.
"""

from __future__ import annotations

import copy
import dataclasses
from collections import deque
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cached_property
from types import SimpleNamespace
from typing import Any, NamedTuple

from pydantic import BaseModel

from .._values import Json
from ._names import digest_of
from ._typed import UNSTORABLE, dumped, loaded, lossless

_BUFFERS = (set, deque, bytearray)
"""They change in place and have no keys, so they are compared with a copy."""

Path = tuple[Any, ...]


class _Node(NamedTuple):
    value: object
    members: dict[Any, _Node] | None
    contents: object = None


class Watch:
    """The context of one or more runs of agents."""

    def __init__(self, context: object) -> None:
        self._context, self._tools = context, 0
        self._known = _Node(context, None)
        self.lost: str | None = None
        """Names a change that an earlier run has made, and that this one lacks."""

    def digest(self) -> str:
        return _digest(self._snapshot())

    def _snapshot(self) -> _Node:
        return _snapshot(self._context, set(), is_root=True)

    @contextmanager
    def tool(self) -> Iterator[None]:
        """Surrounds the step of a tool with all its tries."""
        self._tools += 1
        try:
            yield
        finally:
            self._tools -= 1
            if not self._tools:
                self._known = _Node(self._context, None)

    def begin(self) -> None:
        """Notes the state before a body. Parallel tools share it, so that each change is stored once."""
        if self._known.members is None:
            self._known = self._snapshot()

    def changes(self) -> list[Json]:
        """Returns what has changed since the last call. A change without `to` or `deleted` cannot be stored."""
        before, self._known = self._known, self._snapshot()
        return list(_changes(before, self._known, ()))

    def repeat(self, changes: list[Json], tool: str) -> None:
        """Applies stored changes. A member that has another value by now belongs to someone else, and keeps it."""
        for change in changes:
            try:
                *path, key = map(loaded, change["path"])
                owner = self._context
                for step in path:
                    owner = (_members(owner, is_root=True) or {})[step]
                members = _members(owner, is_root=True) or {}
                if change["from"] == (_digest(_snapshot(members[key], set())) if key in members else None):
                    _apply(owner, key, change)
            except UNSTORABLE:
                self.lost = self.lost or f"{tool} has changed {change['name']}"
        if self._known.members is not None:
            self._known = self._snapshot()


def is_stored(change: Json) -> bool:
    return "to" in change or "deleted" in change


def _members(value: Any, *, is_root: bool) -> Mapping[Any, object] | None:
    if isinstance(value, dict):
        return value
    if isinstance(value, list | tuple):
        return dict(enumerate(value))
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        names = [field.name for field in dataclasses.fields(value)]
    elif isinstance(value, BaseModel):
        names = [name for name, _ in value]
    elif is_root or isinstance(value, SimpleNamespace):
        names = [*getattr(value, "__dict__", ()), *getattr(type(value), "__slots__", ())]
        names = [name for name in names if not isinstance(getattr(type(value), name, None), cached_property)]
        if not (names or hasattr(value, "__dict__")):
            return None
    else:
        return None
    # Reading a member of an ORM's object that is not in its dict could send a query.
    own = vars(value) if hasattr(value, "__dict__") else {name: getattr(value, name, None) for name in names}
    return {name: own[name] for name in names if name in own and not name.startswith("_")}


def _snapshot(value: object, seen: set[int], *, is_root: bool = False) -> _Node:
    if isinstance(value, _BUFFERS):
        return _Node(value, None, copy.copy(value))
    if id(value) in seen or (members := _members(value, is_root=is_root)) is None:
        return _Node(value, None)
    seen.add(id(value))
    # A thread may change a dict meanwhile.
    return _Node(value, {key: _snapshot(member, seen) for key, member in list(members.items())})


def _digest(node: _Node) -> str:
    if node.members is not None:
        return digest_of(sorted([_digest(_Node(key, None)), _digest(member)] for key, member in node.members.items()))
    try:
        return digest_of(dumped(node.value if node.contents is None else node.contents))
    except UNSTORABLE:
        return type(node.value).__name__


def _changes(before: _Node, after: _Node, path: Path) -> Iterator[Json]:
    if before.contents != after.contents:  # The context itself is a set.
        yield {"name": "its members", "path": [], "from": None}
    if (old := before.members) is None or (new := after.members) is None:
        return
    # A list loses its members from the end.
    for key in [*(key for key in reversed(old) if key not in new), *new]:
        was, now = old.get(key), new.get(key)
        if was and now and was.value is now.value and was.contents == now.contents:
            yield from _changes(was, now, (*path, key))
        else:
            yield _change((*path, key), was, now)


def _change(path: Path, was: _Node | None, now: _Node | None) -> Json:
    # The name is logged, so it leaves out the keys below the context's own members.
    change: Json = {"name": repr(path[0]), "path": [], "from": was and _digest(was)}
    with suppress(*UNSTORABLE):
        change["path"] = list(map(dumped, path))
        if not now:
            change["deleted"] = True
        else:
            change["to"] = lossless(now.value)
    return change


def _apply(owner: Any, key: Any, change: Json) -> None:
    is_keyed = isinstance(owner, dict | list)
    if "deleted" in change:
        owner.pop(key) if is_keyed else delattr(owner, key)
    elif not is_keyed:
        object.__setattr__(owner, key, loaded(change["to"]))
    elif isinstance(owner, list) and key == len(owner):
        owner.append(loaded(change["to"]))
    else:
        owner[key] = loaded(change["to"])
