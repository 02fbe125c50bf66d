"""Stores a value whose class nobody has declared, and reads it back with that class.

A step normally gets its value's class from a type annotation. The values in an agent's context and the results of its
callbacks have none, so the class name is stored with the value.
"""

import sys
from functools import lru_cache
from typing import Any

from pydantic import PydanticUserError, TypeAdapter

UNSTORABLE = (PydanticUserError, ValueError, TypeError, LookupError, AttributeError, RecursionError)
"""What these functions raise for a value or a class that they cannot handle."""

_CONTAINERS: dict[str, Any] = {"list": list, "tuple": tuple, "set": set, "frozenset": frozenset}


def lossless(value: object) -> Any:
    """As `dumped`, and raises unless the value would come back equal."""
    if loaded(stored := dumped(value)) != value:
        raise ValueError("the value would change when it is stored and read back")
    return stored


def dumped(value: Any) -> Any:
    """Returns JSON that keeps the classes: a scalar, or a pair of a class and its content."""
    kind: Any = type(value)
    if kind is str:
        value.encode()  # Refuses half of a surrogate pair.
    if value is None or kind in (bool, int, str):
        return value
    if kind is float:
        return ["float", repr(value)]
    if kind is dict:
        return ["dict", [[dumped(key), dumped(member)] for key, member in value.items()]]
    if kind in _CONTAINERS.values():
        members = list(map(dumped, value))
        return [kind.__name__, sorted(members, key=repr) if kind in (set, frozenset) else members]
    if not (adapter := _adapter(kind)):
        raise TypeError(kind)
    return [f"{kind.__module__}:{kind.__qualname__}", adapter.dump_python(value, mode="json", warnings="error")]


def loaded(stored: Any) -> Any:
    """Reverses `dumped`. The value's class must be in a module that is already imported."""
    if not isinstance(stored, list):
        return stored
    name, content = stored
    if name == "float":
        return float(content)
    if name == "dict":
        return {loaded(key): loaded(member) for key, member in content}
    if name in _CONTAINERS:
        return _CONTAINERS[name](map(loaded, content))
    module, _, path = name.partition(":")
    kind: Any = sys.modules[module]  # A stored name never causes an import.
    for part in path.split("."):
        kind = getattr(kind, part)
    if not (isinstance(kind, type) and (adapter := _adapter(kind))):
        raise TypeError(name)
    return adapter.validate_python(content)


@lru_cache(maxsize=256)
def _adapter(kind: Any) -> TypeAdapter[Any] | None:
    """Returns Pydantic's converter for a class, or `None` if Pydantic does not support the class."""
    try:
        return TypeAdapter(kind)
    except PydanticUserError:
        return None
