"""A batcher. It writes its items when it has 100, and at the latest 5 s after the first."""

from leasehold import Actor, SyncSteps, method

import mocks


class Batcher(Actor, name="batcher"):
    items: list[int] = []

    @method(pure=True)
    def append(self, item: int) -> None:
        self.items.append(item)
        self.remind("flush", Batcher.flush, within=5)
        if len(self.items) == 100:
            self.tell(Batcher.flush)

    def flush(self, steps: SyncSteps) -> None:
        steps.run("write", lambda step: mocks.write(self.items, step.key()))
        self.delete()
