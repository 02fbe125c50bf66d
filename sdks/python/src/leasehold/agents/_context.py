"""Records what a tool changes in its agent's context, and applies those changes again after a resume.

The *context* is the application's object that tools receive (`deps` or `context`). Each run of the handler builds it
anew, but a finished tool does not run again, so its changes have to come from its step. A *change* is a JSON object
with the `path` of a member, a digest of the old value (`from`), and either the new value (`to`) or `deleted`. A
*holder* is the object that contains a member, and a *part* is any tracked container in the context.

It looks into dicts, lists, dataclasses and models, and into the context itself. Other objects, such as a client,
count as services, and so do members whose names begin with an underscore.

If a finished tool changed a field that has a different initial value after a resume, the tool's stored value overwrites
the new one, and the worker logs a warning.
"""

from __future__ import annotations

import copy
import dataclasses
from collections import deque
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cached_property
from types import SimpleNamespace
from typing import Any, NamedTuple

from pydantic import BaseModel

from .._values import Json
from ._names import digest_of
from ._sharing import writers
from ._typed import UNSTORABLE, dumped, loaded, lossless

_BUFFERS = (set, deque, bytearray)
"""The mutable types without keys. A snapshot copies their contents to detect a change."""

Path = tuple[Any, ...]
"""The keys, indexes or attribute names that lead from the context to a member."""
Parts = dict[int, object]
"""Objects by their `id()`. Holding a reference keeps Python from reusing the id."""


class _Node(NamedTuple):
    """A snapshot: the object itself, the snapshots of its members, and a copy if it is a set or buffer."""

    value: object
    members: dict[Any, _Node] | None
    contents: object = None


class _Waiting(NamedTuple):
    """A stored change, with the tool that made it and its position in the journal."""

    change: Json
    tool: str
    seq: int


_busy: set[Watch] = set()
"""The watches of all executions in this process that have a running body."""


