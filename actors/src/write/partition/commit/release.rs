//! Holds answers, tasks and notifications until the changes they depend on are durable.
//!
//! After a failed commit, [`plan_retries`] chooses which callers fail and which are retried.

use crate::write::commit_queue::FailureCause;
use crate::write::partition::parked::Parked;
use crate::write::partition::{ClaimRequest, ClaimSink, Submit};
use leasehold_contract::{EngineResult, Task};
use leasehold_core::command::Reply;
use leasehold_core::error::EngineError;
use leasehold_core::record::Execution;
use std::collections::BTreeMap;
use std::sync::Arc;

/// An output that is held back until its commit is durable.
pub enum Release {
    /// The response to a command.
    Answer {
        /// The original submission, kept so that the command can be retried.
        submit: Box<Submit>,
        /// The answer to send.
        outcome: EngineResult<Reply>,
    },
    /// Tasks for a worker.
    Tasks {
        sink: ClaimSink,
        tasks: Vec<Task>,
        /// The original claim.
        request: Box<ClaimRequest>,
    },
    /// An execution ended.
    Ended(Arc<Execution>),
    /// An execution failed permanently, or its lease expired.
    Failure(Arc<Execution>),
    /// A stream changed.
    Stream(crate::shared::tails::Notice),
}

impl Release {
    /// Sends the error to the waiting caller, if there is one.
    pub fn fail(self, error: &EngineError) {
        match self {
            Self::Answer { submit, .. } => answer(*submit, Err(error.clone())),
            Self::Tasks { sink, .. } => {
                sink(Err(error.clone()));
            }
            Self::Ended(..) | Self::Failure(_) | Self::Stream(_) => {}
        }
    }
}

/// Releases a command's permit and sends its response. The caller may have stopped waiting.
pub fn answer(submit: Submit, outcome: EngineResult<Reply>) {
    drop(submit.permit);
    drop(submit.port.send(outcome));
}

/// The commands and claims to retry after a failed commit.
#[derive(Default)]
pub struct Retries {
    /// Commands to be decided again one by one.
    pub alone: Vec<Submit>,
    /// Commands and claims to be decided again together.
    pub together: Vec<Parked>,
}

/// Fails or retries everything that waited for a failed commit. Notifications are dropped.
///
/// - If the store is full, the commands that add work fail, and the other commands and the claims are retried together.
/// - If an unknown command caused the failure, each command is retried alone.
/// - If no command caused it, all fail.
pub fn plan_retries(waiting: Vec<Release>, error: &EngineError, blame: FailureCause) -> Retries {
    let mut retries = Retries::default();
    let grows = |release: &Release| matches!(release, Release::Answer { submit, .. } if submit.command.grows());
    let growth = blame == FailureCause::Growth && waiting.iter().any(grows);

    for release in waiting {
        match release {
            release if growth && grows(&release) => release.fail(error),
            Release::Answer { submit, .. } if growth => retries.together.push(Parked::Command(submit)),
            Release::Tasks { sink, request, .. } if growth => {
                retries.together.push(Parked::Claim(request, sink, Vec::new()));
            }
            Release::Answer { submit, .. } if blame != FailureCause::Nothing => retries.alone.push(*submit),
            other => other.fail(error),
        }
    }

    // If only one command was waiting, it caused the failure, so a retry would not help.
    if retries.alone.len() == 1 {
        for submit in retries.alone.drain(..) {
            answer(submit, Err(error.clone()));
        }
    }
    retries
}

/// Pending releases, keyed by the commit that they wait for.
#[derive(Default)]
pub struct Waiting {
    by_commit: BTreeMap<u64, Vec<Release>>,
}

impl Waiting {
    /// Holds an output until `commit` is durable.
    pub fn add(&mut self, commit: u64, release: Release) {
        self.by_commit.entry(commit).or_default().push(release);
    }

    /// Takes everything up to a durable commit, in order.
    pub fn take_until(&mut self, commit: u64) -> Vec<Release> {
        let later = self.by_commit.split_off(&(commit + 1));
        std::mem::replace(&mut self.by_commit, later).into_values().flatten().collect()
    }

    /// Takes everything.
    pub fn take_all(&mut self) -> Vec<Release> {
        std::mem::take(&mut self.by_commit).into_values().flatten().collect()
    }
}
