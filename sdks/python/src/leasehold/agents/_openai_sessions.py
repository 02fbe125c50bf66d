"""Reads and changes a session of the OpenAI Agents SDK in steps.

The session itself is the store of the history. A read stores only a digest, by which later runs find the same items
there, although the agent has added its own.

A session is the library's store for a conversation's history. Without steps, a resumed agent would add its items a
second time, and would read a history that already contains its own turn.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any
from uuid import uuid4

import agents
import openai
from agents.memory.session import _call_session_method, _current_history_window, _get_session_wrapper
from agents.usage import deserialize_usage, serialize_usage

from .._values import Json
from ..context import Reserved
from ..steps.tries import Step
from ._names import digest_of
from ._openai_errors import verdict_on
from ._openai_scope import ORIGINAL, Scope, original

_LATER_ITEMS = (256, 2**31 - 1)
"""The numbers of extra items that `_found` reads: first a few, and then the whole history."""

_ADDED = "_leasehold_added"
"""The attribute of an in-memory session that records which steps have added their items to it."""

Wrapper = agents.RunContextWrapper[Any] | None


def id_of(session: agents.Session | None) -> str | None:
    """Returns none for a conversation that the provider has not created yet."""
    with suppress(ValueError):
        return getattr(session, "session_id", None)
    return None


class Session:
    """A proxy for a session of any class. Reads, writes and compactions are steps, and the rest is forwarded."""

    def __init__(self, scope: Scope, session: agents.Session) -> None:
        self._scope, self._calls = scope, scope.calls
        self._session: Any = original(session)
        vars(self)[ORIGINAL] = self._session
        self._has_added = False

    @property  # type: ignore[misc]
    def __class__(self) -> type:  # The library prepares items by the class of their session.
        return type(self._session)

    def __getattr__(self, name: str) -> Any:
        member = getattr(self._session, name)
        own = {"run_compaction": self._compact, "_add_items_with_generation": self._add_with_generation}
        return own.get(name, member) if callable(member) else member

    async def _call(self, method: str, wrapper: Wrapper, *arguments: Any, **named: Any) -> Any:
        """Calls a method of the real session, and classifies a provider's error for the step's retries."""
        wrapper = _get_session_wrapper(self._session, wrapper)
        try:
            return await _call_session_method(getattr(self._session, method), *arguments, wrapper=wrapper, **named)
        except openai.APIStatusError as error:
            raise verdict_on(error) from error

    async def _step(self, name: str, body: Callable[[], Awaitable[object]]) -> Any:
        return await self._calls.run(self._scope.label(f"history/{name}"), body)

    async def get_items(self, limit: int | None = None, *, wrapper: Wrapper = None) -> Any:
        """Reads the history. After a resume, it returns the items that the first read returned."""
        window, items = _current_history_window.get(), None

        async def read() -> list[Any]:
            if window:  # A session reports its own limit there.
                window.reader = self._session.get_items
            found: list[Any] = await self._call("get_items", wrapper, **({} if limit is None else {"limit": limit}))
            return found

        async def body() -> Json:
            nonlocal items
            digests = list(map(digest_of, items := await read()))
            place = {"count": len(digests), "digest": digest_of(digests), "last": digests[-1] if digests else None}
            return place | {"id": id_of(self._session), "limit": window and window.limit}

        stored = await self._step("get", body)
        # The body ran in this run of the handler.
        if items is not None:
            return items
        if isinstance(stored, list):  # 0.3.0 has stored the items.
            return stored
        if window:
            window.limit = stored["limit"]
        if stored["id"] and not id_of(self._session):
            self._session.session_id = stored["id"]
        assert self._calls.steps
        # This read is not a step, so tell the run that the handler is still working and must not park.
        with self._calls.steps.busy():
            return await self._found(stored, wrapper, read) if stored["count"] else []

    async def _found(self, place: Json, wrapper: Wrapper, read: Callable[[], Awaitable[list[Any]]]) -> list[Any]:
        """Returns the items of an earlier read, or else what is left of them.

        `place` holds their count, the digest of all of them, and the digest of the last one.
        """
        for later in _LATER_ITEMS:
            limit = min(place["count"] + later, _LATER_ITEMS[-1])
            items: list[Any] = await self._call("get_items", wrapper, limit=limit)
            digests = list(map(digest_of, items))
            ends = [end for end, digest in enumerate(digests, 1) if digest == place["last"]]
            spans = [slice(max(end - place["count"], 0), end) for end in ends]
            if span := next((span for span in spans if digest_of(digests[span]) == place["digest"]), None):
                return items[span]
            if len(items) < limit:
                break
        self._scope.has_lost_history = True
        return items[spans[-1]] if spans else await read()

    async def add_items(self, items: list[Any], *, wrapper: Wrapper = None) -> None:
        """Adds items to the history once, however often the handler runs."""
        ctx, name = self._calls.ctx, self._calls.names.peek(self._scope.label("history/add"))
        kept = self._kept_adds() if self._calls.steps else None
        key = ctx.id, ctx._lease.task["created_at"], self._calls.name, name

        async def add() -> None:
            await self._call("add_items", wrapper, items)
            self._has_added = True
            if kept is not None:
                kept.add(key)

        async def body() -> None:
            # A lost try may have added the items, and not its result.
            may_repeat = self._calls._steps and (ctx.attempt or ((step := Step.current()) and step.retry_count))
            if not (may_repeat and items and await self._call("get_items", wrapper, limit=len(items)) == items):
                await add()

        await self._step("add", body)
        # The step is stored, but this in-memory session was created after it and lacks the items.
        if kept is not None and key not in kept:
            await add()

    def _kept_adds(self) -> set[object] | None:
        """Returns the steps whose items an in-memory session contains, or `None` for a persistent session."""
        store = self._session
        while under := getattr(store, "underlying_session", None):
            store = under
        if str(getattr(store, "db_path", None)) != ":memory:":
            return None
        kept: set[object] = vars(store).setdefault(_ADDED, set())
        return kept

    async def _add_with_generation(self, write: Callable[[], Awaitable[None]], *, expected_generation: Any) -> Any:
        """Adds items, and returns the session's *generation*, by which the library detects other writers.

        A compaction needs proof that only this run has changed the session. A stored step changes nothing, so the
        generation then stays as it was.
        """
        self._has_added = False
        generation = await self._session._add_items_with_generation(write, expected_generation=expected_generation)
        return generation if self._has_added else expected_generation

    async def pop_item(self, *, wrapper: Wrapper = None) -> Any:
        return await self._step("pop", lambda: self._call("pop_item", wrapper))

    async def clear_session(self, *, wrapper: Wrapper = None) -> None:
        await self._step("clear", lambda: self._call("clear_session", wrapper))

    async def _compact(self, args: Any = None, *, wrapper: agents.RunContextWrapper[Any]) -> None:
        """Compacts the history in a step, which stores the compaction's usage so that later runs can add it again."""
        has_run = False

        async def body() -> Json:
            nonlocal has_run
            total, wrapper.usage = wrapper.usage, agents.Usage()
            try:
                await _call_session_method(self._session.run_compaction, args, wrapper=wrapper)
            except openai.APIStatusError as error:
                raise verdict_on(error) from error
            finally:
                paid, wrapper.usage = wrapper.usage, total
                await self._count(paid.total_tokens)
            has_run = True
            return serialize_usage(paid)

        wrapper.usage.add(deserialize_usage(await self._step("compact", body)))
        if not has_run and (forget := getattr(self._session, "_clear_deferred_compaction", None)):
            forget()

    async def _count(self, tokens: int) -> None:
        """Charges a compaction to the budget. Nothing is reserved first, because most calls compact nothing."""
        if tokens and (budget := self._calls.budget) is not None:
            await Reserved(self._calls.ctx._lease, budget, uuid4().hex)._settle_paid(tokens=tokens)
