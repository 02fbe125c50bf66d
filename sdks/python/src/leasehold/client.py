"""Clients: they submit work and manage it."""

from __future__ import annotations

import json
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Iterable, Iterator, Mapping
from typing import Any, Literal, Self, Unpack, overload
from uuid import UUID, uuid4
from weakref import WeakKeyDictionary, WeakValueDictionary

from . import _groups, _tracing
from ._blocking import blocking
from ._io import AsyncIo, BlockingIo, Io, drive
from ._options import group_name
from ._outbox import Outbox
from ._submit import submit
from ._transport import DEADLINE, missing_namespace, operations
from ._values import Duration, Json, encode, ms, present
from .actors.definition import A, Address, Key
from .actors.handle import ActorHandle, AsyncActorHandle
from .actors.sends import Sends
from .codec.envelope import Codec
from .codec.transport import CodedTransport
from .errors import Refused
from .events import Event, EventOptions, subscribe
from .execution import AsyncExecution, AsyncFlowRun, BlockingCalls, Execution, FlowRun, log_warnings
from .flow import Flow
from .limits import create, limit_id, put, quota_of, total_of
from .schedule import Schedule
from .task import In, Out, SubmitOptions, Task, as_task
from .wait import Waitpoint

_NOT_JSON = ("get_execution_result", "backup", "metrics", "exchange")
"""The operations whose response `call` returns as bytes."""


