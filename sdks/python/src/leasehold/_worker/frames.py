"""Buffers the frames of a task's output stream, and appends them one request at a time.

A *frame* is one item of an execution's output stream, which clients can read while the task runs. A frame that a step's
body emits is labelled with that step. A stream is append-only, so if the step runs again, the worker withdraws its
earlier output by appending a *mark*: a `step_retry` frame with the same label. `Words` are the small pieces of text
from a language model, which are merged into larger frames.
"""

from __future__ import annotations

import asyncio
import json
from collections import deque
from contextlib import suppress
from contextvars import Context, ContextVar
from dataclasses import dataclass
from typing import TYPE_CHECKING

from .._values import MAILBOX_MARK, Json, dumps

if TYPE_CHECKING:
    from .lease import Lease

FRAMES_MAX = 256
FRAME_BYTES_MAX = 64 << 10
APPEND_BYTES_MAX = 128 << 10

WORDS_PAUSE = 0.08
"""The least seconds between two appends, if the second contains only words."""

WORDS_MAX = 4096
"""The most characters in a frame of words. That many fit into a frame in any encoding."""


@dataclass(slots=True)
class Output:
    """The frames of one try of a step."""

    label: str
    """Identifies the step. It is sent as each frame's `correlation_id`."""
    owes_mark: bool
    """True if a mark must precede its first frame, because an earlier attempt of this message may have written some."""
    has_frames: bool = False
    is_void: bool = False
    """True once another try takes its place. A body that outlasts its timeout must not mix its frames into those."""
    mark_payload: str | None = None
    """The payload of a mark: the last frame if all were JSON, or empty if any was not. None before the first frame."""


output: ContextVar[Output | None] = ContextVar("output", default=None)
"""The output of the step whose body is running."""


@dataclass(slots=True)
class _Buffered:
    frame: Json
    size: int
    """The bytes of its payload."""
    may_wait: bool = False
    """True for words that may wait for more words, and share a frame with them."""
    is_json: bool = False


def _is_json_document(text: str) -> bool:
    """Accepts only objects and arrays, because a word of a text may be a number."""
    if not text.lstrip().startswith(("{", "[")):
        return False
    try:
        json.loads(text)
    except (ValueError, RecursionError):
        return False
    return True


