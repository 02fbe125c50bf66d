"""Reads the stored state of an actor, and checks a new one. A state that does not fit is an error, never reset.

A changing default such as `uuid4` is safe in a top-level field of an actor's state. The SDK detects it, and stores the
generated value before the method's first step.

In this file `schema` is the version number of the state. For defaults that differ at each read, `drawn` holds the
values that an earlier run generated. Code with other fields may have written the state, so unknown top-level fields are
preserved, and a state that would lose a nested field is rejected.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import BaseModel
from pydantic_core import from_json, to_json

from .._losses import differences
from .._values import Json, Misfit, decode
from ..codec.envelope import Codec
from .definition import Definition

if TYPE_CHECKING:
    from .actor import Actor

STATE_BYTES_MAX = 1_000_000


class Unreadable(ValueError):
    """This code cannot use a stored state."""


class Stored(NamedTuple):
    """A state as the server has it. Both fields are `None` for an actor without a stored state."""

    data: bytes | None = None
    schema: int | None = None

    @classmethod
    def of(cls, snapshot: Json) -> Stored:
        return cls() if snapshot.get("state") is None else cls(to_json(snapshot["state"]), snapshot["schema"])


def read(definition: Definition, stored: Stored, drawn: bytes | None = None) -> Actor:
    """Returns a state in the present schema, or the default. Raises `Unreadable`.

    `drawn` has the defaults that an earlier run has generated, for the fields that the state lacks.
    """
    data = stored.data or b"{}"
    schema = stored.schema or definition.schema
    subject = f"the state of {definition.name!r}"
    if schema > definition.schema:
        raise Unreadable(
            f"{subject} has schema version {schema}, but this code only supports {definition.schema}; "
            "deploy the newer code"
        )
    try:
        if schema < definition.schema:
            data = to_json(definition.model.migrate(schema, from_json(data)))
        if drawn:
            data = to_json(from_json(drawn) | from_json(data))
        actor: Actor = decode(data, definition.model)
    except Exception as error:
        remedy = "increase the actor's schema and convert the state in migrate, or fix it with `leasehold actor edit`"
        raise Unreadable(f"{subject} with schema version {schema} cannot be read ({error!r}); {remedy}") from error
    return actor


def dump(actor: Actor) -> bytes:
    """Returns the state as JSON. Raises `Misfit` with the field that JSON cannot hold."""
    write = actor.__pydantic_serializer__.to_json
    try:
        return write(actor, by_alias=True, round_trip=True, warnings=False)
    except ValueError as error:
        for field in vars(actor):
            try:
                write(actor, include={field}, warnings=False)
            except ValueError:
                raise Misfit(f"{field}: {error}") from None
        raise Misfit(str(error)) from None


class State:
    """The state during one run of a method."""

    def __init__(self, definition: Definition, stored: Stored, drawn: bytes | None = None) -> None:
        self._definition = definition
        self._stored = stored
        self.actor = read(definition, stored, drawn)
        self._begun = dump(self.actor)
        """The JSON of the state before the method changed it. `reset` sets it again."""
        self._first = self._begun
        """The same, but `reset` leaves it alone."""
        self._is_deleted = False
        self._given = _count_given(self.actor)
        """The number of fields that were set at the start, to notice an assignment that leaves the JSON unchanged."""
        self.unknown: Json = {}
        """The top-level members that other code has stored under this schema."""

        # The stored JSON differs from what this code writes, so it may have fields that this code does not know.
        if stored.data and stored.data != self._begun and stored.schema == definition.schema:
            found = from_json(stored.data)
            kept = from_json(self._begun)
            self.unknown = {name: value for name, value in found.items() if name not in kept}
            if lost := _lost(found, kept | self.unknown):
                remedy = (
                    "deploy code that declares this field, "
                    "or increase the actor's schema and remove the field in migrate"
                )
                raise Unreadable(f"the state of {definition.name!r} would lose {lost[1:]}; {remedy}")

    def reset(self) -> None:
        """Replaces the state with the default, in place, because the running method has it as `self`."""
        self.actor.__setstate__(read(self._definition, Stored()).__getstate__())
        self._begun = dump(self.actor)
        self._is_deleted = True
        self.unknown = {}
        self._given = _count_given(self.actor)

    def unstable_defaults(self) -> bytes | None:
        """Returns the top-level fields with which the run began, and which a second read gives other values."""
        if self._stored.data == self._first or (again := dump(read(self._definition, self._stored))) == self._first:
            return None
        other = from_json(again)
        stored = from_json(self._stored.data or b"{}")
        lacked = {name: value for name, value in from_json(self._first).items() if name not in stored}
        unstable = {name: value for name, value in lacked.items() if to_json(value) != to_json(other.get(name))}
        return to_json(unstable) if unstable else None

    def result(self, codec: Codec) -> Stored:
        """Returns what is to be stored. Raises `Misfit` unless that fits, and reads back as the same value."""
        data = dump(self.actor)
        # An assigned default is stored too, because a deployment may change the default.
        is_untouched = data == self._begun and _count_given(self.actor) == self._given
        if is_untouched and self._is_deleted:
            return Stored()
        if is_untouched and self._is_stable():
            return self._stored

        if self.unknown:
            data = to_json(self.unknown | from_json(data))
        if (size := codec._size(len(data))) > STATE_BYTES_MAX:
            largest = max(from_json(data).items(), key=lambda member: len(to_json(member[1])))[0]
            fault = f"it is {size} bytes, but the limit is {STATE_BYTES_MAX}; its largest field is {largest}"
            raise Misfit(
                f"payload_too_large: {fault}; split the state across more actor keys, or store that field elsewhere"
            )

        back = decode(data, self._definition.model)
        fields = (name for name, field in type(back).model_fields.items() if not field.exclude)
        for name in (*fields, *(back.model_extra or ())):
            if (value := getattr(self.actor, name, None)) != (arrived := getattr(back, name)):
                field = next((path for path, _, _ in differences(value, arrived, name)), name)
                raise Misfit(
                    f"{field} would be read back as a different value; annotate the field with its actual type"
                )
        return Stored(data, self._definition.schema)

    def _is_stable(self) -> bool:
        """Returns false after a migration, and for a default that is new at each read, as by `uuid4`."""
        if self._stored.schema not in (None, self._definition.schema):
            return False
        return self._stored.data == self._begun or dump(read(self._definition, self._stored)) == self._begun


def _count_given(model: BaseModel) -> int:
    """Counts the fields that came from the stored JSON or were assigned, including those of nested models."""
    inner = (value for value in vars(model).values() if isinstance(value, BaseModel))
    return len(model.model_fields_set) + sum(map(_count_given, inner))


def _lost(found: Any, kept: Any) -> str | None:
    """Returns the path of a member of `found` that `kept` lacks.

    A null does not count, because some SDKs omit nulls.
    """
    if isinstance(found, list) and isinstance(kept, list):
        found = dict(enumerate(found[: len(kept)]))
        kept = dict(enumerate(kept))
    if isinstance(found, dict) and isinstance(kept, dict):
        for name, value in found.items():
            if value is not None and (rest := _lost(value, kept[name]) if name in kept else "") is not None:
                return f".{name}{rest}"
    return None
