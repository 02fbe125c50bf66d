"""Implements `steps.close`, which closes a topic and takes the messages that are left.

A message that arrived just before a workflow completed would otherwise be accepted and never read. After the `close`
entry, the server rejects further messages on the topic. A message's `seq` is its position in the journal.
"""

from __future__ import annotations

from typing import Any

from .._values import Misfit, decode
from .entries import Entry, Misuse, Need, other_kind
from .journal import NAME_BYTES_MAX
from .state import RunState


async def close(run: RunState, name: str, topic: str, returns: Any) -> list[bytes | None]:
    """Closes a topic, and takes each of its untaken messages as the step `name/seq`.

    The step of an unreadable message takes nothing. It is still stored, so that later runs skip the message too. That
    needs `on_bug="fail"`. By default, the execution waits for code that can decode the message.
    """
    journal = run.journal

    def closed() -> Need | None:
        if not (record := journal.records.get(name)):
            return Need("write", name)
        if record.topic != topic:
            raise other_kind(name, record)
        return None

    # The `close` is stored first, so that no message can arrive after the rest has been taken.
    if name not in journal.records:
        # The 21 bytes leave room for a slash and a `seq` of up to 20 digits.
        if not 1 <= len(topic.encode()) <= NAME_BYTES_MAX or len(name.encode()) > NAME_BYTES_MAX - 21:
            run.misuse(
                name,
                f"the topic must be 1 to {NAME_BYTES_MAX} bytes long, "
                f"and the step name at most {NAME_BYTES_MAX - 21} bytes",
            )
        await run.until(name, lambda: run.write(Entry({"kind": "close", "name": name, "topic": topic})))
    await run.until(name, closed)
    await run.outcomes.turn(name, lambda: journal.place(name))

    # The results are stored in order, so only the last must be awaited.
    rest = [seq for seq in journal.untaken(topic) if seq not in run.choices and f"{name}/{seq}" not in journal.records]
    for seq in rest:
        entry = Entry({"kind": "result", "name": f"{name}/{seq}"})
        try:
            decode(journal.messages[seq][1], returns)
            entry.members["of"] = seq
            run.choices.add(seq)
        except Misfit as error:
            if run.parks_on_bug:
                await run.halt(Misuse(f'step "{name}": message {seq} cannot be decoded by this code: {error}'))
            run.lease.log.warning(
                "step %r of %s skipped message %d, which cannot be decoded: %s", name, run.lease.id, seq, error
            )
        run.write(entry)
    if rest:
        await run.outcomes.keep_turn(f"{name}/{rest[-1]}")

    # Build the answer from the journal, so that a later run returns the same messages.
    seqs = (seq for seq, message in journal.messages.items() if message[0] == topic)
    seen = {seq: one for seq in seqs if (one := journal.records.get(f"{name}/{seq}"))}
    run.names.update(f"{name}/{seq}" for seq in seen)
    return [journal.messages[seq][1] for seq, one in seen.items() if one.of == seq]
