"""Ends a run that was cancelled or has timed out, so that no undo, retry or next message overtakes its side effects.

The server rejects most calls under such a lease, but lets it *linger*: the work that follows waits until the worker
gives the lease back, or the lease expires. The worker keeps it while step bodies and threads are still running, and
stores their results, so that their undos run too.
"""

from __future__ import annotations

import asyncio
import time
from contextlib import suppress

from ..errors import LeaseholdError
from ..steps.cache import read
from ..steps.entries import Entry
from ..steps.journal import TIMED_OUT, Journal
from ..steps.state import RunState
from .keeper_process import LINGER_MS_MAX
from .lease import Lease, LeaseLost

UNWIND_TIME = 0.02
"""The seconds in which most handlers react to a cancellation. For those, the lease need not be extended."""


async def let_go(lease: Lease, grace: float, run: RunState | None = None) -> None:
    """Waits for the lease's work, stores the results, and gives the lease back.

    The wait ends with the grace, unless other work waits for this lease and a supervisor is going to kill the process.
    """
    end = grace_end = time.monotonic() + grace
    pause = UNWIND_TIME
    is_kept = lease.lingers

    while True:
        if lease.work:
            await asyncio.wait(lease.work, timeout=max(min(pause, end - time.monotonic()), UNWIND_TIME))
        if is_kept and (lease.work or (run and run.writes)):
            is_kept = await _keep(lease, run)
            end = grace_end + (lease.kill_wait if is_kept else 0)
        # A late body is one that may finish after its run has ended. The loop waits for its result.
        if not (run and run.late_bodies) and (not lease.work or time.monotonic() >= end):
            break
        # Extend the lease three times per period.
        pause = min(lease.task["lease_ttl_ms"], LINGER_MS_MAX) / 3000

    if run and (lost := [entry.members["name"] for entry in run.writes if "undo" in entry.members]):
        lease.log.warning(
            "%s lost its lease before these steps were stored, so their undos may not run: %s", lease.id, lost
        )
    if lease.lingers:
        # While it lingers the call is retried, so a 429 does not keep its successors waiting until it expires.
        with suppress(LeaseLost, LeaseholdError, TimeoutError):  # Nothing waits for this lease, or it expires.
            async with asyncio.timeout(lease.task["lease_ttl_ms"] / 1000):
                await lease.call("give_back", {"started": True})
        lease.lingers = False


async def _keep(lease: Lease, run: RunState | None) -> bool:
    """Renews the lease, and stores the queued results. Returns false if it does not linger."""
    try:
        await _write(lease, [])
        # A write without an answer may have been stored, and a second result would be undone twice.
        while run and run.writes and (entries := await read(lease, run.journal.length)):
            run.journal.extend(entries)
        while run and run.writes:
            if _is_owed(run.writes.first(), run.journal):
                await _write(lease, [run.writes.first()])
            run.writes.drop_first()
    except (LeaseLost, LeaseholdError) as error:
        lease.log.debug("cannot keep the lease of %s open for unfinished work: %r", lease.id, error)
        return False
    return True


def _is_owed(entry: Entry, journal: Journal) -> bool:
    """Returns true for a queued entry that must still be stored after the cancellation.

    That is a body's result, which only has `took_ms` if a body ran, and the entries that hide such a result from later
    runs: the step's timeout, or `gave_up` if the handler abandoned the step.
    """
    kind, name = entry.members["kind"], entry.members.get("name", "")
    stored = journal.records[name].kind if name in journal.records else "backoff"
    if entry.is_final_error:
        return entry.members["category"] == TIMED_OUT and stored == "backoff"
    if kind == "gave_up":
        return name not in journal.given_up
    return kind == "result" and "took_ms" in entry.members and stored != "result"


async def _write(lease: Lease, entries: list[Entry]) -> None:
    """Stores entries under the lingering lease, and extends it. Without entries, it only extends the lease."""
    lease.writes += 1
    linger_ms = min(lease.task["lease_ttl_ms"], LINGER_MS_MAX)
    write = {
        "sequence": lease.writes,
        "seen": 0,
        "entries": [entry.json() for entry in entries],
        "linger_ms": linger_ms,
    }
    await lease.call("write_steps", write, sum(entry.size for entry in entries))
