"""Holds the context variables behind `Context.current()`, `Steps.current()` and `Step.current()`.

A library that a handler calls, such as an agent adapter, finds the handler's arguments through them.
"""

from contextvars import ContextVar
from typing import Self

ctx: ContextVar[object] = ContextVar("ctx", default=None)
steps: ContextVar[object] = ContextVar("steps", default=None)
step: ContextVar[object] = ContextVar("step", default=None)


class CurrentSteps:
    @classmethod
    def current(cls) -> Self | None:
        """Returns the `steps` of the handler that runs the caller, if it takes them and they have this class.

        The body of a step gets none, because it may call no step.
        """
        return found if isinstance(found := steps.get(), cls) and not step.get() else None
