"""Runs the messages of a durable actor, and reports them in one `finish_messages` call.

The task is the *front*, the first message in the mailbox. If its method is pure, the task also carries *followers*,
later messages that run under the same lease. A follower that cannot run is left out, and becomes the next front.

A pure method only computes on the state, so a batch of such messages can be stored with one commit.
"""

from __future__ import annotations

import inspect
import json
import time
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property, partial
from typing import Any

from pydantic_core import to_json

from .._values import Composed, Json, Verbatim, decode, present
from ..actors.activation import Activation, Ended, current
from ..actors.definition import Method
from ..actors.state import STATE_BYTES_MAX, Stored
from ..context import Context, SyncContext
from ..errors import Permanent
from ..steps.state import RunState
from .handler import Handler, Middleware
from .lease import Lease
from .outcome import Report, failed, is_rejection

BATCH_TIME = 0.1
"""The seconds after which no further follower starts."""

REMINDERS_MAX = 96
"""The changes of reminders in one batch."""

TELL_BYTES_MIN = 256
"""The least that the server counts for a tell."""

BYTES_MAX = 2 << 20
"""The outcomes of one batch. With the largest state they stay below the server's 4 MiB."""


class MethodHandler(Handler):
    def __init__(self, method: Method, function: Callable[..., Any]) -> None:
        super().__init__(method.untyped, function, is_method=True)
        self.method, self.actor = method, method.actor.name
        self.schema = method.actor.schema
        self.options = {**self.options, "lane": self.options.get("lane") or method.actor.lane}

    @cached_property
    def types(self) -> tuple[Any, Any]:
        return self.method.task.input, self.method.task.output

    def _decode(self, data: bytes, read: Callable[[bytes, Any], Any] = decode) -> Any:
        if self.method.has_default and not data:
            return self.method.payload(())
        return super()._decode(data, read)

    def _bound(self, ctx: Context | SyncContext) -> Callable[..., Any]:
        activation = current.get()
        assert activation
        activation.ctx = ctx
        return partial(self.function, activation.state.actor)

    async def report(
        self, lease: Lease, run: RunState | None, middleware: Sequence[Middleware], handlers: Mapping[str, Handler]
    ) -> Report:
        assert run
        if (part := lease.mailbox).get("name") != self.actor or part.get("ordered"):
            remedy = "send it with client.actor or `leasehold actor tell`"
            raise Permanent(
                f"{self.kind} is an actor method, but was submitted as a task; {remedy}", category="actor_misused"
            )

        snapshot = json.loads(part["stored"])
        before = Stored.of(snapshot)
        front = {"execution_id": lease.task["execution_id"], "sent_at": part["sent_at"]}
        ends = [await self._end(run, front, before, partial(self._value, lease, run, middleware))]
        if self.method.is_pure:
            await _follow(run, ends, json.loads(part.get("followers", "[]")), handlers)

        finish = present(version=snapshot.get("version"), pure=self.method.is_pure or None)
        if (after := ends[-1].stored) != before or _needs_new_key(lease, ends):
            finish |= {"state": Verbatim(after.data), "schema": after.schema} if after.data else {"delete": True}
        finish["messages"] = [end.message for end in ends]
        size = lease.codec._size(len(after.data or b"")) + sum(_size(run, end) for end in ends)
        return Report("finish_messages", finish, size)

    async def _end(self, run: RunState, message: Json, stored: Stored, call: Callable[[], Any]) -> Ended:
        """Runs one message. The rejection of a pure one is an outcome too, so that its batch goes on."""
        try:
            # The test kit's `rerun` option runs a pure method an extra time, to expose side effects.
            if self.method.is_pure and run.settings.reruns:
                await self._activate(run, message, stored, call)
            return await self._activate(run, message, stored, call)
        except Exception as error:
            if not (self.method.is_pure and is_rejection(error)):
                raise
            failure = failed(error).arguments
            rejected = {"reason": failure["failure_reason"], "category": failure["failure_category"]}
            return Ended(Composed({"execution_id": message["execution_id"], "rejected": rejected}), stored)

    async def _activate(self, run: RunState, message: Json, stored: Stored, call: Callable[[], Any]) -> Ended:
        """Calls the method on a fresh copy of the stored state, and returns its outcome with the new state.

        A misuse that the activation has recorded as its `fault` fails the message even if the method caught the error.
        """
        activation = run.actor.activation = Activation(self.method, stored, run, message["sent_at"])
        token = current.set(activation)
        try:
            value = await call()
        except Exception:
            if not activation.fault:
                raise
        finally:
            activation.is_over = True
            current.reset(token)
        if activation.fault:
            raise activation.fault
        return activation.end(message["execution_id"], value)

    async def _call_follower(self, run: RunState, payload: Any) -> Any:
        """Runs on the event loop in both styles, because a pure method does not block."""
        if payload is None and self.method.has_default:
            raise LookupError("cannot batch a null payload, which may mean either None or the default argument")
        assert run.actor.activation
        arguments, _ = self._arguments(self._decode(to_json(payload)), None, None)
        value = self.function(run.actor.activation.state.actor, *arguments)
        return await value if inspect.isawaitable(value) else value


def _needs_new_key(lease: Lease, ends: list[Ended]) -> bool:
    """Returns true if an unchanged state should be written again, to encrypt it with the current key.

    The server accepts no state if all messages were rejected, or if encryption makes the state too large.
    """
    if not (lease.mailbox.get("is_stale") and (state := ends[-1].stored.data)):
        return False
    return lease.codec._size(len(state)) <= STATE_BYTES_MAX and any(
        "rejected" not in end.message.members for end in ends
    )


def _size(run: RunState, end: Ended) -> int:
    """Returns the bytes that a message's outcome counts toward `BYTES_MAX`."""
    return run.lease.codec._inline_size(len(end.message.data)) + end.tells * TELL_BYTES_MIN


async def _follow(run: RunState, ends: list[Ended], followers: list[Json], handlers: Mapping[str, Handler]) -> None:
    """Appends the outcomes of followers, up to the first that must run as a front."""
    until, reminders, size = time.monotonic() + BATCH_TIME, ends[0].reminders, _size(run, ends[0])
    for follower in followers:
        handler, id = handlers.get(follower["execution_kind"]), follower["execution_id"]
        # A message that the actor has sent to itself ends the batch.
        if ends[-1].tells_itself or time.monotonic() >= until:
            return
        if not (isinstance(handler, MethodHandler) and handler.method.is_pure):
            return
        try:
            end = await handler._end(
                run, follower, ends[-1].stored, partial(handler._call_follower, run, follower["payload"])
            )
        except (Exception, SystemExit) as error:
            run.lease.log.debug("%s is left out of its batch: %r", id, error)
            return
        reminders += end.reminders
        size += _size(run, end)
        if reminders > REMINDERS_MAX or size > BYTES_MAX:
            return
        ends.append(end)
