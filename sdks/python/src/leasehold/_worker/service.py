"""Runs a worker from its start to its shutdown.

`Service.run` starts the background tasks (`_chore`): the polls, the keeper's heartbeat, and the repeated declarations
of the worker, its tasks and its schedules. An error in any of them stops the worker. Each claimed task gets an asyncio
task (`_attempt`).

Tasks and actors have separate `Slots`, and each has two poll loops. The first long-polls. The second runs only while a
large worker has a backlog, so that one response is in transit while the other is processed.
"""

from __future__ import annotations

import asyncio
import math
import os
import secrets
import socket
import time
from collections.abc import Callable, Coroutine, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from .._once import Once
from .._pauses import doubling_pauses
from .._transport import PATIENCE, Transport, advised_pause, is_outage
from .._values import Json, present
from ..errors import LeaseholdError
from ..steps.cache import Cache
from ..steps.state import Settings
from .attempt import Attempts
from .batch import Batcher
from .catalogue import keep_declared
from .earning import Earning
from .keeper import Keeper
from .keeper_process import STALL, capped_advice
from .lease import Lease
from .polls import may_have_claimed, new_poll_id, repeated_poll_id
from .retirement import Retirement
from .schedules import Schedules
from .slots import CREDITS_MAX, Credits, Slots, Turn
from .starts import Throttle
from .suspects import Suspects
from .timing import POLL_WAIT, Delivery

if TYPE_CHECKING:
    from ..worker import Worker

TIMEOUTS_CAPABILITY = "leasehold.timeouts"
"""Promises to renew a running task at its timeout. The server then sets no timer, so a crash times nothing out."""

CANCEL_GRACE = 3
"""The seconds that cancelled handlers have to unwind, and their tasks to be given back."""

HELD_FACTOR = 4
"""The most tasks that a worker holds for each slot or prefetch place. This bounds the unsent reports in an outage."""

HELD_PAUSE = 0.02
"""The seconds between two checks while the worker holds as many tasks as it may."""

FINISH_WAIT = 0.01
"""The most seconds for which a poll waits to share a request with the report of an actor's message."""

OUTAGE_PAUSES = 0.04, 1
"""The first and the longest pause between two tries to reach the server, in seconds."""

STUCK_MAX = 60
"""The seconds for which cancelled handlers may hold all slots of a worker without a supervisor."""


