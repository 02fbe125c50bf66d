"""Durable tasks, steps, actors and schedules on a Leasehold server.

Declare a `Task`, run its handler in a `Worker`, and submit it with a `Client` or an `AsyncClient`.
A duration is a number of seconds or a `timedelta`, and a time is a `datetime` with a zone.
"""

from ._transport import VERSION as __version__
from .actors.actor import Actor, ReminderOptions
from .actors.definition import Address, MessageOptions, MethodOptions, method
from .actors.handle import ActorHandle, AsyncActorHandle, SendOptions, Snapshot
from .client import AsyncClient, Client
from .context import Context, Reserved, SyncContext, SyncReserved
from .errors import (
    BudgetExceeded,
    Delay,
    ExecutionFailed,
    Interrupted,
    LeaseholdError,
    OutcomeUnknown,
    Permanent,
    Refused,
    ResultErased,
    StepFailed,
    StillRunning,
    Transient,
    Unreachable,
)
from .events import Event, EventOptions
from .execution import AsyncExecution, AsyncFlowRun, Execution, FlowRun, StreamItem
from .flow import Flow, Member, Upstreams
from .limits import limit_id
from .schedule import Schedule
from .steps.api import Spawned, Steps
from .steps.blocking import SyncSpawned, SyncSteps
from .steps.choice import Branch, Won
from .steps.tries import Step, StepOptions
from .task import (
    Backoff,
    Child,
    ChildOptions,
    Debounce,
    Failure,
    Options,
    StepDefaults,
    SubmitOptions,
    Task,
    TaskOptions,
)
from .transcript import Transcript
from .wait import Resumed, Signal, Wait, WaitOptions, Waitpoint
from .worker import Worker

__all__ = [
    "Actor",
    "ActorHandle",
    "Address",
    "AsyncActorHandle",
    "AsyncClient",
    "AsyncExecution",
    "AsyncFlowRun",
    "Backoff",
    "Branch",
    "BudgetExceeded",
    "Child",
    "ChildOptions",
    "Client",
    "Context",
    "Debounce",
    "Delay",
    "Event",
    "EventOptions",
    "Execution",
    "ExecutionFailed",
    "Failure",
    "Flow",
    "FlowRun",
    "Interrupted",
    "LeaseholdError",
    "Member",
    "MessageOptions",
    "MethodOptions",
    "Options",
    "OutcomeUnknown",
    "Permanent",
    "Refused",
    "ReminderOptions",
    "Reserved",
    "ResultErased",
    "Resumed",
    "Schedule",
    "SendOptions",
    "Signal",
    "Snapshot",
    "Spawned",
    "Step",
    "StepDefaults",
    "StepFailed",
    "StepOptions",
    "Steps",
    "StillRunning",
    "StreamItem",
    "SubmitOptions",
    "SyncContext",
    "SyncReserved",
    "SyncSpawned",
    "SyncSteps",
    "Task",
    "TaskOptions",
    "Transcript",
    "Transient",
    "Unreachable",
    "Upstreams",
    "Wait",
    "WaitOptions",
    "Waitpoint",
    "Won",
    "Worker",
    "__version__",
    "limit_id",
    "method",
]
