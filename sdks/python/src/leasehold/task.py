"""Tasks, and the options with which they are submitted.

In the SDK's API, a `Task` is the declaration of a kind of work, which clients and workers share.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import TYPE_CHECKING, Any, Generic, Literal, TypedDict, TypeVar, Unpack, overload
from uuid import UUID

from ._options import Backoff as Backoff
from ._options import check_options, own_policy, refuse_start_by
from ._values import Duration, Encoded, Json, Misfit, When, decode, encode, instant, is_negative, ms, present
from .errors import Delay, Permanent, Transient

In = TypeVar("In")
if TYPE_CHECKING:
    import typing_extensions

    # A kind as text names no type. Without the default, mypy demands an annotation for its handle.
    Out = typing_extensions.TypeVar("Out", default=Any)
else:
    Out = TypeVar("Out")


@dataclass(frozen=True)
class Debounce:
    """Runs with the last payload once no submit of this `key` has come for `wait`, or `at_most` after the first."""

    key: str | int | UUID
    wait: Duration
    at_most: Duration | None = None
    after_end: bool = False
    """Starts only once an earlier execution of this key has ended, so that the newest has the last word."""


@dataclass(frozen=True, kw_only=True)
class Failure:
    """The payload of a task that runs `after_failure`. It describes the execution that has failed or expired.

    `kind`, `lane` and `tags` are those of that execution, and `outcome` is its final state.
    """

    execution_id: str
    """Pass it to `client.execution` to inspect or replay the execution."""
    kind: str
    lane: str
    tags: dict[str, str]
    outcome: Literal["failed", "expired"]
    reason: str
    """The text of its last error, or the time limit that has passed."""
    category: str | None
    """The category of its last error, such as the name of the exception's class."""
    replays: int
    """The number of its replays before this end."""
    undos_failed: int
    """The number of its undos that have not succeeded. Their steps may still have an effect."""


_SAMPLE = Encoded(
    b'{"execution_id":"a","kind":"a","lane":"a","tags":{},"outcome":"failed","reason":"a","category":null,'
    b'"replays":0,"undos_failed":0}'
)
"""A sample `Failure`, to check that the task of `after_failure` accepts one as its input."""


class Options(TypedDict, total=False):
    """The options of a task. Those of a submit, a child or a schedule override them."""

    lane: str
    """The queue. The default is `default`, and for a child that of its parent."""
    priority: int
    """0 to 9000; higher runs first."""
    tags: Mapping[str, str]
    """Labels for searches, such as `{"shop.order": "A-1"}`. A key is in lower case and has a dot."""
    retries: int
    """The retries after a failure outside a step. The default is 0, or 3 with `backoff` or `retry_on`."""
    backoff: Backoff | Duration
    """The pause before a retry. A duration is fixed. By default it doubles from 1 s to 60 s."""
    retry_on: Sequence[str | type[BaseException]]
    """The categories that are retried, or classes with their subclasses. The default is all.

    If the handler raises a subclass of a listed class, the category is the name of the listed class.
    """
    timeout: Duration
    """The limit of one run of the handler."""
    deadline: When
    """The limit of the whole execution."""
    start_within: Duration | None
    """Expires it unless it starts within this time after it is due. It never ends one that has started."""
    start_by: datetime | None
    """Expires it unless it starts by this time. A task's declaration and a schedule take only `start_within`."""
    group: str | int | UUID | None
    """The name by which `Client.cancel_all` cancels it. Children inherit it, and leave it with `None`."""
    after_failure: Task[Failure, Any] | str | None
    """The task that starts once this one has failed or expired for good, after its undos."""
    retention: Duration
    """The time for which it is kept after its end, in place of the store's rule."""
    budgets: Sequence[str | UUID]
    """The names or ids of budgets. It does not start while one is spent."""
    quota: str | UUID
    """The name or id of a quota policy, which limits rate and concurrency; see `Client.create_quota`."""
    quota_key: str | int | UUID
    """Applies the quota to this key alone, such as a customer."""
    requires: Sequence[str]
    """The capabilities that a worker must offer."""
    fair_key: str | int | UUID
    """Makes the lane fair: its keys take turns, however much each has queued."""
    ordered_by: str | int | UUID
    """Runs the executions of this key one at a time, in order, over all kinds."""
    mailbox: str
    """Names the mailbox. Equal keys of `ordered_by` are ordered only within one name. The default is `ordered`."""
    on_failure: Literal["pause", "skip"]
    """The fate of its mailbox if it fails without a `Permanent`. An ask is skipped by default, and others pause."""
    spread: bool
    """Places a child in any partition, and not in that of its parent."""
    policy: Mapping[str, Any]
    """Further members of the policy, in the form of the HTTP API."""


