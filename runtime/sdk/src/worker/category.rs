//! The categories under which attempts fail, for `retryable_categories` of a
//! retry policy.

/// The handler returned an error without a category of its own.
pub const HANDLER_ERROR: &str = "handler_error";

/// The handler panicked.
pub const HANDLER_PANIC: &str = leasehold_fleet::CATEGORY_PANIC;

/// The engine refuses the handler's result, for instance as too large.
pub const HANDLER_RESULT: &str = leasehold_fleet::CATEGORY_RESULT;

/// The handler asks for shared data that the worker was not given.
pub const EXTRACTOR_MISSING_STATE: &str = "extractor_missing_state";

/// The handler asks for what only a worker in the engine's process has.
pub const EXTRACTOR_NOT_REMOTE: &str = "extractor_not_remote";

/// The payload is not what the handler asks for. It is retried whatever `retryable_categories` lists.
pub const EXTRACTOR_PAYLOAD_DECODE: &str = "extractor_payload_decode";

/// The worker has no handler for this kind of execution.
pub const RUNTIME_NO_HANDLER: &str = "runtime_no_handler";

/// The ractor actor that ran the task has ended, or has dropped the task without replying.
pub const ACTOR_DIED: &str = "actor_died";

/// An actor's method does what a method must not. Its message fails permanently.
pub const ACTOR_MISUSED: &str = "actor_misused";

/// The engine refuses a wait, or could not be asked.
pub const WAIT_REFUSED: &str = "wait_refused";

/// The lease was lost before the wait began.
pub const WAIT_LEASE_LOST: &str = "wait_lease_lost";

/// The engine refuses the suspension that the handler returned.
pub const HANDLER_SUSPEND: &str = leasehold_fleet::CATEGORY_SUSPEND;

/// The handler uses steps in a way that cannot work. The execution parks and tries again.
pub const STEP_MISUSED: &str = "step_misused";

/// A step's value, undo, child or time cannot be stored, or the journal is full.
pub const STEP_REFUSED: &str = "step_refused";

/// A try of a step has exceeded its timeout.
pub const STEP_TIMEOUT: &str = "step_timeout";

/// A message cannot be decoded as the type that its step expects.
pub const MESSAGE_DECODE: &str = "message_decode";

/// A hard limit of a budget was breached.
pub const BUDGET_EXCEEDED: &str = "budget_exceeded";

/// The SDK's own permanent failures. In a mailbox, a permanent error that the handler has chosen *rejects* its message,
/// and the next one runs. The handler has not chosen these, so they reject no message.
pub(super) const UNCHOSEN: [&str; 8] = [
    ACTOR_MISUSED,
    BUDGET_EXCEEDED,
    EXTRACTOR_NOT_REMOTE,
    EXTRACTOR_PAYLOAD_DECODE,
    HANDLER_RESULT,
    STEP_MISUSED,
    STEP_REFUSED,
    WAIT_REFUSED,
];
