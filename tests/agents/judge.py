"""Compares a play with its row, and a durable play with the plain one."""

import json
from collections.abc import Iterator
from difflib import unified_diff
from typing import Any

from replies import Json
from table import Case

COMPARED = ("answer", "error", "effects", "asked", "paid", "requests", "read", "usage")
DURABLE_ONLY = ("text", "tokens", "category", "reason", "subjects", "replays", "steps")


class Judge:
    """Judges the plays of one case. The plain one must come first."""

    def __init__(self, case: Case) -> None:
        self._case = case
        self._plain: Json = {}

    def faults(self, mode: str, observed: Json, report: Json) -> list[str]:
        """Takes what the runner has observed and what the provider reports. Returns each broken promise."""
        seen = {"answer": None, "error": None, "usage": None, **report, **observed}
        seen["effects"] = sorted(text for text, _ in observed["effects"])
        if mode == "plain":
            self._plain = seen
            faults = [*self._of_row(), *self._of_plain(seen)]
        else:
            faults = [*self._of_durable(seen, report["tokens"]), *_shared_keys(observed["effects"])]
        if faults and seen.get("reason"):
            faults.append(f"it has failed with: {seen['reason'].splitlines()[0]}")
        return [f"{mode}: {fault}" for fault in (*faults, *report["unscripted"])]

    def _of_row(self) -> Iterator[str]:
        case = self._case
        apart = {*case.plain, *case.durable, *case.differs}
        if unknown := {*apart, *case.both} - {*COMPARED, *DURABLE_ONLY}:
            yield f"the row names {sorted(unknown)}, which nobody observes"
        if (case.differs or apart & set(COMPARED)) and not case.why:
            yield "the row allows a difference, and does not say why"

    def _of_plain(self, seen: Json) -> Iterator[str]:
        both = {name: value for name, value in self._case.both.items() if name not in DURABLE_ONLY}
        yield from _misses({"error": False, **both, **self._case.plain}, seen)

    def _of_durable(self, seen: Json, reported_tokens: int) -> Iterator[str]:
        case = self._case
        apart = {*case.plain, *case.durable, *case.differs}
        twin = {name: self._plain[name] for name in COMPARED if name not in apart}
        if "paid" in apart:
            twin.pop("usage", None)  # The two plays got different responses.
        if "error" in twin:
            twin["error"] = twin["error"][0] if twin["error"] else False
        if bool(seen["error"]) != bool(self._plain["error"]):
            # The play that has failed has no answer, and has sent only the first of the other's requests.
            twin.pop("answer", None)
            twin.pop("usage", None)
            shorter, longer = (seen, self._plain) if seen["error"] else (self._plain, seen)
            if set(shorter["read"]) <= set(longer["read"]):
                twin.pop("read", None)
        yield from _misses(twin, seen, "the plain twin has")

        text = seen["answer"] if isinstance(seen["answer"], str) else ""
        defaults: Json = {"text": text, "tokens": reported_tokens, "replays": 0}
        if "error" not in twin:
            defaults["error"] = False
        defaults = {name: value for name, value in defaults.items() if name not in case.differs}
        yield from _misses(defaults | case.both | case.durable, seen)
        for secret in case.hidden:
            if secret in "".join(seen["frames"]):
                yield f"the stored stream has {secret!r}"


def _misses(expected: Json, seen: Json, source: str = "the row expects") -> Iterator[str]:
    for name, wanted in expected.items():
        if _holds(name, wanted, seen.get(name)):
            continue
        if name == "read":
            lines = [json.dumps(list(map(json.loads, read)), indent=1).splitlines() for read in (wanted, seen[name])]
            difference = list(unified_diff(lines[0], lines[1], "plain", "durable", lineterm=""))
            yield "\n".join(["the model has read other requests", *difference[:40]])
        else:
            yield f"{name} is {seen.get(name)!r}, but {source} {wanted!r}"


def _holds(name: str, wanted: Any, found: Any) -> bool:
    if name == "error" and isinstance(wanted, bool):
        return bool(found) == wanted
    if name in ("error", "reason"):
        return wanted in (found or ())
    if name in ("effects", "steps"):
        return sorted(wanted) == sorted(found)
    return bool(wanted == found)


def _shared_keys(effects: list[tuple[str, str | None]]) -> Iterator[str]:
    first: dict[str, str] = {}
    for text, key in effects:
        if key and first.setdefault(key, text) != text:
            yield f"the effects {first[key]!r} and {text!r} have one idempotency key"
