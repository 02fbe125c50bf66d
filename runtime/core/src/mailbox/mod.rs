//! Defines mailboxes and durable actors. Their rules are in `command/mailbox`.
//!
//! Each message in a mailbox is an execution, and only the first, the *front*, can be claimed. The sender of an *ask*
//! waits for the result, and the sender of a *tell* does not. A *reminder* is a message that an actor schedules for
//! itself.
//!
//! 1. The task of the front carries the actor's state. If the last methods were *pure*, which means that they used no
//!    steps and touched nothing outside the actor, it also carries *followers*: later messages that run under the same
//!    lease.
//! 2. The worker runs the methods and calls `finish_messages`. One commit stores their outcomes, the new state, the
//!    reminders and a post for each tell, and unblocks the next message.
//!
//! A message that fails permanently can pause its mailbox, and is then its *poison* message. Actors that ask each other
//! can deadlock. One ask then fails, or a tell *yields*: it runs its undos, lets the blocked ask go first, and runs
//! again.

mod address;
mod calls;
mod events;
mod live;
mod message;
mod order;
mod records;
mod task;

pub use address::{MailboxAddress, MailboxPolicy, OnFailure};
pub use calls::{
    ActorSnapshot, FinishMessages, FinishOutcome, FinishedMessage, MessageRejection, MessagesFinished, PoisonChoice,
    ReminderChange, ReplayKeepingSteps,
};
pub use events::thin_events;
pub use live::EMPTY_CLAIM_MS;
pub use message::{Message, is_rejection};
pub use order::MessageOrder;
pub use records::{ActorReminder, ActorState, Mailbox, MailboxPage, MailboxPause, StuckMailbox};
pub use task::{ActorTask, Follower};

pub(crate) use address::digest;
pub(crate) use live::LiveClaim;
pub(crate) use message::{KeepsSteps, MessageTime, RepeatOf, YIELDED, Yields, patient_retries};
pub(crate) use records::StateChangedAt;
pub(crate) use task::{keep_time, may_follow, read_task};

/// The tag of each message. Its value is `NAME/KEY`.
pub const ADDRESS_TAG: &str = "mailbox.address";

/// The name of the mailboxes of `ordered_by`. No actor may have it.
pub const ORDERED: &str = "ordered";

/// The start of the category of a *rejection*, a failure that lets the next message run. The handler's own category
/// follows it.
pub const REJECTED: &str = "rejected:";

/// The category of a message that was failed to break a cycle of waits.
pub const DEADLOCK: &str = "deadlock";

/// The category with which a replayed child fails if its finished steps depend on an earlier state of the actor.
pub const STATE_CHANGED: &str = "state_changed";

/// The most bytes of an actor's state.
pub const STATE_BYTES_MAX: usize = 1_000_000;

/// The most bytes of an actor's message, and of its result.
pub const MESSAGE_BYTES_MAX: usize = 192 * 1024;

/// The most reminder changes in one `finish_messages`, and the most tells to the actor itself that skip its queue.
pub const FINISH_ITEMS_MAX: usize = 96;

/// The fewest bytes that a tell counts for toward [`FINISH_BYTES_MAX`].
pub const TELL_BYTES_MIN: usize = 256;

/// The default retries of a step's ask and of a periodic message. They block the actor, so they are few.
pub const FRONT_RETRIES: u32 = 3;

/// The category with which a message fails if its finished steps depend on a state that changed while it yielded.
pub const STEPS_OUTDATED: &str = "steps_outdated";

/// The most bytes of one call of `finish_messages`.
pub const FINISH_BYTES_MAX: usize = 4 << 20;

/// The most followers of a task.
pub const FOLLOWERS_MAX: usize = 63;

/// The most reminders of an actor.
pub const REMINDERS_MAX: usize = 64;

/// The number of unfinished messages at which a mailbox starts to reject messages from clients.
pub const OPEN_MESSAGES_MAX: u64 = 100_000;

/// The time for which a front may keep other messages waiting before its mailbox counts as stuck.
pub const STUCK_MS: u64 = 300_000;
