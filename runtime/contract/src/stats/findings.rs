//! The types of `list_findings`. A *finding* is a problem that needs an operator. The dashboard, `leasehold doctor` and
//! the alerts show the same list.

use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Arguments of `list_findings`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ListFindings {
    /// Only what concerns this namespace, in any lane. Faults of the server then come without their details.
    pub namespace: Option<Namespace>,
}

/// The problems that need attention. The system is healthy only if both lists are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct FindingPage {
    /// The findings, worst first, and at most 100 of one code.
    pub items: Vec<Finding>,
    /// The number of further findings.
    pub omitted: u64,
    /// A sentence for each thing that could not be checked.
    pub unchecked: Vec<String>,
}

/// The urgency of a finding, worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Severity {
    /// Work has failed, or the server cannot do its job.
    Failure,
    /// Work stands still or is late, or soon will be.
    Warning,
    /// Work waits on purpose, until a person decides. It raises no alert.
    Notice,
}

impl Severity {
    /// Returns its name in JSON.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Failure => "failure",
            Self::Warning => "warning",
            Self::Notice => "notice",
        }
    }
}

/// One thing that needs a person.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Finding {
    /// A stable code: a cause of `explain`, or one such as `lane_behind`. Later versions may add codes.
    pub code: String,
    /// Its urgency.
    pub severity: Severity,
    /// One sentence for people.
    pub summary: String,
    /// More details, or how to fix the problem. It may be empty.
    pub detail: String,
    /// The command that helps, quoted for a POSIX shell.
    pub command: Option<String>,
    /// The number of executions, failures, nodes or keys.
    pub count: u64,
    /// The namespace of the schedule or the mailbox.
    pub namespace: Option<Namespace>,
    /// The lane.
    pub lane_id: Option<LaneId>,
    /// The kind.
    pub kind: Option<String>,
    /// The id of the limit or of the group of errors, the name of the schedule, or the mailbox as `NAME/KEY`.
    pub subject: Option<String>,
    /// An execution that shows it.
    pub execution_id: Option<ExecutionId>,
}

impl Finding {
    /// Returns a finding about one thing, without details.
    pub fn new(code: &str, severity: Severity, summary: String) -> Self {
        Self {
            code: code.to_owned(),
            severity,
            summary,
            detail: String::new(),
            command: None,
            count: 1,
            namespace: None,
            lane_id: None,
            kind: None,
            subject: None,
            execution_id: None,
        }
    }
}
