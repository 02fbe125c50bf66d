//! Holds the rules of mailboxes and actors.
//!
//! ```text
//! create, replay ── join ──▶ waiting ── first, and no pause ──▶ front ── settled ──▶ leaves
//!                                                                 └── failed for good ──▶ poison pauses
//! ```
//!
//! [`follow`] judges the states that any command leaves, so every end of a message frees the next.

mod create;
mod finish;
mod operate;
mod queue;
mod reminders;
mod replay;
mod state;
mod turns;

pub use create::{SendMessages, Sender};
pub use operate::{StartMailbox, StopMailbox};
pub use reminders::FireReminder;
pub use state::{ActorRecords, EditActor, ReadMailbox, RemoveActor};
pub use turns::LookAtMailbox;

pub(super) use create::{check_room, enrol};
pub(super) use finish::fail_unrun;
pub(super) use replay::{after_adoption, after_replay, check_replay};
pub(super) use turns::{follow, is_poison, join, open};
