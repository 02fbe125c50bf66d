"""Derives the blocking form of a class from its asyncio form, so that each rule is written once."""

from __future__ import annotations

import functools
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar

P = ParamSpec("P")
T = TypeVar("T")


class Twin(Protocol):
    """A blocking class, such as `Client`.

    `_async` is the asyncio object that it wraps, and `_await` runs a coroutine.
    """

    @property
    def _async(self) -> Any: ...
    def _await(self, work: Coroutine[Any, Any, T]) -> T: ...


def blocking(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Twin, P], T]:
    """Returns a method that calls `method` on the twin's `_async`, and blocks until it returns."""

    def call(self: Twin, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return self._await(method(self._async, *args, **kwargs))

    return functools.update_wrapper(call, method)
