"""Handles of actors, for clients.

If a method takes a `TypedDict`, build the argument by calling that class, because `mypy` does not accept a dict
literal there.
"""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, Awaitable, Iterable, Iterator, Sequence
from contextlib import aclosing
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Generic, Unpack, overload
from uuid import uuid4

from pydantic_core import to_json

from .. import _tracing
from .._blocking import blocking
from .._options import listed
from .._outbox import Create
from .._submit import submit_within, warn_of_difference
from .._values import Duration, Json, ms, present, wait_ms
from ..errors import REJECTED, ExecutionFailed, Refused
from ..execution import ENDS, AsyncExecution, BlockingCalls, Execution
from ..task import Request
from .activation import current
from .definition import A, Address, Args, MessageOptions, MethodOf, R, actors_lane
from .state import Stored, read

if TYPE_CHECKING:
    from ..client import AsyncClient

REPEAT_WINDOW_MS = 3_600_000
"""The life of the random key that makes any send safe to repeat."""


class SendOptions(MessageOptions, total=False):
    """The options of a client's message."""

    refuse_different: bool
    """Raises `Refused` if the idempotency key stands for a message with another argument, lane or policy."""
    within: Any
    """A database connection, whose transaction stores the message. It is for `tell` and `submit`."""
    schema: str
    """The store's schema on PostgreSQL, for `within`."""


def _conflict(execution: AsyncExecution[Any]) -> Refused:
    """Builds the error for `refuse_different`, in the form that the server uses for a submit.

    The client can check this afterwards, because a duplicate has stored nothing.
    """
    message = (
        f"the idempotency key belongs to {execution.id}, which differs in {', '.join(execution.differs)}; "
        "use a new key for a different message"
    )
    details = {"id": execution.id, "differs": execution.differs}
    return Refused(409, {"code": "idempotency_conflict", "message": message, "details": details})


async def _outcome(execution: AsyncExecution[Any], sent: Json, timeout: Duration | None) -> Any:
    """Returns an ask's result: from the response to the send if it has already ended, and otherwise by waiting."""
    if (state := sent["public_state"]) == "completed":
        return execution._decode(to_json(sent.get("result")))
    if state in ENDS:
        category = (sent.get("category") or state).removeprefix(REJECTED)
        raise ExecutionFailed(execution.id, state, category, sent.get("reason") or state)
    return await execution.result(timeout)


@dataclass(frozen=True)
class Snapshot(Generic[A]):
    """An item of `watch`. The `version` is new with each change. Without one, `state` is the default."""

    state: A
    version: str | None