class AsyncClient:
    """A client for asyncio. It does not connect until its first call, and works on any event loop.

    * `url`, `token` and `ca_file` default to `LEASEHOLD_URL`, `LEASEHOLD_TOKEN` and `LEASEHOLD_CA_FILE`. `url` may hold
      several addresses, separated by commas.
    * `proxy` is an HTTP proxy, such as `http://user:password@host:3128`. The SDK ignores `HTTP_PROXY`, so that your
      token is never sent to a proxy by accident.
    * `codec` encrypts values, and keeps large ones elsewhere.

    Any call raises `Refused` if the server rejects it, and `Unreachable` if no server can be reached. If you cancel a
    submit, the client does not retry it. If the request was already sent, the execution may still be created.
    """

    _io: type[AsyncIo | BlockingIo] = AsyncIo

    def __init__(
        self,
        url: str | None = None,
        *,
        token: str | None = None,
        ca_file: str | None = None,
        namespace: str | None = None,
        proxy: str | None = None,
        codec: Codec | None = None,
    ) -> None:
        self._transport = CodedTransport(codec, self._io, url, token, ca_file, proxy)
        self._namespace = present(namespace=namespace)
        self._outboxes: WeakKeyDictionary[Io, Outbox] = WeakKeyDictionary()
        """The queue that merges concurrent submits, for each event loop or process."""
        self._sends: WeakValueDictionary[object, Sends] = WeakValueDictionary()
        self._skip_time: Callable[[str, float], Awaitable[None]] | None = None
        """Set by the test kit. It advances the server's clock until an execution has ended."""

    async def submit(
        self, task: Task[In, Out] | str, payload: In | None = None, **options: Unpack[SubmitOptions]
    ) -> AsyncExecution[Out]:
        """Creates an execution. It is durable when this returns, or with the transaction of `within`."""
        return (await submit(self, task, [payload], options))[0]

    async def submit_many(
        self,
        task: Task[In, Out] | str,
        payloads: Iterable[In],
        *,
        idempotency_keys: Iterable[str | int | UUID] | None = None,
        **options: Unpack[SubmitOptions],
    ) -> list[AsyncExecution[Out]]:
        """Creates an execution for each payload, in few requests. After an error, some of them may exist."""
        return await submit(self, task, payloads, options, idempotency_keys)

    def execution(self, id: str, task: Task[Any, Out] | None = None) -> AsyncExecution[Out]:
        """Returns the handle of a known execution. `task` gives its result a type."""
        return AsyncExecution(self, id, task.output if task else Any)

    async def find(
        self, task: Task[Any, Out] | str, *, idempotency_key: Key | None = None, singleton: Key | None = None
    ) -> AsyncExecution[Out] | None:
        """Returns the execution that holds a key. `singleton` also finds the key of `replacing` and of `debounce`."""
        task = as_task(task)
        if (idempotency_key is None) == (singleton is None):
            raise TypeError("pass exactly one of idempotency_key and singleton")
        key = str(idempotency_key) if singleton is None else f"{task.kind}:{singleton}"
        try:
            found = await self._transport.call("find_execution", {"idempotency_key": key, **self._namespace})
        except Refused as refusal:
            if refusal.code != "execution_not_found":
                raise
            return None
        if found["kind"] != task.kind:
            raise ValueError(
                f"the key {key!r} belongs to {found['id']}, which has the kind {found['kind']!r}, not {task.kind!r}"
            )
        execution = self.execution(found["id"], task)
        execution._earlier_holders = found.get("earlier_holders", [])
        return execution

    async def cancel_all(self, *, group: str | int | UUID, reason: str | None = None) -> int:
        """Cancels a group in this client's namespace, and returns once no member is open. Later submits go on.

        Returns the number of executions that it has cancelled itself, which may be fewer than all members.
        """
        arguments = present(group=group_name(group), reason=reason, **self._namespace)
        return await _groups.cancel_all(self._transport, arguments)

    async def events(self, **options: Unpack[EventOptions]) -> AsyncGenerator[Event]:
        """Returns the feed of the events after this call, or after `cursor`: `async for event in await
        client.events()`.

        The feed reconnects automatically, without losing or repeating events. With `checkpoints`, it also yields
        `checkpoint` items, which give you a newer cursor even when no event matches your filter. A client that has a
        namespace filters by that namespace.
        """
        return await subscribe(self._transport, {**self._namespace, **options})

    @overload
    def actor(self, actor: type[A], key: Key) -> AsyncActorHandle[A]: ...
    @overload
    def actor(self, actor: str, key: Key) -> AsyncActorHandle[Any]: ...
    def actor(self, actor: type[Any] | str, key: Key) -> AsyncActorHandle[Any]:
        """Returns the handle of the actor with this key. Every key has one, so nothing is created."""
        return AsyncActorHandle(self, Address(actor, key))

    def _sends_to(self, name: str) -> Sends:
        """Returns the queue of all keys of an actor. It lasts while a caller holds it."""
        slot, actor = (self._transport.io(), name), {"name": name, **self._namespace}
        return self._sends.get(slot) or self._sends.setdefault(slot, Sends(self._transport, actor))

    def flow(self, kind: str, *, id: str | UUID | None = None) -> Flow[Coroutine[Any, Any, AsyncFlowRun]]:
        """Begins a flow. A second submit under one `id` creates nothing."""
        return Flow(kind, lambda flow: self._submit_flow(flow, id))

    async def _submit_flow(self, flow: Flow[Any], id: str | UUID | None) -> AsyncFlowRun:
        body = {"flow_id": str(id or uuid4()), **self._namespace, **flow._body()}
        _groups.warn_of_own_group(body["members"])
        if trace := _tracing.current():
            body["members"] = [
                {**member, "policy": {"trace_context": trace, **member.get("policy", {})}} for member in body["members"]
            ]
        submitted, *_ = (await self._transport.call("create_flow", body, repeat=True)).values()
        return AsyncFlowRun(self, submitted["flow_id"], submitted.get("ids") or {})

    async def signal(self, to: Waitpoint, name: str, value: Any = None, *, by: str | None = None) -> None:
        """Sends a signal to a waitpoint that the `tell` of a wait has passed on."""
        address = {"execution_id": to.execution_id, "waitpoint_id": to.id, "waitpoint_token": to.token}
        signal = present(signal_name=name, source_identity=by, idempotency_key=uuid4().hex)
        payload = {} if value is None else encode(value).member("payload_json", "payload")
        await self._transport.call("deliver_signal", address | signal | payload, repeat=True)

    async def put_schedule(self, schedule: Schedule) -> Json:
        """Creates or changes a schedule. The answer has its `outcome`, and the next times in `upcoming`."""
        answer: Json = await self._transport.call("put_schedule", schedule._body | self._namespace, repeat=True)
        log_warnings(answer.get("schedule") or {})
        return answer

    async def get_schedule(self, name: str) -> Json:
        """Returns the definition, the counts and the last runs. Raises `LookupError` for an unknown name."""
        return await self._on_schedule("get_schedule", name)

    async def pause_schedule(self, name: str) -> None:
        """Skips its times until `resume_schedule`. Open runs go on. Raises `LookupError` for an unknown name."""
        await self._on_schedule("pause_schedule", name)

    async def resume_schedule(self, name: str) -> None:
        """Ends a pause, whose times get no runs. Raises `LookupError` for an unknown name."""
        await self._on_schedule("resume_schedule", name)

    async def trigger_schedule(self, name: str, *, idempotency_key: str | None = None) -> str:
        """Starts one run now, and returns the id of its execution or flow."""
        key, trace = idempotency_key or uuid4().hex, present(trace_context=_tracing.current() or None)
        run = await self._on_schedule("trigger_schedule", name, idempotency_key=key, **trace)
        return str(run.get("execution_id") or run["flow_id"])

    async def delete_schedule(self, name: str) -> None:
        """Removes a schedule, if it exists."""
        await self._transport.call("delete_schedule", {"name": name, **self._namespace}, repeat=True)

    async def _on_schedule(self, operation: str, name: str, **arguments: Any) -> Json:
        answer: Json = await self._transport.call(
            operation, {"name": name, **self._namespace, **arguments}, repeat=True
        )
        if answer["outcome"] == "not_found":
            raise LookupError(f"schedule {name!r} not found; if a worker declares it, use the name OWNER:NAME")
        return answer

    async def create_budget(
        self,
        /,
        id: str | UUID,
        *,
        reset_every: Duration | None = None,
        reset_cron: str | None = None,
        reset_time_zone: str | None = None,
        stop_work: Literal["none", "suspend", "fail"] | None = None,
        soft_limits: Mapping[str, int] | None = None,
        finish_started: bool = False,
        **hard_limits: int,
    ) -> Json:
        """Creates a budget with limits such as `tokens=100_000`. A second call changes nothing, and has `warnings`.

        A limit of 0 allows nothing.

        With `finish_started`, a spent budget holds only executions that have not started, so workflows can end.
        """
        budget = present(
            budget_id=limit_id(id, "budget"),
            hard_limits=hard_limits,
            soft_limits=soft_limits,
            reset_interval_ms=None if reset_every is None else ms(reset_every, "reset_every"),
            reset_cron=reset_cron,
            reset_time_zone=reset_time_zone,
            stop_work=stop_work,
            finish_started=finish_started or None,
        )
        log_warnings(answer := await create(self._transport, "create_budget", budget, id))
        return answer

    async def create_quota(
        self,
        id: str | UUID,
        *,
        max_concurrent: int | None = None,
        rate: int | None = None,
        per: Duration = 1,
        total_max_concurrent: int | None = None,
        total_rate: int | None = None,
        total_per: Duration | None = None,
    ) -> Json:
        """Creates a quota policy. Each `quota_key` may run `max_concurrent` at once, and start `rate` within `per`.

        All keys together may run `total_max_concurrent`, and start `total_rate` within `total_per`, or else `per`.
        """
        quota = quota_of(id, max_concurrent, rate, per)
        quota |= total_of(id, total_max_concurrent, total_rate, per if total_per is None else total_per)
        log_warnings(answer := await create(self._transport, "create_quota_policy", quota, id))
        return answer

    async def put_quota(
        self,
        id: str | UUID,
        *,
        max_concurrent: int | None = None,
        rate: int | None = None,
        per: Duration = 1,
        total_max_concurrent: int | None = None,
        total_rate: int | None = None,
        total_per: Duration | None = None,
    ) -> Json:
        """Creates a quota policy as `create_quota` does, or gives it exactly these limits. One left out is lifted.

        The `outcome` of the answer is `created` or `updated`.
        """
        quota = quota_of(id, max_concurrent, rate, per)
        quota |= total_of(id, total_max_concurrent, total_rate, per if total_per is None else total_per)
        log_warnings(answer := await put(self._transport, quota, id))
        return answer

    async def call(self, operation: str, arguments: Mapping[str, Any] | None = None, /, **more: Any) -> Any:
        """Calls any operation of the HTTP API by its `operationId`. The arguments fill its path, query and body.

        It does not add the client's namespace. If the client has one, an operation that takes a `namespace` needs it
        in the arguments: a name, or `None` for the server's default, which in a filter means all namespaces.
        """
        given = {**(arguments or {}), **more}
        if operation in ("follow_execution", "watch_actor") or operation.startswith("subscribe_"):
            raise ValueError(
                f"call() does not support the streaming operation {operation}; "
                "use events, Execution.follow or ActorHandle.watch"
            )
        if self._namespace and (place := missing_namespace(operation, given)):
            raise ValueError(
                f"call({operation!r}) does not add the client's namespace, so it could affect other namespaces; "
                f"set namespace in {place} to {self._namespace['namespace']!r}, or to None to leave it out on purpose"
            )
        wait_ms = max(given.get(name) or 0 for name in ("timeout_ms", "wait_ms", "max_wait_ms", "block_ms"))
        return await self._transport.call(
            operation,
            given,
            repeat=operations().get(operation, [""])[0] == "PUT",
            deadline=DEADLINE + (wait_ms / 1000 or 5),
            read=bytes if operation in _NOT_JSON else json.loads,
        )

    async def close(self) -> None:
        """Closes the connections. The end of the event loop or the process does so too."""
        await self._transport.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class _OnBlockingIo(AsyncClient):
    """An `AsyncClient` whose coroutines never suspend, so that `Client` can run them without an event loop."""

    _io = BlockingIo


