"""Keeps journals between the runs of their executions, so that a worker reads each entry once.

A workflow runs again from its first line after each wait, and needs its whole journal each time. Without the cache, a
long workflow would download its growing journal on every run. A journal begins at `floor`, the first entry that
`steps.restart` has not deleted.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from itertools import takewhile

from .._values import Json
from .._worker import coding
from .._worker.lease import Lease
from ..errors import LeaseholdError
from .journal import Journal

HANDOVER_MAX = 1
"""The seconds that a run waits for the journal of one that is still parking."""


async def read(lease: Lease, after: int) -> list[Json]:
    """Reads a page of the entries after position `after`."""
    page = await lease.repeat("list_steps", {"execution_id": lease.id, "after": after})
    # Stop before a restart (an entry with a floor) that happened after this claim. It is another worker's, and the
    # steps after it need a seed for their idempotency keys that this lease does not have.
    claimed = lease.task["steps"]["length"]
    return list(takewhile(lambda entry: entry["seq"] <= claimed or entry.get("floor") is None, page["items"]))


async def _since(lease: Lease, items: list[Json], seq: int) -> list[Json]:
    """Decodes only the needed entries of a claim, because each may be a large value."""
    return await coding.entries(lease, [entry for entry in items if entry["seq"] >= seq])


async def catch_up(lease: Lease, journal: Journal) -> list[Json]:
    """Reads entries that are known to follow those of the journal."""
    entries = await read(lease, journal.length)
    if not entries or entries[0]["seq"] != journal.length + 1:
        raise LeaseholdError(f"cannot read the workflow's steps: the journal has no entry {journal.length + 1}")
    return entries


class Cache:
    """A least-recently-used cache of up to `size_max` bytes.

    A run takes its journal out, and puts it back afterwards.
    """

    def __init__(self, size_max: int) -> None:
        self._room = size_max
        self._journals: OrderedDict[tuple[str, int], Journal] = OrderedDict()
        self._lent: dict[tuple[str, int], tuple[Lease, asyncio.Future[None]]] = {}
        """The journals that runs have taken, each with a future that is resolved when the journal returns."""

    async def take(self, lease: Lease) -> Journal:
        """Returns the journal as of the claim. `put` must follow."""
        key = _key(lease)
        steps = lease.task["steps"]
        floor = steps["floor"]
        length = steps["length"]
        items = steps.get("items") or []
        # This worker may claim a workflow again before its previous run has finished parking. Wait for that journal.
        if (lent := self._lent.get(key)) and lent[0].is_ending:
            await asyncio.wait([lent[1]], timeout=HANDOVER_MAX)

        journal = Journal(floor)
        if (cached := self._remove(key)) and floor <= cached.length <= length:
            overlaps = any(entry["seq"] == cached.length for entry in items)
            entries = await (_since(lease, items, cached.length) if overlaps else read(lease, cached.length - 1))
            # After a restored backup, the same numbers may stand for other entries.
            if cached.is_continued_by(entries):
                journal = cached
                journal.extend(entries)

        journal.extend(items := await _since(lease, items, journal.length + 1))
        while journal.length < length:
            journal.extend([*await catch_up(lease, journal), *items])
        self._lent[key] = lease, asyncio.get_running_loop().create_future()
        return journal

    def put(self, lease: Lease, journal: Journal | None) -> None:
        """Returns a run's journal to the cache. `None` only ends the loan, for a workflow that has completed."""
        key = _key(lease)
        if (lent := self._lent.get(key)) and lent[0] is lease:
            self._lent.pop(key)[1].set_result(None)
        self._remove(key)
        if journal and journal.length:
            self._journals[key] = journal
            self._room -= journal.size
            while self._room < 0 and self._journals:
                self._remove(next(iter(self._journals)))

    def _remove(self, key: tuple[str, int]) -> Journal | None:
        if journal := self._journals.pop(key, None):
            self._room += journal.size
        return journal


def _key(lease: Lease) -> tuple[str, int]:
    """Includes the creation time, because an id can be used again after its execution is deleted."""
    return lease.id, lease.task["created_at"]
