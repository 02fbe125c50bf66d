//! Defines what the PostgreSQL store records about each commit for tests, which inspect the SQL that it sends.

use std::sync::Arc;

/// The statement of a successful commit, as it was sent.
#[derive(Clone, Debug)]
pub struct RecordedCommit {
    /// The SQL text.
    pub text: Arc<str>,
}

pub(crate) type Recorder = leasehold_backend::sql::Recorder<RecordedCommit>;
