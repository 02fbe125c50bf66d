"""Drives one run: sends its writes one at a time, reads news, and parks it when all its branches wait."""

from __future__ import annotations

import asyncio

from .._values import Json, present
from .._worker import coding
from .._worker.lease import LeaseLost, is_for_content
from .._worker.outcome import GIVE_BACK, Report, failed, later
from ..errors import LeaseholdError, Permanent, Refused, Transient
from .cache import catch_up, read
from .entries import VALUE_BYTES_MAX, Ending, Entry, Misuse, Parked, Restart, StepBug, error_entry
from .parking import Parking
from .run import Run
from .suspend import save_unread_wait

ENTRIES_MAX = 256
SPAWNS_MAX = 96
AWAITED_MAX = 10

HOLD_PAUSE = 0.1
"""The seconds between two looks at a branch that holds the park off."""

NEWS_PAUSE = 0.5
NEWS = ("ended", "message", "woke")


async def drive(run: Run) -> Ending:
    """Returns a report, `Parked` or `Rerun`. The handler is then unwinding, unless it has ended."""
    driver, lease = _Driver(run), run.lease
    try:
        ending = await driver.advance()
        if isinstance(ending, Misuse):
            cause = "has a failed step" if isinstance(ending, StepBug) else "misuses steps"
            lease.log.error("%s %s, so it is parked until you deploy a fix: %s", lease.id, cause, ending)
            if on_misuse := run.settings.on_misuse:
                on_misuse(str(ending))
                return failed(Permanent(str(ending), category="step_misused"))
            entry = error_entry(None, str(ending), "step_misused")
            entry.members["sleep_ms"] = min(1000 << min(run.journal.misuses, 16), 3_600_000)
            park = {"until_length": 2**64 - 1, "waits_for": [{"kind": "error", "name": ""}]}
            forgets = run.outcomes.forget_bugs(ending) if isinstance(ending, StepBug) else []
            ending = await driver.write([*forgets, entry], park) or GIVE_BACK
        elif isinstance(ending, Restart):
            entry = Entry({"kind": "forget", "floor": run.journal.next_floor()}, ending.carried)
            ending = await driver.write([entry], None, may_park=True) or GIVE_BACK
        elif isinstance(ending, Parked):
            run.outcomes.log_other_path()
        elif isinstance(ending, Report) and ending.is_success:
            run.outcomes.log_other_path()
            run.outcomes.log_leftovers()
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
    def __init__(self, run: Run) -> None:
        self._run, self._lease, self._journal = run, run.lease, run.journal
        self.parking = Parking(run)
        self._suspects = 0
        """The queued entries that are sent one by one, to find the one that the engine refuses."""
        self._news: asyncio.Task[list[Json] | None] | None = None

    async def advance(self) -> Ending:
        run = self._run
        while not (run.is_over and self._lease.is_lost):
            run.changed.clear()
            if not run.bodies:
                for name in list(run.final_errors):
                    run.write(run.final_errors.pop(name))
            if run.is_idle:
                await run.branches.settle(is_thorough=True)
            is_held = run.is_idle and len(run.queue) <= ENTRIES_MAX and self.parking.is_held()
            if is_quiet := run.is_idle and not is_held:
                run.outcomes.flush()
            entries = self._next_entries()
            # The final error of a refused child or sleep ends the wait for it.
            is_final = any(entry.is_final_error for entry in entries)
            park = self._park_or_suspend(len(entries)) if is_quiet and not run.queue and not is_final else None
            if entries or park or (run.needs_journal and not run.has_journal):
                self.drop_news()
                if ending := await self.write(entries, park):
                    return ending
            elif run.ending and not (run.bodies or run.late or run.final_errors):
                if run.outcomes.must_forget:
                    forgets = run.outcomes.forgettings()
                    await save_unread_wait(run, forgets)
                    run.queue += forgets
                if isinstance(run.ending, StepBug):
                    run.queue += run.outcomes.resume_siblings(run.ending)
                if not run.queue:
                    return run.ending
            else:
                await self._rest(is_held=is_held)
        return GIVE_BACK

    def _next_entries(self) -> list[Entry]:
        """Takes as many queued entries as one write holds."""
        queue, entries, spawns, size = self._run.queue, list[Entry](), 0, 0
        while queue and len(entries) < (1 if self._suspects else ENTRIES_MAX):
            spawns, size = spawns + (queue[0].members["kind"] == "spawn"), size + queue[0].size
            if entries and (spawns > SPAWNS_MAX or self._lease.codec._inline_size(size) > VALUE_BYTES_MAX):
                break
            entries.append(queue.popleft())
        self._suspects = max(self._suspects - 1, 0)
        return entries

    def _park_or_suspend(self, written: int) -> Json | None:
        """Returns the park of an idle run whose write has `written` entries, unless the run suspends instead."""
        run, waits = self._run, list(self._run.waits())
        if suspension := next((need for need in waits if need.kind == "suspension"), None):
            if sum(need.kind != "any" or need.sources[0][0] != "error" for need in waits) > 1:
                name = suspension.sources[0][1]
                run.end(
                    Misuse(
                        f'step "{name}" suspends the execution, so it cannot run in parallel with another wait; '
                        "move one of them into a child"
                    )
                )
                return None
            if len(waits) == 1:
                if not written:
                    run.may_suspend = True
                    run.wake(None)
                return None
        sources = dict.fromkeys(source for need in waits if need.kind != "suspension" for source in need.sources)
        open = [(kind, name) for kind, name in sources if kind != "spawn" or not self._journal.ended_by(name)]
        more = len(open) if [need.kind for need in waits[:2]] == ["all"] else 1
        awaited = [{"kind": kind, "name": name} for kind, name in open[:AWAITED_MAX]]
        return present(until_length=self._journal.length + written + more, wake_at=self._wake_at(), waits_for=awaited)

    def _wake_at(self) -> int | None:
        """Returns the earliest time for which a branch waits."""
        waits = (need for need in self._run.waits() if need.kind == "any")
        names = (name for need in waits for kind, name in need.sources if kind in ("sleep", "error"))
        timers = filter(None, map(self._journal.records.get, names))
        return min(
            (timer.wake_at for timer in timers if timer.wake_at is not None and not timer.ended_by), default=None
        )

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
        """Returns new entries, or none if the server's clock has reached a sleep's time. An entry must prove that."""
        wake_at = self._wake_at()
        left = NEWS_PAUSE if wake_at is None else (wake_at - self._lease.now()) / 1000
        await asyncio.sleep(min(max(left, NEWS_PAUSE / 10), NEWS_PAUSE))
        if wake_at is not None and (await self._lease.repeat("server_time_ms", {}))["server_time_ms"] >= wake_at:
            return None
        return await read(self._lease, self._journal.length)

    def drop_news(self) -> None:
        if news := self._news:
            self._news = None
            if not news.cancel() and not news.cancelled():
                news.exception()  # The next call meets the same error.

    async def write(self, entries: list[Entry], park: Json | None, *, may_park: bool = False) -> Ending | None:
        """Sends a write and learns its answer. Returns the end of the run, if this is it."""
        run, lease = self._run, self._lease
        if may_park or park:
            run.is_frozen = True
            await lease.frames.flush()
            lease.is_ending = True
        try:
            answer = await self._send(entries, park)
        except Refused as refusal:
            self._thaw()
            return self._refused(entries, refusal)
        except (LeaseLost, LeaseholdError):
            run.queue.extendleft(reversed(entries))  # A lease that lingers can still store them.
            raise
        if not run.has_journal:
            run.has_journal = True
            run.wake(None)
        # The answer lacks our own values. All its entries that are no news are ours, in order.
        own = (item for item in answer["items"] if item["kind"] not in NEWS)
        adopted = None
        for item, entry in zip(own, (entry for entry in entries if entry.members["kind"] != "woke"), strict=False):
            item["value"] = entry.value and entry.value.data
            if "undo" in entry.members:
                item["undo"] = entry.members["undo"]
            if item["kind"] == "spawn" and item.get("reason"):
                lease.log.warning("step %r of %s started a new child: %s", item["name"], lease.id, item["reason"])
            elif item["kind"] == "spawn" and "of" in entry.members:
                adopted = item
        if adopted and not run.has_checked_adoption:
            run.has_checked_adoption = True
            await coding.check_adoption(lease, adopted)
        run.learn(answer["items"])
        if answer["outcome"] != "written":
            return Parked()
        self._thaw()
        while self._journal.length < answer["length"]:
            run.learn([one for one in await catch_up(lease, self._journal) if one["seq"] <= answer["length"]])
        return None

    def _thaw(self) -> None:
        if self._run.is_frozen:
            self._run.is_frozen = False
            self._lease.go_on()
            self._run.wake(None)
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
        write = present(sequence=lease.writes, seen=self._journal.length, entries=members, park=park)
        return dict(await lease.call("write_steps", write, sum(entry.size + 300 for entry in entries)))

    def _refused(self, entries: list[Entry], refusal: Refused) -> Ending | None:
        """Narrows a refused write down to one entry, and fails the step of that entry."""
        run = self._run
        if refusal.code == "unavailable":
            return later(self._lease, str(refusal))
        # Only a child or an undo needs a further scope.
        submits = any(entry.members.keys() & {"child", "undo"} for entry in entries)
        if not is_for_content(refusal) and not (submits and refusal.code == "scope_missing"):
            raise refusal
        if refusal.code == "retention_limit_exceeded":
            reason = f"the journal is full; shorten it with steps.restart: {refusal}"
            return failed(Permanent(reason, category="step_refused"))
        if len(entries) > 1:
            self._suspects = len(entries)
            run.queue.extendleft(reversed(entries))
        elif not entries or entries[0].members["kind"] == "gave_up" or not (name := entries[0].members.get("name")):
            return failed(Transient(f"the server rejected a write to the journal: {refusal}", category="step_refused"))
        elif entries[0].members.get("category") == "step_refused":
            run.end(Misuse(f'neither the result nor the error of step "{name}" can be stored: {refusal}'))
        else:
            self._suspects += 1
            run.queue.appendleft(run.refuse(name, refusal))
        return None