class ChildOptions(Options, total=False):
    """The options of `Steps.spawn` and `Steps.call`."""

    delay: When
    """Starts it after this duration, or at this time."""


class SubmitOptions(Options, total=False):
    """The options of `Client.submit`."""

    namespace: str
    """The tenant, in place of the client's."""
    delay: When
    """Starts it after this duration, or at this time."""
    idempotency_key: str | int | UUID
    """A second submit with this key creates nothing, and returns the first execution. All kinds share the keys."""
    keep_key: bool
    """Keeps the idempotency key for as long as its execution is stored, and not just for a day."""
    refuse_different: bool
    """Raises `Refused` if the key stands for an execution of another kind, payload, lane or policy."""
    singleton: str | int | UUID
    """Makes it a unique job: creates nothing while an execution of this kind and key is open."""
    replacing: str | int | UUID
    """Cancels the open execution of this kind and key, and creates this one."""
    debounce: Debounce
    """Merges a burst of submits into one execution, as in `Debounce(key, wait=5)`."""
    within: Any
    """A database connection, whose transaction creates the execution.

    It cannot be combined with `policy` or `refuse_different`, and a `delay` is then computed from this machine's clock.
    An actor's `tell` and `submit` also accept it. `ask` does not, because the actor cannot reply until you commit.
    """
    schema: str
    """The store's schema on PostgreSQL, for `within`."""


class StepDefaults(TypedDict, total=False):
    """The options of `run` and `transact` that a task or a worker can set for all its steps."""

    retries: int
    """The tries after the first. The default is 3."""
    backoff: Backoff | Duration
    """The pause between tries. A duration is fixed. By default it doubles from 1 s to 60 s."""
    retry_on: Sequence[str | type[BaseException]]
    """The categories that are retried, or classes with their subclasses. The default is all."""
    timeout: Duration
    """The limit of one try, which then fails as `step_timeout`. 0 means none."""
    on_error: Callable[[Exception], Delay | Permanent | Transient | None]
    """Receives each error of a step's body, except a timeout, `Delay` and `Permanent`.

    Return `Delay` to run the body later without using a retry, `Permanent` to fail the step, `Transient` to set the
    category or `retry_after`, or nothing to retry as usual. An exception that it raises replaces the step's error.
    """


STEP_RETRIES = 3

OnBug = Literal["fail", "park"]


class TaskOptions(Options, total=False):
    """The options of `Task`. These two override those of the worker."""

    step_defaults: StepDefaults
    """Applies to each step that does not set its own. The task's `retries` do not."""
    on_bug: OnBug
    """With `park`, the default, a bug makes the workflow wait for new code once its retries are spent.

    With `fail`, it fails the workflow and starts its undos. A bug is an unexpected exception after a step, a message
    that does not fit its type, or a `NameError`, `AttributeError`, `ImportError` or `TypeError` in a step or a child.
    With `park`, the handler cannot catch those four, and a step that allows no retry waits for `leasehold promote`.
    """


def check_step_options(options: Mapping[str, Any], known: Any) -> None:
    """Raises for an unknown option or an invalid value. The policy is built only to validate the values."""
    policy_of(check_options(options, known))
    if (on_error := options.get("on_error")) is not None and not callable(on_error):
        raise TypeError(f"on_error must be a function that takes the error, got {on_error!r}")


