"""Waits for people and services, and their outcomes."""

from __future__ import annotations

import base64
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from typing import Any, Literal, NoReturn, TypedDict, Unpack

from ._options import listed
from ._values import Json, When, decode, encode, fitted, instant, present


@dataclass(frozen=True)
class Waitpoint:
    """An address for signals. Whoever has its `execution_id`, `id` and `token` may send one with `Client.signal`."""

    execution_id: str
    id: str
    key: str
    """The name of the step, or of one approver in a quorum."""
    token: str = field(repr=False)


class WaitOptions(TypedDict, total=False):
    """The options of each class method of `Wait`."""

    timeout: When
    """Ends the wait after this duration or at this time. By default it has no end."""
    on_timeout: Literal["fail", "cancel", "expire", "escalate", "resume"]
    """The fate of the execution at the timeout. The default, `resume`, lets the handler go on."""
    named: str
    """The name of the signals that count."""
    subject: object
    """What people decide on. The dashboard shows this text, or another value as JSON, cut to 4,096 bytes."""
    tell: Callable[[list[Waitpoint]], object]
    """Sends the waitpoints to those who answer. It is called once for each wait that begins."""


@dataclass(frozen=True)
class Wait:
    """The condition of `Steps.wait`. Make one by a class method, as in `Wait.approval(timeout=3600)`.

    A waitpoint has the name of the step, unless the wait names its own as `keys`. `count` is the number of waitpoints
    or senders that must answer. Operators see its `reason`, and `WaitOptions` describes its `options`.
    Only `quorum` sets `until_rejected`.
    """

    reason: str
    options: WaitOptions
    count: int | None = None
    keys: tuple[str, ...] | None = None
    until_rejected: bool = False

    def __post_init__(self) -> None:
        for name in self.options.keys() - WaitOptions.__optional_keys__:
            raise TypeError(f"a wait has no option {name!r}")

    @classmethod
    def approval(cls, **options: Unpack[WaitOptions]) -> Wait:
        """Waits for the first vote, whatever it says."""
        return cls("waiting_for_approval", options)

    @classmethod
    def quorum(
        cls, count: int, approvers: Iterable[str], *, until_rejected: bool = False, **options: Unpack[WaitOptions]
    ) -> Wait:
        """Waits for the approvals of `count` of these approvers. Each has a waitpoint.

        With `until_rejected`, it also ends once so many have rejected that the count cannot be reached.
        """
        return cls(
            "waiting_for_approval", {"named": "approved", **options}, count, tuple(listed(approvers)), until_rejected
        )

    @classmethod
    def signal(cls, **options: Unpack[WaitOptions]) -> Wait:
        """Waits for one signal."""
        return cls("waiting_for_signal", options)

    @classmethod
    def callback(cls, **options: Unpack[WaitOptions]) -> Wait:
        """Waits for the answer of another service."""
        return cls("waiting_for_callback", options)

    @classmethod
    def sources(cls, count: int, **options: Unpack[WaitOptions]) -> Wait:
        """Waits for signals of `count` different senders at one waitpoint."""
        return cls("waiting_for_signal", options, count)

    @classmethod
    def some_of(cls, count: int, keys: Iterable[str], **options: Unpack[WaitOptions]) -> Wait:
        """Waits for signals at `count` of these waitpoints."""
        return cls("waiting_for_signal", options, count, tuple(listed(keys)))

    @classmethod
    def operator(cls, **options: Unpack[WaitOptions]) -> Wait:
        """Waits until an operator resumes the execution."""
        return cls("waiting_for_operator_review", options)

    def _suspension(self, step: str, now: int) -> Json:
        """Returns the arguments of the `suspend` call. `now` is the server's time, from which a timeout counts."""
        keys = [step] if self.keys is None else self.keys
        matcher = {"by_name": self.options["named"]} if "named" in self.options else None
        condition: Json | str = {"single": {"waitpoint_key": step, "matcher": matcher or "wildcard"}}
        if self.reason == "waiting_for_operator_review":
            condition = "operator_only"
        elif self.count is not None:
            counted = "distinct_sources" if self.keys is None else "distinct_waitpoints"
            count = present(kind="count", n=self.count, count_kind=counted, matcher=matcher, waitpoints=keys)
            condition = {"composite": count}
        timeout, behavior = self.options.get("timeout"), self.options.get("on_timeout", "resume")
        if (subject := self.options.get("subject")) is not None:
            subject = fitted(subject if isinstance(subject, str) else encode(subject).data.decode(), 4096)
        return present(
            subject=subject or None,
            until_rejected=self.until_rejected or None,
            waitpoints=[{"fresh": {"waitpoint_key": key}} for key in keys],
            resume_condition=condition,
            reason_code=self.reason,
            timeout_at=None if timeout is None else instant(timeout, "timeout", now),
            timeout_behavior=None if timeout is None else behavior.replace("resume", "auto_resume_with_timeout_signal"),
        )


