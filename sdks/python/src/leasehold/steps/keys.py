"""Derives the idempotency keys of steps. All SDKs must get the same results.

A step's body passes its key to an outside service, which can then drop the repeats of retried tries. The key is a
UUIDv5 of a seed that the server sends with the task, and of the step's name.
"""

from __future__ import annotations

import uuid
from functools import cached_property

from .._values import Json
from ..codec.envelope import _unkeyed_digest


def key_of(*parts: object) -> str:
    return str(uuid.uuid5(uuid.UUID(int=0), "\n".join(map(str, parts))))


class KeySeed:
    """The part of an execution's idempotency keys that is the same for all steps."""

    def __init__(self, steps: Json, payload: bytes) -> None:
        self._seed = steps["seed"]
        # If a codec has hidden the payload from the engine, only the worker can tell two payloads apart.
        self._payload = payload if steps.get("seed_lacks_payload") else None

    @cached_property
    def _digest(self) -> str:
        return "" if self._payload is None else _unkeyed_digest(self._payload)

    def key(self, name: str, forgotten_results: int) -> str:
        """Returns a step's key. It changes each time that a stored result of the step is forgotten, as by a replay."""
        return key_of(self._seed, self._digest, forgotten_results, name)