class AsyncActorHandle(Generic[A]):
    """The actor at `address`, as `client.actor` returns it. One client's messages keep the order of the calls."""

    def __init__(self, client: AsyncClient, address: Address[A]) -> None:
        self._client, self.address = client, address
        self._place = {"name": address.name, "key": address.key, **client._namespace}

    def __repr__(self) -> str:
        return f"<Actor {self.address}>"

    @overload
    async def ask(
        self, method: MethodOf[A, *Args, Awaitable[R]], /, *argument: *Args, **options: Unpack[SendOptions]
    ) -> R: ...
    @overload
    async def ask(self, method: MethodOf[A, *Args, R], /, *argument: *Args, **options: Unpack[SendOptions]) -> R: ...
    @overload
    async def ask(self, method: str, argument: Any = ..., /, **options: Unpack[SendOptions]) -> Any: ...
    async def ask(self, method: Any, /, *arguments: Any, **options: Any) -> Any:  # type: ignore[misc]
        """Sends a message and returns its result. Raises `ExecutionFailed` if the method has raised.

        Here `timeout` limits the wait, by default to 60 s. It cancels nothing, and `StillRunning` has the `execution`.
        """
        if options.get("within") is not None:
            raise TypeError(
                "ask does not accept within, because it would wait for its own transaction; "
                "use submit, and get the result after the commit"
            )
        timeout = options.pop("timeout", 60)
        execution, sent = await self._send(
            "ask", method, arguments, options, wait_ms(60 if timeout is None else timeout, "timeout")
        )
        try:
            return await _outcome(execution, sent, timeout)
        except ExecutionFailed as error:
            if execution.is_duplicate:
                note = (
                    "This is the stored error of an earlier call with this idempotency key. Use a new key to try again."
                )
                error.args = (f"{error}\n{note}",)
            raise

    @overload
    async def submit(
        self, method: MethodOf[A, *Args, Awaitable[R]], /, *argument: *Args, **options: Unpack[SendOptions]
    ) -> AsyncExecution[R]: ...
    @overload
    async def submit(
        self, method: MethodOf[A, *Args, R], /, *argument: *Args, **options: Unpack[SendOptions]
    ) -> AsyncExecution[R]: ...
    @overload
    async def submit(
        self, method: str, argument: Any = ..., /, **options: Unpack[SendOptions]
    ) -> AsyncExecution[Any]: ...
    async def submit(self, method: Any, /, *arguments: Any, **options: Any) -> AsyncExecution[Any]:  # type: ignore[misc]
        """Asks without waiting, and returns the message's execution."""
        return (await self._send("submit", method, arguments, options))[0]

    @overload
    async def tell(
        self, method: MethodOf[A, *Args, object], /, *argument: *Args, **options: Unpack[SendOptions]
    ) -> str: ...
    @overload
    async def tell(self, method: str, argument: Any = ..., /, **options: Unpack[SendOptions]) -> str: ...
    async def tell(self, method: Any, /, *arguments: Any, **options: Any) -> str:  # type: ignore[misc]
        """Stores a message, and returns its id. A failing method is retried for a day, and then pauses the mailbox."""
        return (await self._send("tell", method, arguments, options))[0].id

    async def _send(
        self, verb: str, method: object, arguments: Sequence[Any], options: Json, patience_ms: int = 0
    ) -> tuple[AsyncExecution[Any], Json]:
        """Sends one message. Returns its execution and the server's response, which may contain its result.

        `patience_ms` is how long the caller is willing to wait for that result.
        """
        if (activation := current.get()) and not activation.is_over:
            activation.check_send(self.address, self._place.get("namespace"), waits=verb == "ask")
        request = self.address._message(self._client._transport.codec, method, arguments, options, SendOptions)
        if "within" in request.options:
            return await self._send_within(request, is_ask=verb != "tell"), {}

        item = request.body()
        refuses_different = item.pop("refuse_different", False)
        policy = item["policy"]
        is_keyed = "idempotency_key" in item
        item |= present(
            method=item.pop("execution_kind").removeprefix(f"{self.address.name}."),
            ask=verb != "tell",
            on_failure=policy.pop("mailbox").get("on_failure"),
        )
        if not is_keyed:
            # A generated key makes it safe to repeat the request after a lost response.
            item["idempotency_key"] = uuid4().hex
            policy["dedup_window_ms"] = REPEAT_WINDOW_MS
        if trace := _tracing.current():
            policy.setdefault("trace_context", trace)

        create = Create(item, len(request.payload.data), mailbox=self.address.key, wait_ms=patience_ms)
        (sent,) = await self._client._sends_to(self.address.name).send([create])

        id = re.sub(r"^\{fp:(\d+)\}:", r"fp\1-", sent["execution_id"])  # The spelling that needs no quotes.
        is_duplicate = is_keyed and sent.get("duplicate", False)
        execution: AsyncExecution[Any] = AsyncExecution(
            self._client, id, request.task.output, is_duplicate=is_duplicate
        )
        execution.differs = sent.get("differs", []) if is_duplicate else []
        if execution.differs and refuses_different:
            raise _conflict(execution)
        warn_of_difference("send", request.task.kind, execution)
        return execution, sent

    async def _send_within(self, request: Request, *, is_ask: bool) -> AsyncExecution[Any]:
        """Inserts the message into the engine's inbox, in the caller's transaction.

        A row of the inbox is a plain create request, so this adds the defaults that the server would give a message.
        """
        body = {"lane_id": actors_lane(self.address.name), **self._client._namespace, **request.body()}
        body["policy"]["mailbox"].setdefault("on_failure", "skip" if is_ask else "pause")
        if trace := _tracing.current():
            body["policy"].setdefault("trace_context", trace)
        if request.options["policy"].keys() == {"mailbox"}:  # The caller has given no raw policy.
            request = replace(request, options=present(**request.options | {"policy": None}))
        (execution,) = await submit_within(self._client, request.task, [request], [body], request.options)
        return execution

    async def state(self) -> A:
        """Returns the stored state, or the default. It needs no worker, and waits for no message."""
        return self._snapshot(await self._client._transport.call("read_actor", self._place)).state

    async def watch(self) -> AsyncGenerator[Snapshot[A]]:
        """Yields the present state and then later ones. It may skip some, but never the last."""
        version: str | None = ""
        async with aclosing(self._client._transport.events("watch_actor", self._place)) as events:
            async for event in events:
                if event["version"] != version:  # A new connection begins with the present state.
                    version = event["version"]
                    yield self._snapshot(event)

    def _snapshot(self, stored: Json) -> Snapshot[A]:
        definition = self.address._definition
        state: Any = read(definition, Stored.of(stored)) if definition else stored["state"]
        return Snapshot(state, stored["version"])

    async def read_token(self, fields: Iterable[str], ttl: Duration | None = None) -> Json:
        """Returns `token`, `path` and `expires_at`, with which a browser watches these top-level fields, or `*`."""
        terms = present(fields=listed(fields), ttl_ms=None if ttl is None else ms(ttl, "ttl"))
        return dict(await self._client._transport.call("issue_actor_token", self._place | terms, repeat=True))


