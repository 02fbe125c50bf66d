"""Folds the items of a followed execution into its text. `tests/sdks/vectors/transcripts.json` has the cases.

A stream is append-only, so it still has the output of tries and attempts that failed. A transcript drops that output.
It withdraws a step's frames at a `step_retry` frame, or when a later attempt writes for the same step. It withdraws the
frames outside steps when a new attempt begins to write.
"""

from __future__ import annotations

import codecs
from collections.abc import Iterable
from dataclasses import dataclass, field

from .errors import LeaseholdError
from .execution import StreamItem


@dataclass(slots=True)
class _Part:
    """The frames of one step, or adjacent frames outside steps."""

    step: str | None
    attempt: int | None
    data: bytearray = field(default_factory=bytearray)


class Transcript:
    """The output of an execution, without that of failed tries and lost attempts.

    Give it every item of `follow`, from the first on: all at once as `items`, or one by one with `add`.
    """

    def __init__(self, items: Iterable[StreamItem] = ()) -> None:
        self._parts: list[_Part] = []
        self._attempt: int | None = None
        self._next_place = 0
        """The place of the attempt's next durable frame."""
        self._has_failed = False
        for item in items:
            self.add(item)

    def add(self, item: StreamItem) -> None:
        """Applies the next item.

        Raises `LeaseholdError` if durable frames are missing before it. The item is applied even then, so you can catch
        the error and go on.
        """
        if item.type == "frame":
            self._add_frame(item)
            self._check_place(item)
        elif item.type == "closed":
            self._has_failed = item.fields["reason"] != "attempt_success"
        elif item.type == "ended" and self._has_failed and item.fields["public_state"] == "completed":
            self._withdraw(None)  # The last attempt has written nothing.

    @property
    def data(self) -> bytes:
        """The output so far."""
        return b"".join(part.data for part in self._parts)

    @property
    def text(self) -> str:
        """The text so far. Invalid UTF-8 is replaced, and the start of a character waits for its rest."""
        return "".join(codecs.utf_8_decode(part.data, "replace")[0] for part in self._parts)

    def _add_frame(self, item: StreamItem) -> None:
        step = item.fields.get("correlation_id") or None
        if item.attempt != self._attempt:
            self._attempt = item.attempt
            self._next_place = 0
            self._withdraw(None)
        is_mark, part = item.fields["frame_type"] == "step_retry", self._open_part(step)
        if is_mark or (part and part.attempt != item.attempt):
            self._withdraw(step)
            part = None
        if is_mark or item.fields["mode"] == "summary":
            return
        if not part:
            self._parts.append(part := _Part(step, item.attempt))
        part.data += item.data

    def _check_place(self, item: StreamItem) -> None:
        """Frames of the other modes are meant to be dropped, so only a gap between durable frames counts."""
        if item.fields["mode"] != "durable" or (place := item.fields.get("place")) is None:
            return
        missing = place - self._next_place
        self._next_place = place + 1
        if missing > 0:
            raise LeaseholdError(
                f"the transcript is missing {missing} durable frames; "
                "add every item from the start of the stream, or raise stream_policy.retention_maxlen to keep more"
            )

    def _open_part(self, step: str | None) -> _Part | None:
        """Returns the part that a new frame extends: its step's part, or the last part if both are outside steps."""
        parts = reversed(self._parts) if step else self._parts[-1:]
        return next((part for part in parts if part.step == step), None)

    def _withdraw(self, step: str | None) -> None:
        """Drops the output of a step, or with `None` all output outside steps."""
        self._parts = [part for part in self._parts if part.step != step]
