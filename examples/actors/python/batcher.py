"""A batcher. It writes its items when it has 100 or 250 KB, and at the latest 5 s after the first."""

import json

from leasehold import Actor, SyncSteps, method
from pydantic import JsonValue

import mocks

BYTES_MAX = 250_000  # With one more item, that stays well below the limit of a state.


class Batcher(Actor, name="batcher"):
    items: list[JsonValue] = []
    size: int = 0

    @method(pure=True)
    def append(self, item: JsonValue) -> None:
        self.items.append(item)
        self.size += len(json.dumps(item))
        self.remind("flush", Batcher.flush, within=5)
        if len(self.items) >= 100 or self.size >= BYTES_MAX:
            self.tell(Batcher.flush)

    def flush(self, steps: SyncSteps) -> None:
        steps.run("write", lambda step: mocks.write(self.items, step.idempotency_key()))
        self.delete()
