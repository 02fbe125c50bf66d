"""Lets an agent's tools change the parts of a durable actor's state that are in the agent's context.

A step's body must normally leave the actor's state alone, because a later run skips the body and would lose the change.
The SDK checks this by comparing digests of the state. A tool's step stores its changes to the context, so those parts
are lent to the tool, which excludes them from the comparison while the step runs.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from ..steps.api import Steps
from ._context import Parts, Watch, digest_without


class Loans:
    """The parts of the state that are lent to running tools. A body must still leave the rest alone."""

    def __init__(self) -> None:
        self._parts: dict[object, Parts] = {}

    @contextmanager
    def lend(self, steps: Steps | None, watch: Watch) -> Iterator[None]:
        """Lends the objects that are in both the context and the state. It does nothing outside an actor's method."""
        activation = steps._run.actor.activation if steps else None
        if not (activation and (parts := watch.parts_in(activation.state.actor))):
            yield
            return

        def update() -> None:
            lent = {id: part for one in self._parts.values() for id, part in one.items()}
            activation.compare_by(partial(digest_without, lent) if lent else None)

        self._parts[key := object()] = parts
        update()
        try:
            yield
        finally:
            del self._parts[key]
            update()
