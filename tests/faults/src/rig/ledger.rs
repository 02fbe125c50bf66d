//! Records the responses that the load has received.

use super::time;
use super::work::Kind;
use leasehold_contract::EngineError;
use leasehold_core::ids::ExecutionId;
use leasehold_fleet::Fault;
use parking_lot::Mutex;
use std::path::Path;

/// A change of an execution that a node has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// `is_fresh` means that the response says that this very call has stored it.
    Created {
        kind: Kind,
        number: u64,
        is_fresh: bool,
    },
    /// A claim or a renewal.
    Leased {
        epoch: u64,
        expires_at: i64,
    },
    Completed {
        epoch: u64,
    },
    Failed {
        epoch: u64,
    },
    Signalled,
    Cancelled,
    Replayed,
}

/// The outcome of one call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Acknowledged(ExecutionId, Change),
    /// An operator is about to ask for this change, which may then happen without an acknowledgement.
    Requested(ExecutionId, Change),
    /// The call may have taken effect, and is repeated.
    Unknown,
    /// The call did nothing, and is repeated. This has the code of the error.
    Retried(String),
    /// The engine has refused the call for good.
    Refused(String),
    /// A refusal that only a loss of data explains.
    Denied(String),
    /// A failure that nothing excuses.
    Fault(String),
}

impl Outcome {
    pub fn of(error: &EngineError) -> Self {
        let is_bug = matches!(error.root(), EngineError::Bug { .. });
        match error.code() {
            "outcome_unknown" => Self::Unknown,
            // A command that timed out was not decided.
            code if code == "timeout" || Fault::of(error) == Fault::Outage => Self::Retried(code.to_owned()),
            code if is_bug || matches!(code, "transport" | "unavailable" | "corruption") => {
                Self::Fault(format!("{error} {error:?}"))
            }
            code => Self::Refused(code.to_owned()),
        }
    }
}

/// An outcome, with the wall-clock milliseconds at which its call was sent and answered.
#[derive(Clone, Debug)]
pub struct Entry {
    pub op: &'static str,
    pub sent: i64,
    pub at: i64,
    pub outcome: Outcome,
    /// True if the store's declared durability allows it to lose what this call did.
    pub may_be_lost: bool,
}

impl Entry {
    pub fn is_acknowledged(&self) -> bool {
        matches!(self.outcome, Outcome::Acknowledged(..))
    }

    pub fn is_fresh_create(&self) -> bool {
        matches!(self.outcome, Outcome::Acknowledged(_, Change::Created { is_fresh: true, .. }))
    }

    pub fn is_create_refused_for_room(&self) -> bool {
        self.op.starts_with("create_")
            && matches!(&self.outcome, Outcome::Retried(code) if code == "resource_exhausted")
    }

    /// Returns true for progress of an existing execution that has needed a commit.
    pub fn is_work_going_on(&self) -> bool {
        self.is_acknowledged() && matches!(self.op, "poll_tasks" | "complete" | "fail" | "replay_execution")
    }
}

/// All entries of one load.
#[derive(Debug, Default)]
pub struct Ledger(Mutex<Vec<Entry>>);

impl Ledger {
    pub fn add(&self, op: &'static str, sent: i64, outcome: Outcome) {
        self.0.lock().push(Entry { op, sent, at: time::wall().0, outcome, may_be_lost: false });
    }

    pub fn count(&self, wanted: impl Fn(&Entry) -> bool) -> u64 {
        self.0.lock().iter().filter(|entry| wanted(entry)).count() as u64
    }

    /// Returns true once so much is acknowledged that a fault meets work in every stage.
    pub fn is_warm(&self) -> bool {
        self.count(Entry::is_acknowledged) >= 60 && self.count(Entry::is_work_going_on) >= 3
    }

    pub fn entries(&self) -> Vec<Entry> {
        self.0.lock().clone()
    }

    /// Writes the entries into a folder, for whoever examines a failure.
    pub fn save(&self, folder: &Path) -> std::io::Result<()> {
        let lines: Vec<_> = self.0.lock().iter().map(|entry| format!("{entry:?}\n")).collect();
        std::fs::write(folder.join("ledger"), lines.concat())
    }
}
