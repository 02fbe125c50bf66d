"""Checks options, and turns them into the policy, the mailbox and the lane of the HTTP API.

The SDK offers flat keyword options, such as `retries=3`, while the server takes a nested JSON policy. Checking here
reports a mistake at the call, under the name that the user wrote.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from difflib import get_close_matches
from typing import Any
from uuid import UUID

from ._values import Duration, Json, instant, ms, present
from .limits import limit_id

ORDERED = "ordered"
"""The name of the mailbox for tasks with `ordered_by` that name no mailbox of their own."""


@dataclass(frozen=True)
class Backoff:
    """Pauses between tries that grow from `initial` to `maximum`. With `jitter`, each is a random part of that."""

    initial: Duration = 1
    maximum: Duration = 60
    multiplier: float = 2
    """The factor from one pause to the next, 1 or more."""
    jitter: bool = False

    def __post_init__(self) -> None:
        if not 1 <= self.multiplier < 1e9:
            raise ValueError(f"multiplier must be at least 1 and less than 1e9, got {self.multiplier!r}")
        self._json()

    def _json(self) -> Json:
        pauses = {"initial_delay_ms": ms(self.initial, "initial"), "max_delay_ms": ms(self.maximum, "maximum")}
        return {"type": "exponential", **pauses, "multiplier": self.multiplier, "jitter": bool(self.jitter)}


def check_options(options: Mapping[str, Any], known: Any) -> Mapping[str, Any]:
    """Raises `TypeError` for an option that is not a key of the `TypedDict` class `known`."""
    for name in options.keys() - known.__optional_keys__:
        hint = "".join(f"; did you mean {near!r}?" for near in get_close_matches(name, known.__optional_keys__, 1))
        raise TypeError(f"unknown option {name!r}{hint}")
    return options


def check_mailbox(name: str, key: str, *, is_actor: bool = False) -> None:
    if not (re.fullmatch(r"(?!\.\.?$)[^\s/,]+", name) and name.isprintable() and len(name.encode()) <= 128):
        raise ValueError(
            f"{name!r} is not a valid actor or mailbox name; use 1 to 128 bytes without slashes, commas or spaces"
        )
    if is_actor and name == ORDERED:
        raise ValueError(f"the name {name!r} is reserved; choose a different actor name")
    if not 1 <= (size := len(key.encode())) <= 256 or "\0" in key:
        raise ValueError(
            f"the key for {name!r} must be a string of 1 to 256 bytes without NUL characters, got {size} bytes"
        )


def group_name(given: object) -> str:
    name = str(given) if isinstance(given, str | int | UUID) else ""
    if not 1 <= len(name.encode()) <= 256 or "\0" in name:
        raise ValueError(f"group must be a string of 1 to 256 bytes without NUL characters, got {given!r:.60}")
    return name


def _start_policy(options: Mapping[str, Any]) -> Json:
    """Converts `start_within` and `start_by`, which limit how long an execution may wait for its start."""
    policy = Json()
    if (within := options.get("start_within")) is not None:
        policy["start_within_ms"] = ms(within, "start_within")
        if not policy["start_within_ms"]:
            raise ValueError("start_within must be more than 0; pass None for no limit")
    if (by := options.get("start_by")) is not None:
        if not isinstance(by, datetime):
            raise ValueError(f"start_by must be a datetime, got {by!r}; for a duration, use start_within")
        policy["start_by"] = instant(by, "start_by")
    return policy


def refuse_start_by(options: Mapping[str, Any], subject: str) -> None:
    """Refuses a fixed time in options that apply to many executions."""
    if options.get("start_by") is not None:
        raise ValueError(
            f"start_by is a fixed time, so every later run of {subject} would expire; use start_within instead"
        )


def mailbox_of(body: Json) -> tuple[str, str, str] | None:
    """Returns the namespace, the name and the key of a create's mailbox."""
    mailbox = body.get("policy", {}).get("mailbox")
    return (body.get("namespace", "default"), mailbox.get("name", ORDERED), mailbox.get("key")) if mailbox else None


def listed(given: Any) -> list[Any]:
    """Reads a single item as a list of one, so that a text is not split into its letters."""
    return [given] if isinstance(given, str) or not hasattr(given, "__iter__") else list(given)


def categories(retry_on: Sequence[str | type[BaseException]]) -> list[str]:
    """Returns the error categories that `retry_on` lists. An exception class stands for its name."""
    return [category if isinstance(category, str) else category.__name__ for category in listed(retry_on)]


def retried_as(error: BaseException, category: str, retry_on: Sequence[str | type[BaseException]]) -> str | None:
    """Returns the category under which `retry_on` retries an error, if it does."""
    if not retry_on or category in categories(retry_on):
        return category
    return next((one.__name__ for one in listed(retry_on) if isinstance(one, type) and isinstance(error, one)), None)


def own_policy(options: Mapping[str, Any]) -> Json:
    """Converts options into the policy of the HTTP API, except `after_failure`, which `task.policy_of` adds."""
    policy, retry, limits = dict(options.get("policy") or {}), Json(), Json()

    for name, given in options.items():
        match name:
            case _ if given is None:
                pass
            case "retries":
                if type(given) is not int or not 0 <= given < 2**32:
                    raise ValueError(f"retries must be a non-negative integer, got {given!r}")
                retry["max_retries"] = given
            case "backoff":
                retry[name] = (
                    given._json() if isinstance(given, Backoff) else {"type": "fixed", "delay_ms": ms(given, name)}
                )
            case "retry_on":
                retry["retryable_categories"] = categories(given)
            case "timeout":
                limits["attempt_timeout_ms"] = ms(given, name)
            case "deadline" if not isinstance(given, datetime):
                limits["execution_deadline_ms"] = ms(given, name)
            case "retention":
                policy["retention_ms"] = ms(given, name)
            case "budgets":
                policy["budget_ids"] = [limit_id(id, "budget") for id in listed(given)]
            case "quota":
                policy["quota_policy_id"] = limit_id(given, "quota")
            case "quota_key" | "fair_key":
                policy[name] = str(given)
            case "group":
                policy[name] = group_name(given)
            case "ordered_by":
                check_mailbox(options.get("mailbox") or ORDERED, key := str(given))
                policy["mailbox"] = present(name=options.get("mailbox"), key=key, on_failure=options.get("on_failure"))
            case "on_failure" if given not in ("pause", "skip"):
                raise ValueError(f'on_failure must be "pause" or "skip", got {given!r}')
            case "spread" if given:
                policy[name] = True
            case "requires":
                policy["routing_requirements"] = {"required_capabilities": listed(given)}

    for name, members in ("retry_policy", retry), ("timeout_policy", limits):
        if members:
            policy[name] = {**policy.get(name, {}), **members}
    return policy | _start_policy(options)


def lane_of(options: Mapping[str, Any]) -> str:
    """Returns the lane in which a worker finds a task."""
    return options.get("lane") or "default"
