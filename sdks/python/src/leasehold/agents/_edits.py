"""Describes what one try of a tool does to its context, so that the next try can undo it or notice a repeat.

A failed try's changes can stay in the agent's context when a parallel tool has stored them. `_overlaps.py` uses these
functions to keep the retry from applying them twice.

An *edit* is a JSON object with these keys:

* `undo`: the change, in the format of `_context.py`, that restores the old value.
* `place`: the path of the member, or of its list if it is a list item.
* `before` and `after`: digests of the old and the new value.
* `kind`: see `_kind`.
* `is_certain`: false if a parallel tool may have made the edit.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from enum import Enum

from .._values import Json
from ._context import Watch, _change, _differences, _digest, _Node, _restore, is_stored
from ._typed import UNSTORABLE

STORED_BYTES_MAX = 8192
"""Each parallel tool stores the edits of all unfinished ones, so they must be small."""


def edits_between(before: _Node, after: _Node, *, is_certain: bool) -> Iterator[tuple[int, Json]]:
    """Yields each edit with the id of its object. One that is not certain may be a parallel tool's."""
    for holder, path, was, now in _differences(before, after, ()):
        is_item = isinstance(holder, list)
        if not is_item and _initialises(was, now):
            continue

        undo = _change(path, now, was)
        if now and not is_item and now.members is not None:
            # A parallel tool may hold the new object and change it later, so this edit cannot be undone. Dropping the
            # old value marks it as such.
            undo = {key: undo[key] for key in ("name", "path", "from")}
        edit = {
            "undo": undo,
            "place": undo["path"][:-1] if is_item else undo["path"],
            "before": was and _digest(was),
            "after": undo["from"],
            "kind": _kind(was, now, is_item=is_item),
            "is_certain": is_certain,
        }
        if edit["before"] != edit["after"]:
            yield id(holder), edit


def _initialises(was: _Node | None, now: _Node | None) -> bool:
    """Returns true for a new empty value, as `setdefault` creates for whichever tool comes first."""
    is_new = not was or was.value is None
    return is_new and now is not None and isinstance(now.value, int | float | str | list | dict | set) and not now.value


def _kind(was: _Node | None, now: _Node | None, *, is_item: bool) -> str:
    """Classifies an edit by whether it is safe to repeat.

    An `assignment` is safe. An `update` may build on the old value, as `+=` does. An `append` adds a string or an
    integer to a list, and a `resize` is any other change of a list's length.
    """
    if is_item and not (was and now):
        return "append" if now and isinstance(now.value, str | int) else "resize"
    if not (was and now) or was.value is None or isinstance(now.value, bool | Enum | set | frozenset | None):
        return "assignment"
    if isinstance(was.value, str) and isinstance(now.value, str) and was.value not in now.value:
        return "assignment"
    return "update"


def bounded(edits: list[Json]) -> list[Json]:
    """Reduces large edits to the members of the context that they may have changed."""
    if len(json.dumps(edits)) <= STORED_BYTES_MAX:
        return edits
    places = {edit["undo"]["name"]: edit["place"][:1] for edit in edits}
    return [{"place": place, "after": "", "kind": "update", "is_certain": False} for place in places.values()]


def repeats(edit: Json, earlier: list[Json]) -> bool:
    """Returns true if an edit may have made one of the earlier ones a second time."""
    if edit["kind"] == "assignment":
        return False

    # Two edits are related if one's place is the other's place or lies inside it.
    related = [one for one in earlier if all(a == b for a, b in zip(one["place"], edit["place"], strict=False))]
    same_result = [one for one in related if (one["place"], one["after"]) == (edit["place"], edit["after"])]
    if edit["kind"] == "update" and any(one["before"] != edit["before"] for one in same_result):
        return False  # The result does not depend on the old value.
    if edit["kind"] == "append":
        return bool(same_result) or any(one["is_certain"] or one["kind"] != "append" for one in related)
    return bool(related)


def undo(watch: Watch, edits: list[Json]) -> bool:
    """Undoes all edits, or none if another tool may have made one or has changed its result."""
    if not all(edit["is_certain"] and is_stored(edit["undo"]) for edit in edits):
        return False

    before = watch._snapshot()
    try:
        is_undone = all(watch.apply(edit["undo"]) for edit in reversed(edits))
    except UNSTORABLE:
        is_undone = False

    if not is_undone:
        _restore(before, watch._foreign, is_root=True)
    return is_undone