class Client(BlockingCalls):
    """Submits and manages work with blocking calls. Threads may share one, and it survives a fork.

    It takes the arguments of `AsyncClient`, and reads `LEASEHOLD_URL` and `LEASEHOLD_TOKEN` by default.
    """

    def __init__(
        self,
        url: str | None = None,
        *,
        token: str | None = None,
        ca_file: str | None = None,
        namespace: str | None = None,
        proxy: str | None = None,
        codec: Codec | None = None,
    ) -> None:
        self._async: AsyncClient = _OnBlockingIo(
            url, token=token, ca_file=ca_file, namespace=namespace, proxy=proxy, codec=codec
        )

    def submit(
        self, task: Task[In, Out] | str, payload: In | None = None, **options: Unpack[SubmitOptions]
    ) -> Execution[Out]:
        """Creates an execution. It is durable when this returns, or with the transaction of `within`."""
        return Execution(self._await(self._async.submit(task, payload, **options)))

    def submit_many(
        self,
        task: Task[In, Out] | str,
        payloads: Iterable[In],
        *,
        idempotency_keys: Iterable[str | int | UUID] | None = None,
        **options: Unpack[SubmitOptions],
    ) -> list[Execution[Out]]:
        """Creates an execution for each payload, in few requests. After an error, some of them may exist."""
        submitting = self._async.submit_many(task, payloads, idempotency_keys=idempotency_keys, **options)
        return [Execution(one) for one in self._await(submitting)]

    def execution(self, id: str, task: Task[Any, Out] | None = None) -> Execution[Out]:
        """Returns the handle of a known execution. `task` gives its result a type."""
        return Execution(self._async.execution(id, task))

    def find(
        self, task: Task[Any, Out] | str, *, idempotency_key: Key | None = None, singleton: Key | None = None
    ) -> Execution[Out] | None:
        """Returns the execution that holds a key. `singleton` also finds the key of `replacing` and of `debounce`."""
        found = self._await(self._async.find(task, idempotency_key=idempotency_key, singleton=singleton))
        return None if found is None else Execution(found)

    def events(self, **options: Unpack[EventOptions]) -> Iterator[Event]:
        """Returns the feed of the events after this call, or after `cursor`. It outlasts broken connections."""
        return self._iterate(self._await(self._async.events(**options)))

    @overload
    def actor(self, actor: type[A], key: Key) -> ActorHandle[A]: ...
    @overload
    def actor(self, actor: str, key: Key) -> ActorHandle[Any]: ...
    def actor(self, actor: type[Any] | str, key: Key) -> ActorHandle[Any]:
        """Returns the handle of the actor with this key. Every key has one, so nothing is created."""
        return ActorHandle(self._async.actor(actor, key))

    def flow(self, kind: str, *, id: str | UUID | None = None) -> Flow[FlowRun]:
        """Begins a flow. A second submit under one `id` creates nothing."""
        return Flow(kind, lambda flow: FlowRun(self._await(self._async._submit_flow(flow, id))))

    cancel_all = blocking(AsyncClient.cancel_all)
    signal = blocking(AsyncClient.signal)
    put_schedule = blocking(AsyncClient.put_schedule)
    get_schedule = blocking(AsyncClient.get_schedule)
    pause_schedule = blocking(AsyncClient.pause_schedule)
    resume_schedule = blocking(AsyncClient.resume_schedule)
    trigger_schedule = blocking(AsyncClient.trigger_schedule)
    delete_schedule = blocking(AsyncClient.delete_schedule)
    create_budget = blocking(AsyncClient.create_budget)
    create_quota = blocking(AsyncClient.create_quota)
    put_quota = blocking(AsyncClient.put_quota)
    call = blocking(AsyncClient.call)

    def close(self) -> None:
        """Closes the connections."""
        drive(self._async.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
