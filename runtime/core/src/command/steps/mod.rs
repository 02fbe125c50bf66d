//! Implements the commands on journals, which record the durable steps of an execution.
//!
//! ```text
//! a worker writes   ── result, error, sleep, spawn, forget ──▶  journal  ◀── message ── a client sends
//! it parks          ── delayed until a length or a time            ▲
//! a child ends      ── ended, once it has unwound ─────────────────┘
//! an end without success ── cancel the children, wait for them and for the worker, then start one undo after another
//! ```
//!
//! Each of these is one commit, unless the child is [`posted`]. [`follow`] checks the changed executions after every
//! command, so no command can miss a wake-up. Work of unbounded size is done by a timer, in bounded steps.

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

/// The most bytes of the reason in a notice. All notices of a write share one record of the log.
const NOTICE_REASON_BYTES: usize = 512;

/// The command of a journal's timer. The timer is set again while work is left.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct AdvanceJournal {
    /// The execution.
    pub execution_id: crate::ids::ExecutionId,
}
