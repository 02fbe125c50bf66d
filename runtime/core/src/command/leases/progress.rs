//! `progress`: store the progress that a worker reports.
//!
//! Progress is a percentage and a message for readers. SDKs also use the message to report that a task is waiting for
//! its codec, which encrypts values or keeps them in an external store. Such a report is stored separately, and leaves
//! the handler's own message in place.

use super::fencing::{self, FenceTriple, OnExpiry, Source};
use crate::command::{ExecutionRule, text};
use crate::decision::{Context, Rejection};
use crate::envelope::WAITS;
use crate::error::EngineError;
use crate::ids::ExecutionId;
use crate::steps::BUG_PREFIX;
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Arguments of `progress`.
///
/// Refused with `invalid_input` (percent over 100, message) and then with the errors of fence validation. An expired
/// lease is reported but not marked. The fence is required, even from an operator.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct UpdateProgress {
    /// The id of the execution.
    pub execution_id: ExecutionId,
    /// Proof of the lease.
    pub fence: FenceTriple,
    /// 0 to 100; none leaves it as it was.
    pub percent: Option<u8>,
    /// A human-readable message of at most [`text::REASON_BYTES_MAX`] bytes. `None` keeps the previous one.
    pub message: Option<String>,
}

/// The response of `progress`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct ProgressUpdated {
    /// When it was noted.
    pub updated_at: TimestampMs,
}

impl UpdateProgress {
    /// Returns the text to store separately if the message is an SDK's report, and `None` for a handler's own message.
    ///
    /// * After the prefix `WAITS` comes the error for which the task waits for its codec. An empty text ends that wait.
    /// * `BUG_PREFIX` starts the report of a programming error. It is stored in the same place, with its prefix.
    fn codec_report(&self) -> Option<&str> {
        let message = self.message.as_deref()?;
        if message.starts_with(BUG_PREFIX) { Some(message) } else { message.strip_prefix(WAITS) }
    }
}

impl ExecutionRule for UpdateProgress {
    fn execution_id(&self) -> ExecutionId {
        self.execution_id
    }

    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<ProgressUpdated, Rejection> {
        if let Some(percent) = self.percent.filter(|percent| *percent > 100) {
            return Err(EngineError::invalid_input(format!("percent: must be from 0 to 100, but is {percent}")).into());
        }
        text::optional(text::reason, "message", self.message.as_deref())?;

        let held =
            fencing::validate(view, context, self.execution_id, &self.fence, &Source::LeaseHolder, OnExpiry::Report)?;

        let mut next = (*held.execution).clone();
        next.progress.percent = self.percent.or(next.progress.percent);
        if let Some(report) = self.codec_report() {
            next.set_codec_fault(report)?;
        } else if let Some(message) = &self.message {
            next.progress.message = Some(message.clone());
        }
        next.progress.updated_at = Some(context.now);
        next.last_mutation_at = context.now;
        view.put_execution(Arc::new(next));
        Ok(ProgressUpdated { updated_at: context.now })
    }
}
