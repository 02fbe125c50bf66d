"""Workers: they run the handlers of tasks."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import asynccontextmanager
from typing import Any, TypeVar

from ._io import AsyncIo
from ._options import lane_of, listed
from ._transport import Transport
from ._values import Duration, ms
from ._worker.handler import Handler, Middleware
from ._worker.method import MethodHandler
from ._worker.retirement import Supervision
from ._worker.service import Service
from ._worker.signals import stopping
from .actors.actor import Actor
from .actors.definition import Definition
from .codec.envelope import Codec, checked
from .errors import LeaseholdError
from .schedule import Schedule
from .task import STEP_RETRIES, OnBug, StepDefaults, Task, handling

Function = TypeVar("Function", bound=Callable[..., Any])
Model = TypeVar("Model", bound=type[Actor])
Wrapper = TypeVar("Wrapper", bound=Middleware)


class Worker:
    """Runs up to `slots` handlers at once. Register them with `on`, and then call `run`, which opens the connections.

    * `url`, `token`, `ca_file`, `proxy` and `codec` are those of `Client`.
    * `leasehold workers` shows `name` and `version`. The default `logger` is `leasehold`.
    * The default `lanes` are those of its tasks. `capabilities` meet the `requires` of a task.
    * It claims up to `prefetch` further tasks, which wait for a slot. By default, a worker with several slots and
      quick handlers holds about 50 ms of work, of tasks without limits. With 0 it claims only for free slots.
      With an explicit number, at most 65,536, a worker on a fair lane prefetches at most one task per slot. It gives a
      waiting task with a quota or a time limit back, and then stops prefetching for a minute.
    * The tasks of a dead worker run elsewhere after `lease`, and a blocked one keeps its leases for `blocked_max`.
    * At a stop, handlers have `grace` to end. A supervisor gives a cancelled handler the same time.
    * `journal_cache` is the memory in bytes for journals between runs.
    * `step_defaults` and `on_bug` apply where a task has none of its own.

    It stops with the error `server_too_old` if the server's release is before this SDK's.
    """

    def __init__(
        self,
        name: str = "worker",
        *,
        slots: int = 32,
        prefetch: int | None = None,
        url: str | None = None,
        token: str | None = None,
        ca_file: str | None = None,
        lanes: Iterable[str] | None = None,
        capabilities: Iterable[str] = (),
        lease: Duration = 30,
        grace: Duration = 25,
        blocked_max: Duration = 600,
        journal_cache: int = 64 << 20,
        version: str | None = None,
        logger: logging.Logger | None = None,
        proxy: str | None = None,
        step_defaults: StepDefaults | None = None,
        on_bug: OnBug | None = None,
        codec: Codec | None = None,
    ) -> None:
        if type(slots) is not int or not 1 <= slots <= 65_536:
            raise ValueError(f"slots must be an integer from 1 to 65536, got {slots!r}")
        if prefetch is not None and (type(prefetch) is not int or not 0 <= prefetch <= 65_536):
            raise ValueError(f"prefetch must be an integer from 0 to 65536, got {prefetch!r}")
        if min(ms(lease, "lease"), ms(blocked_max, "blocked_max")) < 100:
            raise ValueError(f"lease and blocked_max must be at least 0.1 s, got {lease!r} and {blocked_max!r}")

        self.name, self._slots, self._version, self._journal_cache = name, slots, version, journal_cache
        self._prefetch, self._handling = prefetch, handling(step_defaults, on_bug)
        self._transport = Transport(AsyncIo, url, token, ca_file, proxy)
        self._codec = checked(codec)
        self._lanes = None if lanes is None else listed(lanes)
        self._capabilities = listed(capabilities)
        self._lease_ms = ms(lease, "lease")
        self._grace, self._blocked_max = ms(grace, "grace") / 1000, ms(blocked_max, "blocked_max") / 1000
        self._log = logger or logging.getLogger("leasehold")

        self._handlers: dict[str, Handler] = {}
        self._middleware: list[Middleware] = []
        self._schedules: dict[tuple[str, str | None], list[Schedule]] = {}
        self._service: Service | None = None
        self._supervision: Supervision | None = None
        self._is_stopped_early = False
        """Set by `stop`, so that a stop that comes just before the start is not lost."""

    def on(self, task: Task[Any, Any] | str) -> Callable[[Function], Function]:
        """Registers the handler of a task. With a kind as text, its annotations give the types.

        It gets the payload, and `steps` and `ctx` if it has parameters of these names. A plain `def` runs in a thread.

        The handler's docstring describes the task in the catalogue. An exception's category is its class name, and its
        innermost stack frames are stored with it. During a graceful shutdown, no new step starts.
        """
        if not isinstance(task, Task | str):
            raise TypeError("worker.on needs a task; write @worker.on(task)")

        def register(function: Function) -> Function:
            self._add(handler := Handler(task, function))
            self._check_retries(handler)
            return function

        return register

    def actor(self, actor: Model) -> Model:
        """Registers the methods of an actor. Actors have as many `slots` again, and always poll their own lanes."""
        for method in Definition.of(actor).methods.values():
            self._add(MethodHandler(method, method.function))
        return actor

    def _check_retries(self, handler: Handler) -> None:
        """Warns of a workflow whose steps do not get the retries that its task declares."""
        retries = handler.options.get("retries")
        has_defaults = handler.task.step_defaults or self._handling[0]
        if handler.takes_steps and retries not in (None, STEP_RETRIES) and not has_defaults:
            text = 'retries=%d on the task %r does not apply to its steps; set step_defaults={"retries": %d} too'
            self._log.warning(text, retries, handler.kind, retries)

    def _add(self, handler: Handler) -> None:
        if handler.kind in self._handlers:
            raise ValueError(f"{handler.kind!r} already has a handler; give each task its own kind")
        self._handlers[handler.kind] = handler

    def use(self, middleware: Wrapper) -> Wrapper:
        """Wraps each run in the context manager that `middleware(ctx)` returns.

        A plain one is entered where the handler runs, and an asynchronous one on the event loop.

        Middleware sees a step's error only after the step's last retry. The step option `on_error` receives the error
        of every try. Middleware sees only the first message in a batch of pure methods, so do not use it for access
        checks.
        """
        self._middleware.append(middleware)
        return middleware

    def schedules(self, owner: str, schedules: Iterable[Schedule], *, namespace: str | None = None) -> None:
        """Declares all schedules of an owner, as `owner:name`. One that is no longer declared is retired."""
        self._schedules.setdefault((owner, namespace), []).extend(listed(schedules))

    @property
    def lanes(self) -> list[str]:
        """The lanes that it polls."""
        return list(dict.fromkeys(lane for actors in (False, True) for lane in self._lanes_of(actors=actors) or ()))

    def _lanes_of(self, *, actors: bool) -> list[str] | None:
        """Returns the lanes of its actors or of its tasks, or none if it needs no such poll."""
        handlers = [handler for handler in self._handlers.values() if bool(handler.actor) == actors]
        if not actors and self._lanes is not None and (handlers or not self._handlers):
            return self._lanes
        return sorted({lane_of(handler.options) for handler in handlers}) or None

    def _offered(self, *, actors: bool) -> list[str]:
        """Returns the capabilities for a poll: the user's, support for steps, and one for each actor that it serves."""
        handlers = [handler for handler in self._handlers.values() if actors or not handler.actor]
        steps = ["leasehold.steps", "leasehold.steps.2"] * any(handler.takes_steps for handler in handlers)
        return [*self._capabilities, *steps, *sorted({f"leasehold.actor.{one.actor}" for one in handlers if one.actor})]

    def run(self) -> None:
        """Works until SIGTERM, SIGINT or `stop`. An error that no repeat mends ends the program with its message."""
        try:
            with stopping(self._stop_at_signal):
                asyncio.run(self.serve())
        except (LeaseholdError, ValueError) as error:
            raise SystemExit(f"leasehold: {error}") from error

    def _stop_at_signal(self) -> None:
        self.stop()
        if service := self._service:
            service.note_signal()

    async def serve(self) -> None:
        """Works on the running event loop until `stop`, or until it is cancelled. It leaves signals alone."""
        await self._serve(lambda: None)

    async def _serve(self, on_start: Callable[[], object]) -> None:
        if self._service:
            raise RuntimeError(f"the worker {self.name!r} is already running")
        self._service = Service(self, self._transport)
        try:
            if not self._is_stopped_early:
                await self._service.run(on_start)
        finally:
            self._service, self._is_stopped_early = None, False

    def stop(self) -> None:
        """Claims no more and begins no further step. It returns at once, and any thread may call it."""
        self._is_stopped_early = True
        if service := self._service:
            service.stop()

    @asynccontextmanager
    async def lifespan(self, app: object = None) -> AsyncIterator[None]:
        """Works beside an application on its event loop, as in `FastAPI(lifespan=worker.lifespan)`."""
        started = asyncio.get_running_loop().create_future()
        serving = asyncio.create_task(self._serve(lambda: started.set_result(None)))
        await asyncio.wait([started, serving], return_when=asyncio.FIRST_COMPLETED)
        if serving.done():
            serving.result()
        serving.add_done_callback(self._log_end)
        try:
            yield
        finally:
            if not serving.done():
                self.stop()
                await asyncio.wait([serving])

    def _log_end(self, serving: asyncio.Task[None]) -> None:
        if not serving.cancelled() and serving.exception():
            self._log.error("the worker %s stopped with an error: %s", self.name, serving.exception())
