//! Holds the rules of mailboxes and actors.
//!
//! ```text
//! create, replay ── join ──▶ waiting ── first, and no pause ──▶ front ── settled ──▶ leaves
//!                                                                 └── failed permanently ──▶ the mailbox pauses
//! ```
//!
//! [`crate::mailbox`] explains the front and poison messages. To edit a mailbox, a rule gets a copy from `open`,
//! changes it, and stages it with `Mailbox::close`.
//!
//! [`follow`] inspects the changes of every command, so the next message starts however the previous one finished.
//!
//! - `enrol` marks a new execution as a message, and `join` later puts it in the queue.
//! - `yields` records what is needed to break a deadlock, and `give_way` then reorders the queue.
//! - The timer `LookAtMailbox` marks a mailbox as stuck if its front has not changed.
//! - The timer `EndUnrun` finishes a message without running it.
//! - `live` keeps the state of a live actor, in a mailbox that takes no messages.

mod create;
mod ending;
mod enrol;
mod finish;
mod give_way;
mod live;
mod operate;
mod queue;
mod reminders;
mod replay;
mod replay_order;
mod send;
mod sequencing;
mod state;
mod step_results;
mod unrun;
pub(super) mod yields;

pub use create::Sender;
pub use live::{LiveWrite, LoadLiveState, WriteLiveState};
pub use operate::{StartMailbox, StopMailbox};
pub use reminders::{FireReminder, RemoveReminder};
pub use send::SendMessages;
pub use sequencing::LookAtMailbox;
pub use state::{ActorRecords, EditActor, ReadMailbox, RemoveActor};
pub use unrun::EndUnrun;

pub(super) use ending::fail_unrun;
pub(super) use enrol::{check_room, enrol};
pub(super) use give_way::give_way;
pub(super) use replay::{after_adoption, after_replay, check_replay};
pub(super) use replay_order::keep_ahead_of_poison;
pub(super) use sequencing::{follow, is_poison, join, open};
