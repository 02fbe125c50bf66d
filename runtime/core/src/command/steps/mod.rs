//! Implements the commands on journals, which record the durable steps of an execution.
//!
//! | Event | Effect |
//! |---|---|
//! | A worker writes steps | The journal gets `result`, `error`, `sleep`, `spawn` or `forget` entries |
//! | A client sends a message | The journal gets a `message` entry |
//! | The workflow parks | It is delayed until a given time, or until its journal has a given length |
//! | A child settles | Its parent's journal gets an `ended` entry |
//! | The workflow ends without success | Its children are cancelled. Once they and its handler stop, its undos run |
//!
//! Each of these is one commit, unless the child is [`posted`]: it may be in another partition, so it communicates with
//! its parent by posts. Undos run one after another.
//!
//! [`follow`] checks the changed executions after every command, so no command can miss a wake-up. Work of unbounded
//! size is done by a timer, a bounded amount at a time.

mod adopt;
mod advance;
mod check;
mod follow;
mod linger;
pub(super) mod posted;
pub(super) mod probe;
mod replay;
mod send_message;
mod spawn;
pub(super) mod stranded;
pub(super) mod succession;
mod write;
mod writer;

pub(super) use adopt::report_erasure;
pub(super) use advance::cancel_child;
pub(super) use check::size as check_size;
pub(super) use follow::{follow, settle_all};
pub(super) use linger::{end as end_linger, linger_after_timeout, prolong_linger, release_linger};
pub(super) use replay::{ask_replay, before_replay};
pub use write::AppendSteps;
pub(super) use writer::forget_from;

/// The maximum length of the reason in a logged event. All events of one write share one record of the event log.
const NOTICE_REASON_BYTES: usize = 512;

/// The command of a journal's timer. The timer is set again while work is left.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct AdvanceJournal {
    /// The execution.
    pub execution_id: crate::ids::ExecutionId,
}