class Frames:
    def __init__(self, lease: Lease) -> None:
        self._lease = lease
        self.void_labels: set[str] = set()
        """The labels of the steps whose outcomes were forgotten.

        They may never run again, so the run that writes the first frames of this attempt's stream withdraws their
        output.
        """
        self._has_opened_stream = False
        self._buffer: deque[_Buffered] = deque()
        # `_appends` numbers the requests, so the server can drop a repeat. `_flushes` counts the waiting `flush` calls.
        self._appends = self._flushes = 0
        self._appending: asyncio.Task[None] | None = None
        self._words_at = 0.0
        """The event loop's time before which a request with only words is not sent."""
        self._changed = asyncio.Event()

    async def append(self, frame: Json, size: int, *, is_text: bool = False) -> None:
        """Buffers a frame while one append is under way. Raises the refusal of an earlier one."""
        if (stored := self._lease.codec._inline_size(size)) > FRAME_BYTES_MAX:
            raise ValueError(f"the frame is {stored} bytes, but the limit is {FRAME_BYTES_MAX}; emit it in parts")
        if await self._admit(own := output.get()):
            is_json = _is_json_document(frame["payload"]) if is_text else size > 0 and "encoding" not in frame
            self._add(_Buffered(frame, size, is_json=is_json), own)

    async def append_words(self, text: str, own: Output | None, *, may_wait: bool) -> None:
        """Adds text to the waiting words of its step, or begins a frame."""
        if not await self._admit(own):
            return
        data, label = text.encode(errors="replace"), own and own.label
        last = next((one for one in reversed(self._buffer) if one.frame.get("correlation_id") == label), None)
        if may_wait and last and last.may_wait and len(last.frame["payload"]) + len(text) <= WORDS_MAX:
            last.frame["payload"] += data.decode()
            last.size += len(data)
        else:
            self._add(_Buffered({"payload": data.decode()}, len(data), may_wait), own)

    async def _admit(self, own: Output | None) -> bool:
        """Waits for room. Returns false if the frame must be dropped."""
        lease = self._lease
        # An appending task that is done but still set has failed. `flush` raises its error.
        while len(self._buffer) >= FRAMES_MAX or (self._appending and self._appending.done()):
            with lease.hold():
                await self.flush()
        if lease.reason and lease.is_shielded:
            return False  # The stream has closed.
        lease.check()
        return not (own and own.is_void)

    def _add(self, buffered: _Buffered, own: Output | None) -> None:
        """Buffers a frame, with its step's label if it has one."""
        if own:
            if buffered.frame.get("mode") != "summary":
                own.mark_payload = buffered.frame["payload"] if buffered.is_json and own.mark_payload != "" else ""
            if own.owes_mark:
                self.mark(own)
            buffered.frame["correlation_id"], own.has_frames = own.label, True
            self.void_labels.discard(own.label)
        self._push(buffered)

    def withdraw(self, own: Output) -> None:
        """Takes back the frames that a try has written so far."""
        has_output = self._lease.mailbox or own.mark_payload is not None
        if own.has_frames and has_output and not own.is_void:
            self.mark(own)

    def mark(self, own: Output) -> None:
        """Takes back all earlier frames of a step, in any attempt."""
        own.has_frames = own.owes_mark = False
        self.void_labels.discard(own.label)
        if not self._lease.reason:
            self._push(self._mark_of(own.label, own.mark_payload or ""))

    def _mark_of(self, label: str, last_json: str = "") -> _Buffered:
        """Builds a mark that is harmless to a reader that does not know marks, as may happen outside a mailbox.

        After text it is empty, because readers concatenate text. After JSON it repeats the last value, because readers
        parse each frame.
        """
        if last_json.startswith(MAILBOX_MARK):
            last_json = " " + last_json
        payload = dumps({"step": label}) if self._lease.mailbox else last_json.encode()
        frame = {"frame_type": "step_retry", "correlation_id": label, "payload": payload.decode()}
        return _Buffered(frame, len(payload), is_json=bool(payload))

    def _push(self, buffered: _Buffered) -> None:
        self._buffer.append(buffered)
        self._changed.set()
        self._appending = self._appending or asyncio.create_task(self._append_all(), context=Context())

    async def flush(self) -> None:
        """Waits until the frames that are buffered now are durable."""
        if appending := self._appending:
            self._flushes += 1
            self._changed.set()
            try:
                await asyncio.wait([appending])
            finally:
                self._flushes -= 1
            if self._appending is appending:
                self._appending = None
            if not appending.cancelled():
                appending.result()

    async def _append_all(self) -> None:
        try:
            while self._buffer:
                await self._gather_words()
                taken = self._take()
                frames = [one.frame for one in taken]
                self._appends += 1
                answer = await self._lease.call("append_frame", {"frames": frames, "sequence": self._appends})
                if self.void_labels:
                    self._has_opened_stream |= answer["frame_count"] == len(frames)
                    self._withdraw_forgotten(taken)
            self._appending = None
        finally:
            self._buffer.clear()

    def _withdraw_forgotten(self, appended: list[_Buffered]) -> None:
        """Queues the marks for `void_labels`.

        Outside a mailbox such a mark is empty, which a reader of JSON could not parse. So it waits for a frame that is
        not JSON.
        """
        if self._has_opened_stream and (self._lease.mailbox or not all(one.is_json for one in appended)):
            self._buffer.extendleft(map(self._mark_of, self.void_labels))
            self.void_labels.clear()
            self._has_opened_stream = False

    async def _gather_words(self) -> None:
        """Waits for more words while the buffer has only words, and nobody waits for a flush."""
        with suppress(TimeoutError):
            while not self._flushes and all(one.may_wait for one in self._buffer):
                self._changed.clear()
                async with asyncio.timeout_at(self._words_at):
                    await self._changed.wait()
        self._words_at = asyncio.get_running_loop().time() + WORDS_PAUSE

    def _take(self) -> list[_Buffered]:
        """Takes as many frames as one append holds. Their labels count too."""
        frames, room = list[_Buffered](), APPEND_BYTES_MAX
        while self._buffer and len(frames) < FRAMES_MAX:
            first = self._buffer[0]
            labels = first.frame.get("frame_type", "") + first.frame.get("correlation_id", "")
            room -= self._lease.codec._inline_size(first.size) + len(labels.encode(errors="replace"))
            if frames and room < 0:
                break
            frames.append(self._buffer.popleft())
        return frames


class Words:
    """Writes the text of one call of a model. Its first word leaves at once, and later ones share frames.

    Make it at the start of the body. It withdraws the text of a lost attempt, even if this call has none.
    """

    def __init__(self, lease: Lease) -> None:
        self._frames, self._own, self._has_begun = lease.frames, output.get(), False
        if self._own and lease.task["attempt_index"] > 0 and not (self._own.has_frames or self._own.is_void):
            self._frames.mark(self._own)

    async def write(self, text: str) -> None:
        for at in range(0, len(text), WORDS_MAX):
            await self._frames.append_words(text[at : at + WORDS_MAX], self._own, may_wait=self._has_begun)
            self._has_begun = True

    def withdraw(self) -> None:
        """Takes back all that this try of the step has written."""
        self._has_begun = False
        if self._own:
            self._frames.withdraw(self._own)
