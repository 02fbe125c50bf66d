"""The phrases of servers up to 0.3.0, which name no cause. No other module searches the text of a refusal."""

from __future__ import annotations

import re
from collections.abc import Mapping

_PHRASES = {
    "unknown_field": r"unknown field `([^`]*)`",
    "unknown_partition": r"(partition_id|execution_id): partition \d",
    "timeout_in_past": r"(timeout_at)_in_past",
}
"""The group of each is the field."""


def fault(code: str, message: str) -> dict[str, str]:
    """Returns the `fault` that a newer server would send, for the causes that this SDK acts on."""
    if code in ("invalid_input", "invalid_policy_json"):
        for cause, phrase in _PHRASES.items():
            # A phrase does not count behind a quote, where a caller's own text may stand.
            if found := re.match(rf'[^"`]*\b{phrase}', message):
                return {"cause": cause, "field": found[1]}
    return {}


def lacks_route(error: str) -> bool:
    """Recognises `route_not_found` from a server of 0.1.0, which sends no code."""
    return error.startswith("no route")


def lack(message: str) -> str | None:
    """Returns the words in which a server refuses a route, a field or a value that may be newer than itself."""
    is_unknown = any(phrase in message for phrase in ("no route", "unknown field", "unknown variant"))
    return message.partition(". Known")[0] if is_unknown else None


def is_newer_message(mailbox: Mapping[str, object]) -> bool:
    """Returns true for a message from a server that lets it yield in a deadlock, and bounds its tells only by bytes."""
    return "sent_at" in mailbox


def codec_message(report: str) -> str:
    """Returns the progress message that stands for the cause `codec_failing`."""
    return report and f"it waits for its worker's codec: {report}"
