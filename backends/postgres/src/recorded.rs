//! Defines the recorded commits that tests inspect.

use std::sync::Arc;

/// The statement of a commit that went through, as it was sent.
#[derive(Clone, Debug)]
pub struct RecordedCommit {
    /// The text.
    pub text: Arc<str>,
}

pub(crate) type Recorder = leasehold_backend::sql::Recorder<RecordedCommit>;
