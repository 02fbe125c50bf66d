//! Tracks the steps whose streamed output is outdated, so that a later attempt can [withdraw](super::retry_mark) it.
//!
//! Each [frame](super::retry_mark) is labelled with the step that wrote it. A retry or a replay may *forget* a step's
//! outcome, so that the step runs again. A marker frame then tells readers to discard the frames that the step wrote
//! before.
//!
//! The other SDKs keep this in the worker's frame writer.

/// The steps whose frames from an earlier attempt no longer count.
#[derive(Default)]
pub(super) struct StaleOutput {
    /// The labels of the steps that were forgotten before this run, and have written no frame in it.
    labels: Vec<String>,
    /// True if this run wrote the first frames of its attempt. Only that run withdraws the old frames.
    has_opened_stream: bool,
}

impl StaleOutput {
    pub const fn new(labels: Vec<String>) -> Self {
        Self { labels, has_opened_stream: false }
    }

    pub const fn is_empty(&self) -> bool {
        self.labels.is_empty()
    }

    /// Notes that a step writes frames again. Its label is removed, because a later marker would withdraw the new
    /// frames too.
    pub fn note_rewritten(&mut self, label: &str) {
        self.labels.retain(|stale| stale != label);
    }

    /// Notes that this run has written the first frames of its attempt.
    pub const fn note_stream_opened(&mut self) {
        self.has_opened_stream = true;
    }

    /// Takes up to `most` labels to withdraw, if there are any and this run is responsible for them.
    pub fn take_labels(&mut self, most: usize) -> Option<Vec<String>> {
        let has_work = self.has_opened_stream && !self.labels.is_empty();
        has_work.then(|| self.labels.split_off(self.labels.len().saturating_sub(most)))
    }
}
