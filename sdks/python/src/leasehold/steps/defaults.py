"""Keeps generated defaults, such as `default_factory=uuid4`, the same in all runs of a workflow.

Each run reads the payload and the stored values again. If their JSON lacks a field with such a default, each run would
get another value, and a step named after it would run again. So the first run stores what it has generated, as a
*patch* of the JSON. Later code may add more such fields, so a value can have several patches.
"""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING, Any

from pydantic_core import PydanticSerializationError, from_json, to_json

from .._losses import MASK
from .._schema import Schema
from .._values import Encoded, Json, decode, schema_of
from .entries import DEFAULTS, VALUE_BYTES_MAX, Entry, Misuse, Need
from .keys import key_of

if TYPE_CHECKING:
    from .state import RunState


class Defaults:
    """The generated defaults of one run."""

    def __init__(self, run: RunState) -> None:
        self._run = run
        self._patches: dict[str, bytes] = {}
        """The patches that this run has made, by the name of their entry."""
        self._unqueued: list[str] = []
        self._last_queued: str | None = None

    def read(self, data: bytes | None, declared: Any, step: str = "", index: int = 0) -> Any:
        """Decodes the payload, or a step's value with this index. Raises `Misfit`, or `Misuse` if runs would differ."""
        value = decode(data, declared)
        if not (data and declared is not Any and (schema := schema_of(declared)).generated):
            return value
        given = from_json(data)
        written = _dump(schema, value)
        if not _generated(schema, given, written) and written == _dump(schema, decode(data, declared)):
            return value

        generation = self._run.journal.generation(step).seq
        for number in count():
            name = f"{DEFAULTS}/{key_of(step, generation, index, number)}"
            record = self._run.journal.records.get(name)
            if not (known := record.value if record else self._patches.get(name)):
                break
            _fill(given, from_json(known))

        patch = _generated(schema, given, written)
        _fill(given, patch)
        value = decode(filled := to_json(given), declared)
        if _dump(schema, value) != _dump(schema, decode(filled, declared)):
            raise _cannot_keep("they are not read back from their JSON")
        if patch:
            self.keep(name, self._storable(patch))
        return value

    def _storable(self, patch: Json) -> bytes:
        data = to_json(patch)
        if MASK.encode() in data:
            raise _cannot_keep("a secret would be stored as asterisks")
        if self._run.lease.codec._size(len(data)) > VALUE_BYTES_MAX:
            raise _cannot_keep(f"they exceed {VALUE_BYTES_MAX} bytes")
        return data

    def keep(self, name: str, patch: bytes) -> None:
        """Remembers an entry. It is stored only if the handler then calls a step."""
        self._patches[name] = patch
        self._unqueued.append(name)

    def queue(self) -> None:
        """Queues the new entries, ahead of those of the step that the handler is calling."""
        for name in self._unqueued:
            self._run.write(Entry({"kind": "result", "name": name}, Encoded(self._patches[name])))
            self._last_queued = name
        self._unqueued.clear()

    def unstored(self) -> Need | None:
        """Returns a need to wait until the queued entries are stored, because a body may pass their values on."""
        return Need("write") if self._last_queued and self._last_queued not in self._run.journal.records else None


def _cannot_keep(reason: str) -> Misuse:
    return Misuse(
        f"the generated defaults cannot be kept for later runs, because {reason}; "
        "remove the default_factory, and compute the value in a step"
    )


def _dump(schema: Schema, value: Any) -> Any:
    try:
        return schema.adapter.dump_python(value, mode="json", by_alias=True, round_trip=True, warnings=False)
    except PydanticSerializationError:
        raise _cannot_keep("they cannot be written as JSON") from None


def _generated(schema: Schema, given: Any, written: Any) -> Json:
    """Returns the members of `written` that a factory has added to `given`. A list's items are keyed by index."""
    if isinstance(given, list) and isinstance(written, list):
        given, written = ({str(at): item for at, item in enumerate(items)} for items in (given, written))
    if not (isinstance(given, dict) and isinstance(written, dict)):
        return {}

    patch = {}
    for key, member in written.items():
        if schema.is_generated(key, given):
            patch[key] = member
        elif inner := _generated(schema, given.get(key), member):
            patch[key] = inner
    return patch


def _fill(given: Any, patch: Json) -> None:
    """Adds the members of a patch that `given` lacks."""
    for key, member in patch.items():
        if isinstance(given, list):
            _fill(given[int(key)], member)
        elif key not in given:
            given[key] = member
        elif isinstance(member, dict):
            _fill(given[key], member)