class Service:
    """One run of a worker, from `run` until it has stopped."""

    def __init__(self, worker: Worker, transport: Transport) -> None:
        if not worker._handlers:
            raise ValueError(f"the worker {worker.name!r} has no handler; add one with @worker.on(task)")
        self._worker, self._transport, self._log = worker, transport, worker._log
        # `_hangs_up` is true for a stop that does not wait for open polls.
        self.is_stopping = self._hangs_up = False
        cache, settings = Cache(worker._journal_cache), Settings(self._stops, worker._grace)
        self.attempts = Attempts(worker._handlers, worker._middleware, cache, settings, *worker._handling)
        self._warned, self._suspects = Once(), Suspects()
        self._grace = worker._grace
        self._loop = asyncio.get_running_loop()
        self._batcher = Batcher(transport)
        self._instance = f"{socket.gethostname()[:64]}-{os.getpid()}-{secrets.token_hex(4)}"

        # Actors have slots of their own, so that handlers which wait for them cannot take all.
        self._slots = {
            Slots(worker._slots, prefetch, self._stops): self._offer(lanes, has_actors=has_actors)
            for has_actors, prefetch in ((False, self._prefetch()), (True, 0))
            if (lanes := worker._lanes_of(actors=has_actors)) is not None
        }
        """The slots for tasks and those for actors, each with the fixed arguments of its polls."""
        self._starts = self.attempts.starts
        self._throttles = {slots: Throttle(self._starts, slots.count) for slots in self._slots}

        self._retirement: Retirement | None = None
        if worker._supervision:
            self._retirement = Retirement(worker._supervision, self._slots, worker._grace, worker._blocked_max)
        self._is_retired = False
        self._polling: list[asyncio.Task[None]] = []
        self.has_met_mailboxes = False
        self._tasks: set[asyncio.Task[None]] = set()
        self._stopped = asyncio.Event()
        self._error: BaseException | None = None

    def _prefetch(self) -> int | Earning:
        """A worker with one slot earns none, so that it always starts the most urgent task."""
        worker = self._worker
        if worker._prefetch is None and worker._slots > 1:
            return Earning(worker._slots)
        return worker._prefetch or 0

    @property
    def _held_max(self) -> int:
        prefetch = self._worker._prefetch or sum(slots.prefetch for slots in self._slots)
        return HELD_FACTOR * (self._worker._slots * len(self._slots) + prefetch)

    def _stops(self) -> bool:
        return self.is_stopping

    @property
    def _claims(self) -> bool:
        """True while the worker may claim tasks."""
        return not (self.is_stopping or (self._retirement and self._retirement.reason))

    def stop(self, *, at_once: bool = False) -> None:
        """Begins the stop. Any thread and a signal's handler may call it."""
        self.is_stopping = True
        if at_once:
            self._grace, self._hangs_up = 0, True
        with suppress(RuntimeError):  # It has ended already.
            self._loop.call_soon_threadsafe(self._stopped.set)

    def note_signal(self) -> None:
        """Tells the running tasks about a signal to stop, which may have reached their subprocesses too."""
        for lease in self._running():
            lease.signalled_at = time.monotonic()

    async def run(self, on_start: Callable[[], object]) -> None:
        """Works until it is stopped or cancelled. Raises any error that retrying cannot fix."""
        worker, retirement = self._worker, self._retirement
        self._transport.io()  # Imports aiohttp, which must not count as a blocked loop.
        times = worker._lease_ms / 1000, worker._blocked_max, worker._grace
        self._keeper = Keeper(self._transport.servers(), *times, retirement.link if retirement else None, self._log)

        chores = [self._chore(self._tick()), self._chore(self._keeper.stand_in(self._batcher))]
        chores.append(self._chore(self._starts.stalls.watch()))
        try:
            if retirement:
                retirement.check_idle_memory()
                chores.append(self._chore(retirement.obey(self.stop)))
                chores.append(self._chore(retirement.watch(self._keeper.held.values(), self._end_retired, self.stop)))
            lanes = worker._lanes_of(actors=False) or []
            chores.append(self._chore(keep_declared(self._transport, worker._handlers.values(), lanes, self._log)))
            for lane in {*lanes} & {*(worker._lanes_of(actors=True) or ())}:
                self._log.warning(
                    "tasks and actors share the lane %r, so tasks can take all slots from the actors; "
                    "use separate lanes",
                    lane,
                )

            # Only the polls wait for the version, so that an outage does not hold up an application's start.
            chores.append(check := self._chore(self._check_version()))

            # Declare the schedules before the first poll, so that a rejected set stops the worker before it claims
            # anything.
            schedules = Schedules(worker, self._transport)
            pause = await schedules.declare()
            polling = [
                self._chore(self._poll(slots, check, waits=waits)) for slots in self._slots for waits in (True, False)
            ]
            self._polling = polling
            chores += [*polling, self._chore(self._stay_listed()), self._chore(schedules.keep_declared(pause))]
            self._log.info("worker %s polls %s", worker.name, ", ".join(worker.lanes))
            on_start()

            try:
                await self._stopped.wait()
            finally:
                self.stop()
                if not self._is_retired:
                    await self._drain(polling)
        finally:
            leaves_work = bool(retirement and retirement.leaves_work)
            self.attempts.is_closed = True
            for task in (*chores, *self._tasks):
                task.cancel()
            self._batcher.close()
            self._keeper.close()
            await asyncio.wait(chores)

            with suppress(LeaseholdError, TimeoutError):  # The entry expires by itself.
                async with asyncio.timeout(1):
                    for offer in self._slots.values():
                        gone = {"worker_instance_id": offer["worker_instance_id"], "reason": "stopped"}
                        await self._transport.call("mark_worker_dead", gone)
            await self._transport.close()
            if retirement:
                retirement.end(leaves_work=leaves_work)
        if self._error:
            raise self._error

    def _end_retired(self) -> None:
        """Stops a retiring worker that has no healthy work left, once its polls have ended."""
        if all(poll.done() for poll in self._polling):  # An open poll may still bring tasks, which must go back.
            self._is_retired = True
            self.stop()

    def _chore(self, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
        """Starts a background task whose error stops the worker at once."""

        def stop_at_error(task: asyncio.Task[None]) -> None:
            if not task.cancelled() and task.exception():
                self._error = self._error or task.exception()
                self.stop(at_once=True)

        task = asyncio.create_task(work)
        task.add_done_callback(stop_at_error)
        return task

    def _running(self) -> list[Lease]:
        return [lease for slots in self._slots for lease in slots.running]

    async def _drain(self, polling: list[asyncio.Task[None]]) -> None:
        """Gives unstarted tasks back, and cancels the handlers that do not finish within the grace period."""
        self._log.info("worker %s is shutting down; running tasks have %g s to finish", self._worker.name, self._grace)
        for slots in self._slots:
            slots.close()
        poll_end = time.monotonic() + (0 if self._hangs_up else POLL_WAIT + 1)

        if self._tasks:
            await asyncio.wait(self._tasks, timeout=self._grace)
        for lease in self._running():
            lease.shut_down()

        # Let open polls finish, because tasks that they claim must be given back.
        await asyncio.wait(polling, timeout=max(poll_end - time.monotonic(), 0))
        for poll in polling:
            poll.cancel()

        while self._tasks:
            unreported = len(self._tasks) - len(self._running())
            await asyncio.wait(self._tasks, timeout=CANCEL_GRACE)
            # A long queue needs more time to go back, and gets it while it shrinks.
            if not 0 < len(self._tasks) - len(self._running()) < unreported:
                break

        for lease in self._running():
            effect = "if it still has its lease, the task runs again after that lease expires"
            lease.log.warning("the handler of %s did not stop in time for the shutdown; %s", lease.id, effect)

    def _offer(self, lanes: list[str], *, has_actors: bool) -> Json:
        """Returns the worker's identity, lanes and capabilities, as polls and its registration send them."""
        worker = self._worker
        # The server counts busy slots by instance, so a second set of slots needs its own id.
        suffix = "-actors" if has_actors and worker._lanes_of(actors=False) is not None else ""
        offer = {"worker_id": worker.name, "worker_instance_id": self._instance + suffix, "lanes": lanes}
        return present(**offer, capabilities=worker._offered(actors=has_actors) or None)

    async def _check_version(self) -> None:
        """Waits until the server tells its version. Raises if it is too old for this SDK."""
        pauses, has_warned = doubling_pauses(*OUTAGE_PAUSES), False
        while self._claims:
            try:
                too_old = await self._transport.version_error()
            except LeaseholdError as error:
                if not is_outage(error):
                    raise
                if not has_warned:
                    self._log.warning("%s. The worker keeps trying", error)
                has_warned = True
                await self._wait_to_retry(error, pauses)
                continue

            if too_old:
                raise too_old
            if has_warned:
                self._log.info("the server is reachable again")
            return

    async def _wait_to_retry(self, error: LeaseholdError, pauses: Iterator[float]) -> None:
        advice = capped_advice(advised_pause(error), self._worker._lease_ms / 1000)
        await asyncio.sleep(max(next(pauses), advice))

    async def _poll(self, slots: Slots, version_check: asyncio.Task[None], *, waits: bool) -> None:
        """Sends one poll after another. Without `waits`, this is the second loop, which needs a backlog."""
        await asyncio.wait([version_check])  # If it fails, the worker is stopping.

        room_min = 1  # The free places that the next poll needs.
        is_busy = False  # The last response suggested that more tasks are ready.
        is_full = False  # The last response used all its credits.
        joins = False  # The next poll should share a request with the reports.
        throttle = self._throttles[slots]
        extra = 0  # Additional credits, to get past suspects that will be given back.

        while self._claims:
            if not waits and (throttle.is_on or not is_busy):
                slots.backlog.clear()
                is_busy = is_full = await slots.backlog.wait()
                continue

            if throttle.is_on:
                await throttle.wait()
            if (pause := self._suspects.pause) or not slots.has_room(room_min, was_full=is_full):
                slots.freed.clear()
                with suppress(TimeoutError):
                    async with asyncio.timeout(pause or None):
                        await slots.freed.wait()
                continue
            if len(self._tasks) >= self._held_max:
                await asyncio.sleep(HELD_PAUSE)
                continue

            credits = Credits()
            with self._suspects.open_poll():
                leases = await self._claim(slots, credits, extra, waits=waits, is_busy=is_busy, joins=is_busy or joins)
            extra = await self._suspects.rest_after_poll(leases)

            count = len(leases)
            is_busy = credits.show_backlog(count)
            is_full = count == credits.total
            if is_full and slots.is_large:
                slots.backlog.set()
            # With a backlog, a poll waits until half of the queue is free.
            room_min = min(max(slots.prefetch // 2, 1), CREDITS_MAX) if is_busy or count > 1 else 1

            # An actor's next message is ready only after this one is reported. A poll in the same request gets it
            # immediately.
            followed = [lease for lease in leases if lease.mailbox.get("has_next")] if waits and not is_busy else []
            joins = bool(followed) and await slots.wait_for_ends(followed, FINISH_WAIT)

    async def _claim(
        self, slots: Slots, credits: Credits, extra: int, *, waits: bool, is_busy: bool, joins: bool
    ) -> list[Lease]:
        """Retries one poll until the server responds, and starts its tasks. `joins` batches it with reports."""
        lease_ms, batcher = self._worker._lease_ms, self._batcher
        fixed = {**self._slots[slots], "lease_ttl_ms": lease_ms, "payload_json": False}
        if not self.attempts.settings.skips_time:  # Only the server's timer follows a clock that skips.
            fixed["capabilities"] = [*fixed.get("capabilities", ()), TIMEOUTS_CAPABILITY]

        at_most = self._retirement.tasks_left if self._retirement else CREDITS_MAX
        slots.ask(credits, is_busy=is_busy, at_most=at_most)
        id, pauses = new_poll_id(), doubling_pauses(*OUTAGE_PAUSES)
        is_retry = False
        stalls = self._starts.stalls
        stalled_before = 0.0
        wait_ms = 0
        unanswered_since = math.inf  # When the first try was sent that may have claimed tasks without a response.

        def request() -> Json:
            nonlocal stalled_before, wait_ms
            stalled_before = stalls.total()
            slots.ask(credits, is_busy=is_busy, at_most=min(at_most, self._throttles[slots].credits))
            # A poll with a prefetch must not wait, because the next task may be one that it cannot take.
            wait_ms = POLL_WAIT * 1000 if waits and not credits.prefetch and not self._suspects.is_isolating else 0
            total = min(credits.total + extra, CREDITS_MAX)
            asked = {"max_wait_ms": wait_ms, "credits": total, "prefetch": credits.prefetch or None}
            return present(**fixed, **asked, request_id=id)

        while self._claims:
            # A suspect waits only for a retry that may recover tasks, because its crash would cost them a reclaim.
            if is_retry and self._suspects.pause and unanswered_since == math.inf:
                slots.release(credits)
                break

            sent = time.monotonic()
            try:
                answer = await (
                    batcher.call("poll_tasks", request) if joins else batcher.alone("poll_tasks", request())
                )
            except LeaseholdError as error:
                if not is_outage(error):
                    raise

                if waits and not is_retry:
                    self._log.warning("%s. The worker keeps trying", error)
                is_retry = True
                if may_have_claimed(error):
                    unanswered_since = min(unanswered_since, sent)
                is_busy = joins = False
                await self._wait_to_retry(error, pauses)
                id = repeated_poll_id(id)
                continue
            slots.release(credits)
            if waits and is_retry:
                self._log.info("the server is reachable again")

            # The response may have gone unread while the loop was blocked. If it took a third of the lease, its tasks
            # are renewed before they start.
            took = time.monotonic() - sent
            is_late = took > lease_ms / 3000
            delay = max(sent - unanswered_since, took - POLL_WAIT if is_late else 0, 0)
            transit = max(took - wait_ms / 1000, 0)
            delivery = Delivery(stalls, stalled_before, delay, transit)
            return self._begin(slots, answer["tasks"], delivery, is_late=is_late)
        return []

    def _begin(self, slots: Slots, tasks: list[Json], delivery: Delivery, *, is_late: bool) -> list[Lease]:
        """Registers a poll's tasks with the keeper, queues them for slots, and creates an asyncio task for each."""
        leases = [Lease(task, self._batcher, self._log, self._warned, self._worker._codec) for task in tasks]
        if leases:
            self._starts.enter(leases, delivery)
            self._keeper.hold(leases)

        admitted = list(filter(self._admits, leases))
        turns = dict(zip(admitted, slots.enter(admitted, _is_limited), strict=True))
        no_slot = self._no_slot()
        if self._retirement and slots.earning:
            for turn in turns.values():
                turn.add_done_callback(self._retirement.discount_unstarted)

        for lease in leases:
            task = asyncio.create_task(self._attempt(slots, lease, turns.get(lease, no_slot), is_late))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)
        return leases

    def _no_slot(self) -> Turn:
        """Returns the turn of a task that gets no slot, and so is given back."""
        turn: Turn = self._loop.create_future()
        turn.set_result(False)
        return turn

    def _admits(self, lease: Lease) -> bool:
        return self._suspects.admits(lease) and (not self._retirement or self._retirement.admits(lease))

    def _free_slot(self, slots: Slots, lease: Lease) -> None:
        """Frees a task's slot. If the task waited too long to start, later polls claim fewer tasks."""
        if self._retirement and lease in slots.running:
            self._retirement.check_memory()
        if lease.timing and lease.timing.is_late and lease in slots.running:
            lease.log.debug(
                "returning %s to the queue, because it used too much of its timeout waiting to start", lease.id
            )
            self._starts.note_return(lease)
            self._throttles[slots].note_return(lease.timing)
        slots.leave(lease)

    async def _attempt(self, slots: Slots, lease: Lease, turn: Turn, is_late: bool) -> None:
        """Runs one claimed task to its end. An actor's message may need several turns under the same lease."""
        self.has_met_mailboxes |= bool(lease.mailbox)
        try:
            if not await self._suspects.wait_until_alone(lease):
                turn = self._no_slot()
            while await self.attempts.run(lease, turn, lambda: self._free_slot(slots, lease), is_late=is_late):
                (turn,) = slots.enter([lease], _is_limited)
        except Exception:
            lease.log.exception("cannot run %s, so its lease will expire", lease.id)
        finally:
            self._keeper.drop(lease)
            self._starts.leave(lease)
            # Wake the polls that are pausing for a suspect, because this task may have been that suspect.
            for paused in self._slots if self._suspects.pause else ():
                paused.freed.set()
            self._suspects.leave(lease)

    async def _tick(self) -> None:
        """Tells the keeper that the event loop runs. Fails the worker if stuck handlers keep occupying all slots."""
        last = useful = time.monotonic()
        while True:
            await asyncio.sleep(min(self._worker._blocked_max / 3, 1))
            now = time.monotonic()
            self._keeper.tick()
            if now - last > STALL:
                self._log.warning(
                    "the event loop was blocked for %.0f s; see standard error for stack traces", now - last
                )
            if self._retirement or all(sum(map(_is_stuck, slots.running)) < slots.count for slots in self._slots):
                useful = now
            elif now - useful > STUCK_MAX:
                remedy = "check ctx.cancelled in long handlers, or start the worker with --processes"
                raise LeaseholdError(f"all slots are occupied by cancelled handlers that have not stopped; {remedy}")
            last = now

    async def _stay_listed(self) -> None:
        """Registers each set of slots in the server's list of workers every 10 s. The entries expire otherwise."""
        worker = self._worker
        entries = []
        for has_actors in (False, True):
            if (lanes := worker._lanes_of(actors=has_actors)) is not None:
                kinds = sorted(kind for kind, one in worker._handlers.items() if bool(one.actor) == has_actors)
                facts = present(kinds=kinds if len(kinds) <= 256 else None, version=worker._version)
                entries.append({**self._offer(lanes, has_actors=has_actors), **facts, "slots": worker._slots})
        while True:
            try:
                for entry in entries:
                    await self._transport.call("register_worker", entry, repeat=True, overload_max=PATIENCE)
            except LeaseholdError as error:
                self._log.debug(
                    "cannot register this worker in the server's worker list, but it still runs tasks: %s", error
                )
            await asyncio.sleep(10)


def _is_limited(lease: Lease) -> bool:
    """Returns true if a wait in this worker would break a task's rate, or use up its time."""
    return any(map(lease.terms.get, ("quota_policy_id", "attempt_timeout_at", "deadline_at", "start_by")))


def _is_stuck(lease: Lease) -> bool:
    """Returns true for a cancelled run that does not merely wait for the server to store its steps."""
    return bool(lease.reason) and not lease.open_calls