class Watch:
    """Tracks the changes to one context, which one or more runs of agents use.

    A *body* is a running tool or callback. Snapshots cannot tell which of several parallel bodies made a change. So the
    first body to return stores all changes so far, and a failed body undoes the unstored changes only if no other body
    is still running.
    """

    def __init__(self, context: object, owner: object = None) -> None:
        self._context = context
        self._owner = owner
        """Identifies the run of the handler. All watches of that run have the same owner."""
        self._ignored: Parts = {}
        self.undone: object = None
        """The state that the last failed try went back to, if it could undo everything."""
        self._foreign: set[int] = set()
        """The ids of the objects that other executions have in their contexts too."""
        # `_stored` is the state that later runs can rebuild from steps. A failed try goes back to `_kept`.
        self._stored = self._kept = _Node(context, None)
        self._bodies: list[Callable[[], bool]] = []
        """One function for each running body. It returns false once the body's changes will not be stored."""
        self._beside: set[Watch] = set()
        """The watches whose bodies have run beside the present ones. Their contexts may share objects with this one."""
        self._waiting: list[_Waiting] = []
        """The stored changes that are not applied yet, because their member does not have the expected old value."""
        self._repeated: list[_Waiting] = []
        """The stored changes that have been applied in this run."""
        self.lost: str | None = None
        """Describes a change that an earlier run made, and that could not be applied in this run."""

    def ignore(self, part: object) -> None:
        """Leaves out an object whose changes are stored in another way."""
        self._ignored[id(part)] = part

    def digest(self) -> str:
        return _digest(self._snapshot())

    def _snapshot(self) -> _Node:
        return _snapshot(self._context, set(self._ignored), is_root=True)

    @property
    def _is_idle(self) -> bool:
        return not any(counts() for counts in self._bodies)

    @contextmanager
    def _running(self, counts: Callable[[], bool]) -> Iterator[None]:
        """Tracks a body while it runs. It takes a snapshot if none was running, and notes objects that others share."""
        if self._is_idle:
            self._stored = self._kept = self._snapshot()
        if self._kept.members:
            _busy.add(self)
            own = set(map(id, _parts(self._kept)))
            for other in _busy - {self}:
                other._beside.add(self)
                self._beside.add(other)
                if other._owner is not self._owner:
                    common = own.intersection(map(id, _parts(other._kept)))
                    self._foreign |= common
                    other._foreign |= common
        self._bodies.append(counts)
        try:
            yield
        finally:
            self._bodies.remove(counts)
            if not self._bodies:
                _busy.discard(self)
                self._beside = set()

    @contextmanager
    def body(self) -> Iterator[None]:
        """Surrounds one try of a tool. No later run sees the changes of a failed one, so they are undone."""
        with self._running(lambda: True):
            try:
                yield
            except BaseException:
                # Undo only if no other body is running, and leave objects alone that another watch has too.
                if sum(counts() for counts in self._bodies) == 1:
                    shared = {id(part) for other in list(self._beside) for part in _parts(other._kept)}
                    _restore(self._kept, shared, is_root=True)
                    # The undo was complete unless it skipped an object that another context of this run has.
                    if (shared - self._foreign).isdisjoint(map(id, _parts(self._kept))):
                        self.undone = self._kept
                raise

    @contextmanager
    def callback(self, may_store: Callable[[], bool]) -> Iterator[None]:
        """Surrounds code between steps. Its changes stay in any case, because later runs repeat what is not stored."""
        try:
            with self._running(may_store):
                yield
        finally:
            self._catch_up()
            if not self._is_idle:
                self._kept = self._snapshot()

    def changes(self, *, all_or_none: bool = False) -> list[Json]:
        """Returns what has changed since the last call. A change without `to` or `deleted` cannot be stored.

        With `all_or_none`, such a change raises `ValueError`, and leaves all of them to the next call.
        """
        changes = list(_changes(self._stored, now := self._snapshot(), ()))
        if all_or_none and not all(map(is_stored, changes)):
            raise ValueError("a change of the context cannot be stored")
        self._stored = self._kept = now
        for change in changes:
            self._note_writer(change)
        return changes

    def repeat(self, changes: list[Json], tool: str, seq: int = 0) -> None:
        """Applies the changes that a step has stored at this position of the journal."""
        self._waiting += [_Waiting(change, tool, seq) for change in changes]
        self._catch_up()

    def _catch_up(self) -> None:
        """Applies each change whose member has the value that it began with.

        Any other waits, because parallel steps may return in another order.
        """
        count = len(self._waiting)
        while waiting := self._waiting:
            self.lost = None
            self._waiting = [one for one in waiting if not self._applied(one)]
            if len(self._waiting) == len(waiting):
                break
        if len(self._waiting) < count and not self._is_idle:
            self._stored = self._kept = self._snapshot()

    def _applied(self, waiting: _Waiting) -> bool:
        """Tries to apply a stored change. Returns true if the context now has it."""
        try:
            is_applied = self.apply(waiting.change) or self._has(waiting.change)
        except UNSTORABLE:
            self.lost = self.lost or f"{waiting.tool} has changed {waiting.change['name']}"
            return False

        if is_applied:
            self._repeated.append(waiting)
            self._note_writer(waiting.change)
        return is_applied

    def apply(self, change: Json) -> bool:
        """Applies a change if its member has the value that it began with. Raises if its object is missing."""
        holder, key = self._place(change)
        members = _members(holder, is_root=True) or {}
        if fits := change["from"] == (_digest(_snapshot(members[key], set())) if key in members else None):
            _apply(holder, key, change)
        return bool(fits)

    def _has(self, change: Json) -> bool:
        """Returns true if the member already has its new value, for example because the context was reloaded."""
        holder, key = self._place(change)
        members = _members(holder, is_root=True) or {}
        with suppress(*UNSTORABLE):
            return bool(dumped(members[key]) == change["to"]) if key in members else "deleted" in change
        return False

    def _place(self, change: Json) -> tuple[Any, Any]:
        """Returns the holder and the key of the changed member. Raises if the path no longer exists."""
        *path, key = map(loaded, change["path"])
        holder = self._context
        for step in path:
            holder = (_members(holder, is_root=True) or {})[step]
        return holder, key

    def _note_writer(self, change: Json) -> None:
        """Records that this run changed the holder, so that other runs in this process do not overwrite it."""
        with suppress(*UNSTORABLE):  # A change without a path is never applied.
            writers.note(self._place(change)[0], self._owner)

    def overwrite(self) -> set[str]:
        """Applies the changes whose members started with a different value in this run. Returns their names.

        That gives the values of an agent that was never interrupted. An object that other runs change keeps theirs.
        """
        if not (waiting := sorted(self._waiting, key=lambda one: one.seq)):
            return set()

        names = set()
        self._waiting = []
        for one in waiting:
            try:
                if self._overwritten(one):
                    names.add(one.change["name"])
            except UNSTORABLE:
                self._waiting.append(one)

        self.lost = None
        self._catch_up()
        if names and not self._is_idle:
            self._stored = self._kept = self._snapshot()
        return names

    def _overwritten(self, waiting: _Waiting) -> bool:
        """Applies a change whatever the member's current value is. Returns false if the change is dropped instead.

        It is dropped if a later change has replaced the member, if another run of a handler uses or has changed the
        holder, or if the member already has the new value.
        """
        change = waiting.change
        later = (one.change["path"] for one in self._repeated if one.seq > waiting.seq)
        if any(path == change["path"][: len(path)] for path in later):
            return False

        holder, key = self._place(change)
        in_use = (part for other in list(_busy) if other._owner is not self._owner for part in _parts(other._kept))
        if any(part is holder for part in in_use) or writers.has_other(holder, self._owner) or self._has(change):
            return False

        _apply(holder, min(key, len(holder)) if isinstance(holder, list) else key, change)
        self._repeated.append(waiting)
        return True

    @property
    def unapplied(self) -> str | None:
        """Names a stored change that this run's context has no place for."""
        changes = (f"{tool} changed {change['name']}" for change, tool, _ in self._waiting if is_stored(change))
        return next(changes, None)

    def part_ids(self) -> set[int]:
        """Returns the `id()` of each tracked container in the context."""
        return set(map(id, _parts(self._snapshot())))

    def parts_in(self, state: object) -> Parts:
        """Returns the objects that the context shares with `state`."""
        own = _parts(_snapshot(self._context, set(), is_root=True))
        theirs = {id(part) for part in _parts(_snapshot(state, set()))}
        return {id(part): part for part in own if id(part) in theirs}