class ActorHandle(BlockingCalls, Generic[A]):
    """The actor at `address`, as `Client.actor` returns it: the blocking form of `AsyncActorHandle`."""

    def __init__(self, handle: AsyncActorHandle[A]) -> None:
        self._async: AsyncActorHandle[A] = handle
        self.address = handle.address

    def __repr__(self) -> str:
        return repr(self._async)

    @overload
    def ask(
        self, method: MethodOf[A, *Args, Awaitable[R]], /, *argument: *Args, **options: Unpack[SendOptions]
    ) -> R: ...
    @overload
    def ask(self, method: MethodOf[A, *Args, R], /, *argument: *Args, **options: Unpack[SendOptions]) -> R: ...
    @overload
    def ask(self, method: str, argument: Any = ..., /, **options: Unpack[SendOptions]) -> Any: ...
    def ask(self, method: Any, /, *arguments: Any, **options: Any) -> Any:  # type: ignore[misc]
        """Sends a message and returns its result; see `AsyncActorHandle.ask`."""
        return self._await(self._async.ask(method, *arguments, **options))

    @overload
    def submit(
        self, method: MethodOf[A, *Args, Awaitable[R]], /, *argument: *Args, **options: Unpack[SendOptions]
    ) -> Execution[R]: ...
    @overload
    def submit(
        self, method: MethodOf[A, *Args, R], /, *argument: *Args, **options: Unpack[SendOptions]
    ) -> Execution[R]: ...
    @overload
    def submit(self, method: str, argument: Any = ..., /, **options: Unpack[SendOptions]) -> Execution[Any]: ...
    def submit(self, method: Any, /, *arguments: Any, **options: Any) -> Execution[Any]:  # type: ignore[misc]
        """Asks without waiting, and returns the message's execution."""
        return Execution(self._await(self._async.submit(method, *arguments, **options)))

    @overload
    def tell(self, method: MethodOf[A, *Args, object], /, *argument: *Args, **options: Unpack[SendOptions]) -> str: ...
    @overload
    def tell(self, method: str, argument: Any = ..., /, **options: Unpack[SendOptions]) -> str: ...
    def tell(self, method: Any, /, *arguments: Any, **options: Any) -> str:  # type: ignore[misc]
        """Stores a message whose result nobody awaits, and returns its id; see `AsyncActorHandle.tell`."""
        return self._await(self._async.tell(method, *arguments, **options))

    def state(self) -> A:
        """Returns the stored state, or the default. It needs no worker, and waits for no message."""
        return self._await(self._async.state())

    def watch(self) -> Iterator[Snapshot[A]]:
        """Yields the present state and then later ones. It may skip some, but never the last."""
        return self._iterate(self._async.watch())

    read_token = blocking(AsyncActorHandle.read_token)
