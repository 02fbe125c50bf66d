"""Adapters that make the agents of other libraries durable. Each needs the extra of its name."""

from ._runs import named

__all__ = ["named"]