def handling(step_defaults: StepDefaults | None, on_bug: OnBug | None) -> tuple[Json, OnBug | None]:
    """Checks the options that a task and a worker share."""
    if on_bug not in (None, "fail", "park"):
        raise ValueError(f'on_bug must be "fail" or "park", got {on_bug!r}')
    check_step_options(step_defaults or {}, StepDefaults)
    return present(**step_defaults or {}), on_bug


class Task(Generic[In, Out]):
    """A `kind` of work, with the types of its payload (`input`) and its result (`output`).

    A type is whatever Pydantic reads, and `bytes` pass unchanged. Without a type, values are plain JSON. Its `options`
    travel with each submit, while the worker reads `step_defaults` and `on_bug`; see `TaskOptions`.

    If a worker receives an invalid payload from another program, the attempt fails and uses a retry. If a field of a
    payload, result or message would not survive conversion to JSON, you get an error that names the field.
    For example, a secret would be stored as asterisks.
    """

    @overload
    def __init__(self, kind: str, input: type[In], output: type[Out], **options: Unpack[TaskOptions]) -> None: ...
    @overload
    def __init__(
        self: Task[In, Any], kind: str, input: type[In], output: Any = ..., **options: Unpack[TaskOptions]
    ) -> None: ...
    @overload
    def __init__(
        self: Task[Any, Out], kind: str, input: Any, output: type[Out], **options: Unpack[TaskOptions]
    ) -> None: ...
    @overload
    def __init__(
        self: Task[Any, Any], kind: str, input: Any = ..., output: Any = ..., **options: Unpack[TaskOptions]
    ) -> None: ...
    def __init__(self, kind: str, input: Any = Any, output: Any = Any, **options: Unpack[TaskOptions]) -> None:
        if not isinstance(kind, str):
            raise TypeError(f"expected a Task or its kind as a string, got {kind!r}")
        policy_of(check_options(options, TaskOptions))
        refuse_start_by(options, f"the task {kind!r}")
        self.step_defaults, self.on_bug = handling(options.pop("step_defaults", None), options.pop("on_bug", None))
        self.kind, self.input, self.output = kind, input, output
        self.options: Options = options

    def __repr__(self) -> str:
        return f"Task({self.kind!r})"


class Child:
    """A task with its payload, such as the undo of a step."""

    def __init__(self, task: Task[In, Any] | str, payload: In | None = None, **options: Unpack[Options]) -> None:
        if "delay" in options:
            raise TypeError("an undo does not accept delay; start its handler with steps.sleep instead")
        if options.get("group") is not None:
            raise TypeError(
                "an undo does not accept group=, because it must still run after cancel_all; remove the option"
            )
        self._request = Request.of(task, payload, child_options(options) | {"group": None})


def child_options(options: Mapping[str, Any]) -> Json:
    """Turns a negative time limit, such as the time left until a past due date, into 1 ms. 0 would mean no limit."""
    limits = ("timeout", "deadline", "start_within")
    return {**options, **{name: 0.001 for name in limits if is_negative(options.get(name))}}


def as_task(task: Task[In, Out] | str) -> Task[In, Out]:
    return task if isinstance(task, Task) else Task(task)


