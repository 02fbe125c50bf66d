"""Recognises the errors and responses of servers up to version 0.3.0.

Newer servers name the cause of an error in a machine-readable field. Older ones have only a message, so the SDK must
search it for known phrases. No other module searches the text of a server's error.
"""

from __future__ import annotations

import re
from collections.abc import Mapping

_PHRASES = {
    "unknown_field": r"unknown field `([^`]*)`",
    "unknown_partition": r"(partition_id|execution_id): partition \d",
    "timeout_in_past": r"(timeout_at)_in_past",
}
"""The pattern for each cause. Its capture group is the name of the field at fault."""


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
    """Returns the error's text if the server did not know a route, a field or a value, and so may be too old."""
    is_unknown = any(phrase in message for phrase in ("no route", "unknown field", "unknown variant"))
    return message.partition(". Known")[0] if is_unknown else None


def is_newer_message(mailbox: Mapping[str, object]) -> bool:
    """Returns true if an actor's message comes from a newer server.

    Such a server can abort the message to resolve a deadlock, and limits the messages that it sends only by their
    bytes, not by their number.
    """
    return "sent_at" in mailbox


def codec_message(report: str) -> str:
    """Returns the progress message that stands for the cause `codec_failing`."""
    return report and f"it waits for its worker's codec: {report}"