@dataclass(frozen=True)
class Signal:
    """A signal that counted. `key` names its waitpoint, and `source_identity` its sender.

    The sender has chosen `name`, `category`, `source_type` and `correlation_id`. A vote is `approved` or `rejected`.
    """

    key: str
    name: str
    category: str
    source_type: str
    source_identity: str
    accepted_at: int
    """The server's time at its arrival, in milliseconds since 1970."""
    correlation_id: str | None = None
    payload: str | list[int] | None = None
    """The payload as it is stored: text, or else the numbers of its bytes."""

    def value(self, returns: Any = Any) -> Any:
        """Reads the payload as JSON of a type, or as `bytes`."""
        return decode(self.payload.encode() if isinstance(self.payload, str) else bytes(self.payload or ()), returns)


@dataclass(frozen=True)
class Resumed:
    """The outcome of a wait, with the `signals` that counted in the order of their arrival."""

    how: Literal["satisfied", "timed_out", "overridden", "rejected"]
    """`overridden` means that an operator has resumed the execution. `rejected` ends a quorum `until_rejected`."""
    signals: list[Signal]

    def __bool__(self) -> NoReturn:
        """Raises `TypeError`, because `if vote:` would also pass after a rejection or a timeout."""
        raise TypeError("the outcome of a wait has no truth value; check is_approved, is_timed_out or how")

    @property
    def is_approved(self) -> bool:
        """True if the condition is met and every vote that counted is an approval."""
        return self.how == "satisfied" and all(signal.name == "approved" for signal in self.signals)

    @property
    def is_rejected(self) -> bool:
        """True if rejections have ended a quorum, or if a vote that counted is a rejection."""
        has_rejection = any(signal.name == "rejected" for signal in self.signals)
        return self.how == "rejected" or (self.how == "satisfied" and has_rejection)

    @property
    def is_timed_out(self) -> bool:
        """True if the timeout came before the condition was met."""
        return self.how == "timed_out"


def outcome_of(suspension: Json | None, pointer: str) -> Json | None:
    """Returns the stored form of `Resumed`, if the suspension belongs to the step with the key `pointer` and has ended.

    Returns `None` if the wait is still open or must start again.
    """
    if not suspension or suspension.get("continuation_metadata_pointer") != pointer:
        return None
    match suspension.get("closed"):
        case {"reason": "resumed"} if suspension.get("satisfied_at") is not None:
            how = "satisfied"
        case {"reason": "resumed", **closed} if not closed.get("resume_trigger") and _has_rejection(suspension):
            how = "rejected"
        # A worker resumes with `auto_resume` if the wait's `tell` has failed. The wait then starts again.
        case {"reason": "resumed", **closed} if closed.get("resume_trigger") != "auto_resume":
            how = "overridden"
        case {"reason": "timed_out_auto_resume"}:
            how = "timed_out"
        case _:
            return None
    signals = [signal for signal in suspension["signals"] if signal["signal_name"] != "__timeout__"]
    return {"how": how, "signals": [_stored(signal) for signal in signals]}


def _has_rejection(suspension: Json) -> bool:
    return any(signal["signal_name"] == "rejected" for signal in suspension["signals"])


def _stored(signal: Json) -> Json:
    """Converts a signal from the server's form to the fields of `Signal`."""
    payload: str | list[int] | None = None
    if signal.get("payload") is not None:
        data = base64.b64decode(signal["payload"])
        try:
            payload = data.decode()
        except UnicodeDecodeError:
            payload = list(data)
    return present(
        key=signal.get("waitpoint_key") or "",
        name=signal["signal_name"],
        category=signal["signal_category"],
        source_type=signal["source_type"],
        source_identity=signal["source_identity"],
        correlation_id=signal.get("correlation_id"),
        accepted_at=signal["accepted_at"],
        payload=payload,
    )