@dataclass(frozen=True)
class Request:
    """An execution that is to be created, however it is sent."""

    task: Task[Any, Any]
    payload: Encoded
    options: Json

    @classmethod
    def of(cls, task: Task[Any, Any] | str, payload: Any, options: Mapping[str, Any], known: Any = Options) -> Request:
        return cls.of_each(task, [payload], options, known)[0]

    @classmethod
    def of_each(
        cls, task: Task[Any, Any] | str, payloads: Iterable[Any], options: Mapping[str, Any], known: Any
    ) -> list[Request]:
        """Returns a request for each payload. All share one dictionary of options."""
        task = as_task(task)
        merged = {**task.options, **check_options(options, known)}
        if "tags" in task.options:
            merged["tags"] = {**task.options["tags"], **(merged["tags"] or {})}
        shared = present(**merged)
        try:
            return [cls(task, encode(payload, task.input), shared) for payload in payloads]
        except Misfit as error:
            raise ValueError(f"invalid payload for {task.kind!r}: {error}") from None

    @property
    def needs_now(self) -> bool:
        """True if `body` counts a duration from now."""
        options = self.options
        return "debounce" in options or ("delay" in options and not isinstance(options["delay"], datetime))

    def body(self, now: int = 0) -> Json:
        """Returns the members that creates, children, members of flows and schedules share."""
        return self.head(now) | self.payload_member()

    def payload_member(self) -> Json:
        return self.payload.member("payload", "input_payload")

    def head(self, now: int = 0) -> Json:
        """Returns the members of `body` that follow from the task and the options."""
        options, policy = self.options, policy_of(self.options)
        key, delay, deadline = self._key(policy), options.get("delay"), options.get("deadline")
        if "mailbox" in options and "ordered_by" not in options:
            raise ValueError("the option mailbox only works together with ordered_by; set ordered_by too")
        if "debounce" in options:
            delay = options["debounce"].wait
        return present(
            execution_kind=self.task.kind,
            namespace=options.get("namespace"),
            lane_id=options.get("lane"),
            priority=options.get("priority"),
            tags=dict(options["tags"]) if "tags" in options else None,
            idempotency_key=key,
            refuse_different=options.get("refuse_different") or None,
            delay_until=None if delay is None else instant(delay, "delay", now),
            execution_deadline_at=instant(deadline, "deadline") if isinstance(deadline, datetime) else None,
            policy=policy or None,
        )

    def _key(self, policy: Json) -> str | None:
        """Returns the idempotency key, and adds its mode to the policy."""
        modes = [mode for mode in ("idempotency_key", "singleton", "replacing", "debounce") if mode in self.options]
        if len(modes) > 1:
            raise ValueError(f"{' and '.join(modes)} cannot be combined; pass only one")
        if self.options.get("keep_key"):
            if modes != ["idempotency_key"]:
                raise ValueError("keep_key needs an idempotency_key")
            policy["keep_key"] = True

        if not modes:
            return None
        mode, given = modes[0], self.options[modes[0]]
        key = str(given.key if mode == "debounce" else given)
        if not key:
            raise ValueError(f"{mode}: the key must not be empty")
        if mode == "idempotency_key":
            return key

        if mode != "singleton":
            policy["on_duplicate"] = "replace" if mode == "replacing" else "debounce"
        if mode == "debounce" and given.at_most is not None:
            policy["debounce_max_ms"] = ms(given.at_most, "at_most")
        if mode == "debounce" and given.after_end:
            policy["debounce_waits"] = True
        # These keys should last only while their execution is open, which they do anyway, so the window is minimal.
        # They get the kind as a prefix, because all kinds in a namespace share one set of keys.
        policy["dedup_window_ms"] = policy.get("dedup_window_ms") or 1
        return f"{self.task.kind}:{key}"


def hook_of(given: Task[Any, Any] | str) -> Request:
    """Checks the task of `after_failure`, and returns its request with a sample payload.

    The server adds the real one.
    """
    task = as_task(given)
    options = present(**task.options)
    for name in options.keys() & {"after_failure", "ordered_by"}:
        raise ValueError(f"the task {task.kind!r} is used as after_failure, so it cannot have the option {name}")
    if isinstance(options.get("deadline"), datetime):
        raise ValueError(f"after_failure: the task {task.kind!r} needs a duration as its deadline, not a datetime")
    try:
        decode(_SAMPLE.data, task.input)
    except Misfit as error:
        raise ValueError(f"after_failure: the task {task.kind!r} must take a Failure: {error}") from None
    return Request(task, _SAMPLE, options)


def policy_of(options: Mapping[str, Any]) -> Json:
    """Converts options into the policy of the HTTP API, including `after_failure`."""
    policy = own_policy(options)
    # The hook is the execution that `after_failure` starts when this one fails.
    if (hook := options.get("after_failure")) is not None:
        policy["after_failure"] = hook_of(hook).body()
        del policy["after_failure"]["payload"]
    return policy
