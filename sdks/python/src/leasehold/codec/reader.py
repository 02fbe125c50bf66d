"""Reads all of an engine's values as they are stored, without decoding them.

`usage`, `reencrypt` and `remove_unused` need to see the encoded values, which name their encryption key or their object
in the codec's folder or bucket. An ordinary client call would decode them.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

from .._io import drive
from .._transport import Transport
from .._values import Json
from ..errors import Refused

if TYPE_CHECKING:
    from ..client import Client


def place_of(kind: str, *parts: str) -> str:
    """Describes where a value is, for people to read, as in `state default/cart/ann`."""
    return f"{kind} {'/'.join(parts)}"


def address_of(mailbox: Json) -> dict[str, str]:
    return {part: mailbox[part] for part in ("namespace", "name", "key")}


class Reader:
    """Returns the server's responses as raw bytes. Anything that is removed during the scan reads as `{}`."""

    def __init__(self, client: Client) -> None:
        self._transport = client._async._transport
        # This read fails for an API key without the `payloads` scope. Other reads would silently omit the values.
        self.read("read_actor", name="any", key="any")

    def read(self, operation: str, **arguments: Any) -> bytes:
        try:
            # Calling the base class bypasses the codec.
            return drive(Transport.call(self._transport, operation, arguments, read=bytes)) or b"{}"
        except Refused as refusal:
            is_removed = (operation, refusal.code) == ("read_execution_context", "invalid_input")
            if not (is_removed or refusal.code in ("execution_not_found", "result_not_found", "suspension_not_found")):
                raise
            return b"{}"

    def _pages(self, operation: str, cursor: str = "cursor", **arguments: Any) -> Iterator[tuple[bytes, Json]]:
        """Yields each page of a listing, both raw and parsed. `cursor` is the name of the paging argument."""
        while True:
            data = self.read(operation, **arguments)
            page = json.loads(data)
            yield data, page
            if (following := page.get("next", page.get("next_cursor"))) is None:
                return
            arguments[cursor] = following

    def store_id(self) -> str:
        """Returns the id of the engine's store.

        It does not use the client's cached id, because another engine may now be at the same address.
        """
        id: str = json.loads(self.read("whoami"))["store_id"]
        return id

    def mailboxes(self) -> Iterator[Json]:
        for _, page in self._pages("list_actors"):
            yield from page["items"]

    def states(self) -> Iterator[tuple[Json, bytes]]:
        """Yields the address of each actor that has a state, with the answer of `read_actor`."""
        for mailbox in self.mailboxes():
            if mailbox["has_state"]:
                address = address_of(mailbox)
                yield address, self.read("read_actor", **address)

    def schedules(self) -> Iterator[tuple[str, bytes]]:
        """Yields the place of each schedule, with the answer of `get_schedule`."""
        for _, page in self._pages("list_schedules"):
            for one in page["items"]:
                answer = self.read("get_schedule", name=one["name"], namespace=one["namespace"])
                yield place_of("schedule", one["namespace"], one["name"]), answer

    def executions(self) -> Iterator[str]:
        for partition in range(json.loads(self.read("read_stats"))["partitions"]):
            for _, page in self._pages("list_executions", partition=partition):
                yield from page["ids"]

    def values(self, id: str) -> Iterator[bytes]:
        """Yields the payload, the result and the steps of an execution. Each may name an object."""
        yield self.read("read_execution_context", execution_id=id)
        yield self.read("get_execution_result", execution_id=id)
        for data, _ in self._pages("list_steps", "after", execution_id=id):
            yield data

    def inline_values(self, id: str) -> Iterator[bytes]:
        """Yields the reasons, signals and frames of an execution, which never go to a store."""
        yield self.read("read_execution_info", execution_id=id)
        yield self.read("read_suspension", execution_id=id)
        for data, page in self._pages("list_attempts", execution_id=id):
            yield data
            for attempt in page.get("attempts", ()):
                yield from self._frames(id, attempt["attempt_index"])

    def _frames(self, id: str, attempt: int) -> Iterator[bytes]:
        # The id that precedes all frames of a stream.
        after = "0-0"
        while True:
            data = self.read("tail_stream", execution_id=id, attempt_index=attempt, after=after, limit=1000)
            yield data
            if not (page := json.loads(data)).get("has_more"):
                return
            after = page["frames"][-1]["id"]
