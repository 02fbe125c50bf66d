"""Queues the entries that a run has not stored yet, and cuts them into writes.

The run's driver sends one write at a time, so the entries that steps queue meanwhile share the next request.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Iterable, Iterator

from .._worker.lease import Lease
from .entries import VALUE_BYTES_MAX, Entry

ENTRIES_MAX = 256
SPAWNS_MAX = 96
"""The most children that one write creates."""


class Writes:
    """The unsent entries of a run, in the order in which the journal will have them."""

    def __init__(self, lease: Lease, changed: asyncio.Event, *, has_journal: bool) -> None:
        self._lease = lease
        self._changed = changed
        self._queue: deque[Entry] = deque()
        self._to_send_alone = 0
        """The number of queued entries that are sent one by one, to find the one that the server refuses."""
        self.has_journal = has_journal
        """True once a worker has written to the journal, even without entries."""
        self.requires_journal = False
        """Makes the driver write even without entries, if there is no journal yet."""

    def __len__(self) -> int:
        return len(self._queue)

    def __iter__(self) -> Iterator[Entry]:
        return iter(self._queue)

    def extend(self, entries: Iterable[Entry]) -> None:
        """Queues entries and wakes the driver. A step uses `RunState.write`, which records abandoned steps first."""
        self._queue.extend(entries)
        self._changed.set()

    def take_batch(self) -> list[Entry]:
        """Takes as many queued entries as one write holds. An oversized entry goes alone, and the server refuses it."""
        most = 1 if self._to_send_alone else ENTRIES_MAX
        self._to_send_alone = max(self._to_send_alone - 1, 0)

        entries: list[Entry] = []
        spawns = size = 0
        while self._queue and len(entries) < most:
            spawns += self._queue[0].members["kind"] == "spawn"
            size += self._queue[0].size
            if entries and (spawns > SPAWNS_MAX or self._lease.codec._inline_size(size) > VALUE_BYTES_MAX):
                break
            entries.append(self._queue.popleft())
        return entries

    def first(self) -> Entry:
        return self._queue[0]

    def drop_first(self) -> None:
        self._queue.popleft()

    def requeue(self, entries: list[Entry]) -> None:
        """Returns the entries of a failed write to the front of the queue."""
        self._queue.extendleft(reversed(entries))

    def retry_one_by_one(self, entries: list[Entry]) -> None:
        """Sends the entries of a refused write again one by one, because the refusal does not name the bad entry."""
        self._to_send_alone = len(entries)
        self.requeue(entries)

    def replace_refused(self, error: Entry) -> None:
        """Sends a step's final error next, in place of the single entry that the server has refused."""
        self._to_send_alone += 1
        self._queue.appendleft(error)
