"""Reads a type's Pydantic schema once, to find the ways in which its values can change on their way through JSON.

It walks the nodes of Pydantic's core schema. `_losses.py` runs a slow check only for a type that can need it. The main
case is aliases: Pydantic can write a field under one key and read it under another, so that a stored value would
silently lose the field.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from pydantic import TypeAdapter

Node = dict[str, Any]
Path = list[str | int]
"""The keys and indexes at which Pydantic looks for a field when it validates."""

_INNER = ("schema", "json_schema", "lax_schema", "steps", "choices")
"""The members of a node that describe the same value."""

_PARTS = ("items_schema", "values_schema", "fields", "definitions", "arguments_schema", "extras_schema")
"""The members of a node that describe the parts of its value."""
_SCALARS = {"str", "int", "float", "bool", "none", "literal"}
_CONSTANT_FACTORIES = (None, list, dict, set, frozenset, tuple, str)


def _children(node: Node, members: tuple[str, ...]) -> Iterator[Node]:
    for member in members:
        found = node.get(member) or []
        if isinstance(found, dict):
            found = found.values() if member in ("fields", "choices") else [found]
        children = (one[0] if isinstance(one, tuple) else one for one in found)  # A choice may have a label.
        yield from (child for child in children if isinstance(child, dict))


def _nodes(node: Node) -> Iterator[Node]:
    yield node
    for child in _children(node, _INNER + _PARTS):
        yield from _nodes(child)


def _fields(node: Node) -> Iterator[tuple[str, list[Path], Node]]:
    """Yields each field's key as it is written, the paths at which it is read, and its schema."""
    if node.get("type") in ("model-fields", "typed-dict", "dataclass-args"):
        fields = node["fields"]
        for name, field in fields.items() if isinstance(fields, dict) else ((one["name"], one) for one in fields):
            read = field.get("validation_alias") or name
            paths: list[Path] = [[read]] if isinstance(read, str) else read if isinstance(read[0], list) else [read]
            yield field.get("serialization_alias") or name, paths, field["schema"]


def _may_vary(node: Node) -> bool:
    """Returns true if a node's default factory may give a different value each time, as `uuid4` does."""
    return node.get("default_factory") not in _CONSTANT_FACTORIES


class Schema:
    """A declared type with its traits. A type that has none of these traits needs no further checks."""

    def __init__(self, declared: Any) -> None:
        self.adapter: TypeAdapter[Any] = TypeAdapter(declared)
        self._root = dict(self.adapter.core_schema)
        nodes = list(_nodes(self._root))
        self._named = {node["ref"]: node for node in nodes if "ref" in node}
        self._fields = {id(node): fields for node in nodes if (fields := list(_fields(node)))}
        configs = [node.get("config") or {} for node in nodes]
        unions = (node for node in nodes if node.get("type") == "union")
        self.has_floats = any(node.get("type") in ("float", "any") for node in nodes) or any(
            config.get("extra_fields_behavior") == "allow" for config in configs
        )
        """True if a value may contain a float, and so NaN or an infinity."""
        self.asks_for_null = any(config.get("ser_json_inf_nan") == "null" for config in configs)
        """True if the type's configuration explicitly writes non-finite floats as null."""
        self.is_ambiguous = any(one["type"] not in _SCALARS for node in unions for one in _children(node, _INNER))
        """True if the type has a union whose JSON may be read back as another member."""
        self.generated = [
            (key, paths) for fields in self._fields.values() for key, paths, node in fields if _may_vary(node)
        ]
        """The fields whose default may differ each time that the value is read."""
        self.has_aliases = any([key] not in paths for fields in self._fields.values() for key, paths, _ in fields)
        """True if a field is not read under the key under which it is written."""
        self.swapped = [
            key for fields in self._fields.values() for key, paths, _ in fields if _clashes(key, paths, fields)
        ]
        """The keys under which one field is written and a different field is read."""

    def is_generated(self, key: str, members: Node) -> bool:
        """Returns true if a JSON object lacks the field with this written key, and a factory would fill it in."""
        return key not in members and any(
            key == written and not any(_has(members, path) for path in paths) for written, paths in self.generated
        )

    def rename(self, data: Any) -> bool:
        """Moves the written keys of plain JSON to where they are read. Returns true if there were any."""
        is_changed = False
        for fields, members, keeps_keys in self._objects(self._root, data):
            for key, paths, _ in fields:
                if (
                    key in members
                    and not any(_has(members, path) for path in paths)
                    and not _clashes(key, paths, fields)
                ):
                    _put(members, paths[0], members[key] if keeps_keys else members.pop(key))
                    is_changed = True
        return is_changed

    def _objects(self, node: Node, data: Any, keeps_keys: bool = True) -> Iterator[tuple[list[Any], Node, bool]]:
        """Yields the JSON objects in `data` that the schema describes, innermost first.

        Each comes after its fields, and before a flag that is true if its type ignores unknown keys.
        """
        if not isinstance(data, dict | list):
            return
        if "config" in node:
            keeps_keys = node["config"].get("extra_fields_behavior") in (None, "ignore")
        parts = [(inner, data) for inner in _children(node, _INNER)]
        if "schema_ref" in node:
            parts.append((self._named[node["schema_ref"]], data))
        if isinstance(data, list):
            items = list(_children(node, ("items_schema", "arguments_schema")))
            parts += [(items[min(at, len(items) - 1)], item) for at, item in enumerate(data) if items]
        elif "values_schema" in node:
            parts += [(node["values_schema"], value) for value in data.values()]
        if fields := self._fields.get(id(node)):
            parts += [(schema, data[key]) for key, _, schema in fields if isinstance(data, dict) and key in data]
        for inner, part in parts:
            yield from self._objects(inner, part, keeps_keys)
        if fields and isinstance(data, dict):
            yield fields, data, keeps_keys


def _clashes(key: str, paths: list[Path], fields: list[Any]) -> bool:
    """Returns true if a field is written under a key from which only another field is read."""
    return [key] not in paths and any([key] in other for _, other, _ in fields)


def _has(data: Any, path: Path) -> bool:
    try:
        for part in path:
            data = data[part]
    except (LookupError, TypeError):
        return False
    return data is not None or isinstance(path[-1], str)  # `_put` fills the gaps of a list with None.


def _put(data: Any, path: Path, value: Any) -> Any:
    """Sets a value at a path, creates the dicts and lists on the way, and returns the updated `data`."""
    if not path:
        return value
    if isinstance(part := path[0], str):
        data = data if isinstance(data, dict) else {}
        data.setdefault(part, None)
    else:
        data = data if isinstance(data, list) else []
        data += [None] * (max(part + 1, -part) - len(data))
    data[part] = _put(data[part], path[1:], value)
    return data
