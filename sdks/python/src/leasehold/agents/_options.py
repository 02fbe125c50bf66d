"""The options that the adapters of all agent libraries accept."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, TypedDict
from uuid import UUID

from ..wait import Wait


class AgentOptions(TypedDict, total=False):
    """The options of `Durable` and `DurableRunner`."""

    budget: str | UUID | Callable[[Any], str | UUID]
    """Counts the `tokens` of each model call. A function gets the `deps` or the `context` of the agent's run."""
    reserve: int
    """The tokens that the budget must have left before a model call. The default is 1.

    A call whose response reports no usage counts as this many tokens. Without this option, it parks the execution.
    """
    approval: Wait
    """The wait for a tool that needs approval. The default is `Wait.approval()`."""
    show_arguments: bool
    """Shows a tool's arguments in the subject of its approval, which is never encrypted.

    The default is true. With encryption there is no default, and the execution parks until you choose.
    """
    stream: bool
    """Sends the model's text to the execution's stream. By default an agent that checks its output sends only that."""


def checked(options: AgentOptions) -> AgentOptions:
    """Returns the options. Raises for an unknown name or an invalid value."""
    for name in options.keys() - AgentOptions.__optional_keys__:
        raise TypeError(f"an agent has no option {name!r}")
    if options.get("reserve", 1) < 1:
        raise ValueError("reserve must be at least 1 token, or the agent would not stop when its budget runs out")
    return options
