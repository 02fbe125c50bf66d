"""Drives one run: sends its writes one at a time, reads news, and parks it when all its branches wait.

Steps only queue entries and block. The driver is the one place that sends those entries to the server, so that parallel
steps share writes and the journal has one order.
"""

from __future__ import annotations

import asyncio

from .._values import Json, present
from .._worker import coding
from .._worker.lease import LeaseLost, is_for_content
from .._worker.outcome import GIVE_BACK, Report, failed, later
from ..errors import LeaseholdError, Permanent, Refused, Transient
from .bugs import forget_bugs, resume_siblings
from .cache import catch_up, read
from .ending import log_other_path, log_unread_messages, unless_effect_is_left
from .entries import Ending, Entry, Misuse, Parked, Restart, StepBug
from .forget import forget_failures
from .parking import Parking
from .plan import Write, misuse_write, next_write, refuse, wake_at
from .state import RunState
from .suspend import save_unread_wait
from .writes import ENTRIES_MAX

HOLD_PAUSE = 0.1
"""The seconds between two looks at a branch that holds the park off."""

NEWS_PAUSE = 0.5
"""The seconds between two reads for news, in a run that waits but cannot park."""

NEWS = ("ended", "message", "woke")
"""The kinds of entries that are news. A `woke` entry only records the server's time, which ends due sleeps."""


async def drive(run: RunState) -> Ending:
    """Drives a run to its end, and returns a report, `Parked` or `Rerun`.

    The handler has then either ended or been cancelled.
    """
    driver = _Driver(run)
    lease = run.lease
    try:
        ending = unless_effect_is_left(run, await driver.advance())
        if isinstance(ending, Misuse):
            cause = "has a failed step" if isinstance(ending, StepBug) else "misuses steps"
            lease.log.error("%s %s, so it is parked until you deploy a fix: %s", lease.id, cause, ending)
            if on_misuse := run.settings.on_misuse:
                on_misuse(str(ending))
                return failed(Permanent(str(ending), category="step_misused"))
            forgets = forget_bugs(run, ending) if isinstance(ending, StepBug) else []
            ending = await driver.write(misuse_write(run, ending, forgets)) or GIVE_BACK
        elif isinstance(ending, Restart):
            entry = Entry({"kind": "forget", "floor": run.journal.next_floor()}, ending.carried)
            ending = await driver.write(Write([entry])) or GIVE_BACK
        elif isinstance(ending, Parked):
            log_other_path(run)
        elif isinstance(ending, Report) and ending.is_success:
            log_other_path(run)
            log_unread_messages(run)

        if isinstance(ending, Parked):
            lease.interrupt("parked")
        elif ending is GIVE_BACK:
            lease.interrupt("shutdown" if run.is_stopping() else "lease_lost")
        return ending
    except (LeaseLost, LeaseholdError) as error:
        lease.interrupt("lease_lost")
        return GIVE_BACK if lease.is_lost else later(lease, f"cannot write the journal or stream: {error}")
    finally:
        driver.drop_news()
        driver.parking.close()
        run.close()


