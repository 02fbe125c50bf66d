"""Suspends an agent until a person has decided on a tool call."""

from __future__ import annotations

from dataclasses import replace

from ..errors import Permanent
from ..steps.entries import Misuse
from ..steps.suspend import has_begun
from ..wait import Wait
from ._calls import Calls

REJECTION = "A person has not approved this call."
"""The result that the model receives for a tool call that was not approved."""
SUBJECT_BYTES_MAX = 4096
"""The size beyond which the subject of an approval, the text that approvers see, is marked as truncated."""


async def ask_approval(calls: Calls, tool: str, id: str, arguments: str) -> str | None:
    """Waits for an approver's decision on a tool call. Returns the approved arguments, or `None` if rejected.

    The arguments are stored when they are first shown, so they may differ from `arguments` after a resume.
    """
    if not (steps := calls.steps):
        raise nested_approval(tool)
    asked: str = await steps.run(calls.names.take(f"{tool}/{id}/arguments"), lambda _: arguments)

    wait, shows = calls.options.get("approval", Wait.approval()), calls.options.get("show_arguments")
    subject = tool if shows is False else f"{tool} {asked}"
    if (size := len(subject.encode(errors="replace"))) > SUBJECT_BYTES_MAX:
        subject = f"(cut from {size} bytes) {subject}"

    name = calls.names.take(f"{tool}/{id}/approval")
    async with calls.shared.asking:
        is_undecided = shows is None and calls.ctx._lease.codec._layers and "subject" not in wait.options
        if is_undecided and not await has_begun(steps._run, steps._full(name)):
            fault = f"the approval of {tool!r} would store the tool's arguments unencrypted"
            remedy = "set show_arguments=True on the agent to let approvers read them, or False to hide them"
            await steps._run.halt(Misuse(f"{fault}; {remedy}"))
        resumed = await steps.wait(name, replace(wait, options={"subject": subject, **wait.options}))
    return asked if resumed.is_approved else None


def nested_approval(tool: str) -> Permanent:
    """Returns the error for an inner agent's tool that needs approval."""
    remedy = "give that tool to the outer agent, or run the inner one from the handler"
    return Permanent(f"{tool} needs approval inside a step, which cannot wait; {remedy}", category="wait_refused")