def digest_without(parts: Parts, state: object) -> bytes:
    """Returns a digest of `state` that ignores changes inside `parts`, but notices if one of them is replaced."""

    def cut(node: _Node) -> _Node:
        if id(node.value) in parts:
            return _Node(id(node.value), None)
        return node._replace(members=node.members and {key: cut(member) for key, member in node.members.items()})

    return _digest(cut(_snapshot(state, set(parts)))).encode()


def is_stored(change: Json) -> bool:
    """Returns false for a change whose path or new value could not be serialised."""
    return "to" in change or "deleted" in change


def _members(value: Any, *, is_root: bool) -> Mapping[Any, object] | None:
    """Returns the tracked members of an object, or none if it is not looked into."""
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
    """Records a value and its members. It does not look into the objects in `seen`, which also ends cycles."""
    if isinstance(value, _BUFFERS):
        return _Node(value, None, copy.copy(value))
    if id(value) in seen or (members := _members(value, is_root=is_root)) is None:
        return _Node(value, None)
    seen.add(id(value))
    # A thread may change a dict meanwhile.
    return _Node(value, {key: _snapshot(member, seen) for key, member in list(members.items())})


def _parts(node: _Node) -> Iterator[object]:
    """Yields the tracked containers in a snapshot."""
    if node.members is not None or node.contents is not None:
        yield node.value
    for member in (node.members or {}).values():
        yield from _parts(member)


def _restore(node: _Node, shared: set[int], *, is_root: bool = False) -> None:
    """Reverts objects in place, because the application may refer to any of them. It skips the ids in `shared`."""
    value: Any = node.value
    if id(value) in shared:
        return
    contents: Any = node.contents
    if contents is not None and contents != value:
        value.clear()
        (value.update if isinstance(value, set) else value.extend)(contents)
    if node.members is None:
        return
    old, new = {key: member.value for key, member in node.members.items()}, _members(value, is_root=is_root) or {}
    if list(old) != list(new) or any(old[key] is not new[key] for key in old):
        if isinstance(value, list):
            value[:] = old.values()
        elif isinstance(value, dict):
            value.clear()
            for key, member in old.items():  # The `update` of a subclass may add.
                value[key] = member
        else:
            for key in new.keys() - old.keys():
                object.__delattr__(value, key)
            for key, member in old.items():
                object.__setattr__(value, key, member)
    for child in node.members.values():
        _restore(child, shared)


def _digest(node: _Node) -> str:
    """Returns a digest of a snapshot's contents. A value that cannot be stored counts only by its class name."""
    if node.members is not None:
        return digest_of(sorted([_digest(_Node(key, None)), _digest(member)] for key, member in node.members.items()))
    try:
        return digest_of(dumped(node.value if node.contents is None else node.contents))
    except UNSTORABLE:
        return type(node.value).__name__


def _changes(before: _Node, after: _Node, path: Path) -> Iterator[Json]:
    if before.contents != after.contents:  # The context itself is a set.
        yield {"name": "its members", "path": [], "from": None}
    for _, place, was, now in _differences(before, after, path):
        yield _change(place, was, now)


def _differences(before: _Node, after: _Node, path: Path) -> Iterator[tuple[object, Path, _Node | None, _Node | None]]:
    """Yields each changed member with the object that holds it."""
    if (old := before.members) is None or (new := after.members) is None:
        return
    # Removed keys come first and in reverse, so that deleting a list item does not shift the next one to delete.
    for key in [*(key for key in reversed(old) if key not in new), *new]:
        was, now = old.get(key), new.get(key)
        if was and now and was.value is now.value and was.contents == now.contents:
            yield from _differences(was, now, (*path, key))
        else:
            yield after.value, (*path, key), was, now


def _change(path: Path, was: _Node | None, now: _Node | None) -> Json:
    """Builds the change from `was` to `now`. `None` stands for a missing member."""
    # The name is logged, so it leaves out the keys below the context's own members.
    change: Json = {"name": repr(path[0]), "path": [], "from": was and _digest(was)}
    with suppress(*UNSTORABLE):
        change["path"] = list(map(dumped, path))
        if not now:
            change["deleted"] = True
        else:
            change["to"] = lossless(now.value if now.contents is None else now.contents)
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