class _Driver:
    def __init__(self, run: RunState) -> None:
        self._run = run
        self._lease = run.lease
        self._journal = run.journal
        self.parking = Parking(run)
        self._news: asyncio.Task[list[Json] | None] | None = None
        """The pending read for news."""
        self._has_checked_adoption = False

    async def advance(self) -> Ending:
        """Writes or waits, until the run has a reason to end and all its entries are stored."""
        run = self._run
        while not (run.is_over and self._lease.is_lost):
            run.changed.clear()
            if not run.bodies:
                for error in run.failures.release():
                    run.write(error)

            # A park cancels the handler, so first give its branches the chance to move, and then check again.
            if run.is_idle:
                await run.branches.settle(is_thorough=True)
            is_held = run.is_idle and len(run.writes) <= ENTRIES_MAX and self.parking.is_held()

            if write := next_write(run, is_quiet=run.is_idle and not is_held):
                self.drop_news()
                if ending := await self.write(write):
                    return ending
            elif run.ending and not (run.bodies or run.late_bodies or run.failures.held_back):
                await self._queue_last_entries()
                if not run.writes:
                    return run.ending
            else:
                await self._rest(is_held=is_held)
        return GIVE_BACK

    async def _queue_last_entries(self) -> None:
        """Queues what lets a later run repeat the failed steps. It reads the journal, so all else must be stored."""
        run = self._run
        if (fatal := run.failures.take_to_forget()) is not None:
            forgets = forget_failures(run, fatal)
            await save_unread_wait(run, forgets)
            run.writes.extend(forgets)
        if isinstance(run.ending, StepBug):
            run.writes.extend(resume_siblings(run, run.ending))

    async def _rest(self, *, is_held: bool) -> None:
        """Waits until a branch moves. A run that waits but cannot park looks for news meanwhile."""
        run = self._run
        if not self._news and run.is_waiting and (is_held or not run.is_idle):
            self._news = asyncio.create_task(self._look())
            self._news.add_done_callback(lambda _: run.changed.set())

        timer = run.loop.call_later(HOLD_PAUSE, run.changed.set) if is_held else None
        await run.changed.wait()
        if timer:
            timer.cancel()

        if (news := self._news) and news.done():
            self._news = None
            if news.cancelled():
                raise LeaseLost
            if (entries := news.result()) is None:
                run.write(Entry({"kind": "woke"}))
            elif any(entry["kind"] not in NEWS for entry in entries):
                # Reads are not fenced. Only a later lease, or the end of this one, adds such an entry.
                self._lease.lose({})
                raise LeaseLost
            else:
                run.learn(entries)

    async def _look(self) -> list[Json] | None:
        """Pauses, and then returns the journal's new entries.

        Returns `None` if the server's clock has reached a sleep's time. The caller then writes a `woke` entry, because
        a sleep ends only through an entry with a later time.
        """
        due = wake_at(self._run)
        left = NEWS_PAUSE if due is None else (due - self._lease.now()) / 1000
        await asyncio.sleep(min(max(left, NEWS_PAUSE / 10), NEWS_PAUSE))
        if due is not None and (await self._lease.repeat("server_time_ms", {}))["server_time_ms"] >= due:
            return None
        return await read(self._lease, self._journal.length)

    def drop_news(self) -> None:
        """Cancels the pending read for news. The response to a write brings the news too."""
        if news := self._news:
            self._news = None
            if not news.cancel() and not news.cancelled():
                # Retrieve the error so that asyncio does not log it. The next call will meet the same error.
                news.exception()

    async def write(self, write: Write) -> Ending | None:
        """Sends a write and learns its answer. Returns the end of the run, if this is it."""
        run = self._run
        lease = self._lease
        if write.may_end_lease:
            run.is_frozen = True
            await lease.frames.flush()  # Frames need the lease too.
            lease.is_ending = True

        try:
            answer = await self._send(write.entries, write.park)
        except Refused as refusal:
            self._thaw()
            return self._refused(write.entries, refusal)
        except (LeaseLost, LeaseholdError):
            # After a cancellation, the server may still accept these entries for a while (see `_worker/linger.py`).
            run.writes.requeue(write.entries)
            raise

        if not run.writes.has_journal:
            run.writes.has_journal = True
            run.waiters.wake(None)
        adopted = self._restore_values(answer["items"], write.entries)
        if adopted and not self._has_checked_adoption:  # Each check costs a read.
            self._has_checked_adoption = True
            await coding.check_adoption(lease, adopted)
        run.learn(answer["items"])
        if answer["outcome"] != "written":
            return Parked()

        self._thaw()
        # The answer holds only one page of new entries.
        while self._journal.length < answer["length"]:
            run.learn([one for one in await catch_up(lease, self._journal) if one["seq"] <= answer["length"]])
        return None

    def _restore_values(self, items: list[Json], written: list[Entry]) -> Json | None:
        """Copies the values of a write into its response, which omits them.

        Apart from news, the response has exactly the entries of this write, in order. Returns the last `spawn` that
        reused the child of a forgotten step, if any.
        """
        lease = self._lease
        own = (item for item in items if item["kind"] not in NEWS)
        adopted = None
        for item, entry in zip(own, (entry for entry in written if entry.members["kind"] != "woke"), strict=False):
            item["value"] = entry.value and entry.value.data
            if "undo" in entry.members:
                item["undo"] = entry.members["undo"]
            if item["kind"] == "spawn" and item.get("reason"):
                lease.log.warning("step %r of %s started a new child: %s", item["name"], lease.id, item["reason"])
            elif item["kind"] == "spawn" and "of" in entry.members:
                adopted = item
        return adopted

    def _thaw(self) -> None:
        """Lets steps move again after a write that has not ended the lease."""
        if self._run.is_frozen:
            self._run.is_frozen = False
            self._lease.go_on()
            self._run.waiters.wake(None)
            if self._lease.is_lost:
                raise LeaseLost

    async def _send(self, entries: list[Entry], park: Json | None) -> Json:
        lease = self._lease
        if delayed := [entry for entry in entries if entry.needs_now]:
            now = (await lease.repeat("server_time_ms", {}))["server_time_ms"]
            for entry in delayed:
                entry.members["child"]["delay_until"] += now
                entry.needs_now = False

        lease.writes += 1
        members = [entry.json() for entry in entries]
        # `sequence` lets the server recognise a repeated write. `seen` tells it which entries this run already has.
        write = present(sequence=lease.writes, seen=self._journal.length, entries=members, park=park)
        return dict(await lease.call("write_steps", write, sum(entry.size + 300 for entry in entries)))

    def _refused(self, entries: list[Entry], refusal: Refused) -> Ending | None:
        """Returns the end of the run, unless the refusal only fails one step."""
        if refusal.code == "unavailable":
            return later(self._lease, str(refusal))
        # A child or an undo needs the scope to submit. If the API key lacks it, only that step is at fault.
        submits = any(entry.members.keys() & {"child", "undo"} for entry in entries)
        if not is_for_content(refusal) and not (submits and refusal.code == "scope_missing"):
            raise refusal
        if refusal.code == "retention_limit_exceeded":
            reason = f"the journal is full; shorten it with steps.restart: {refusal}"
            return failed(Permanent(reason, category="step_refused"))
        if refuse(self._run, entries, refusal):
            return None
        return failed(Transient(f"the server rejected a write to the journal: {refusal}", category="step_refused"))
