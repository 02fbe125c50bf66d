"""Lets tools change those parts of an actor's state that are in their context, because their steps store that."""

from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial

from ..steps.api import Steps
from ._context import Parts, Watch, digest_without


class Loans:
    """The parts of the state that the steps of tools have at present. A body must still leave the rest alone."""

    def __init__(self) -> None:
        self._parts: dict[object, Parts] = {}

    @contextmanager
    def lend(self, steps: Steps | None, watch: Watch) -> Iterator[None]:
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
