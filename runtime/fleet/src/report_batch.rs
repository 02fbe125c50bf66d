//! Moves the reports of finished handlers to the background runtime in batches.
//!
//! One at a time, each report of a short handler would cost two thread switches, and its free slot a separate claim.
//! A batch leaves when no other handler is about to start, so a lone report never waits.
//!
//! Handlers run on the application's Tokio runtime. The background runtime is a separate one, which a handler cannot
//! block.

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

/// The batch that is being filled on the application's runtime, if any.
pub(crate) struct OpenBatch<Report>(Mutex<Option<BatchSender<Report>>>);

struct BatchSender<Report> {
    reports: mpsc::UnboundedSender<Report>,
    /// Dropping it completes the batch.
    _open: oneshot::Sender<()>,
}

/// Owns the reports, so they are dropped if the background runtime stops.
pub(crate) struct Batch<Report> {
    reports: mpsc::UnboundedReceiver<Report>,
    complete: oneshot::Receiver<()>,
}

impl<Report> OpenBatch<Report> {
    pub const fn new() -> Self {
        Self(Mutex::new(None))
    }

    /// Adds a report. If that begins a new batch, the batch is returned and the caller must collect it. `is_last`
    /// completes the batch, because no other handler is about to start.
    pub fn add(&self, mut report: Report, is_last: bool) -> Option<Batch<Report>> {
        let mut open = self.0.lock();
        let mut begun = None;
        loop {
            let sender = open.take().unwrap_or_else(|| {
                let (sender, reports) = mpsc::unbounded_channel();
                let (open, complete) = oneshot::channel();
                begun = Some(Batch { reports, complete });
                BatchSender { reports: sender, _open: open }
            });
            match sender.reports.send(report) {
                Ok(()) => {
                    *open = (!is_last).then_some(sender);
                    return begun;
                }
                // That batch has already left.
                Err(unsent) => report = unsent.0,
            }
        }
    }
}

impl<Report> Batch<Report> {
    /// Returns the reports in their order, once the batch is complete or `timeout` has ended.
    pub async fn collect(mut self, timeout: impl Future<Output = ()>) -> Vec<Report> {
        tokio::select! {
            biased;
            _ = self.complete => {}
            () = timeout => {}
        }

        self.reports.close();
        let mut reports = Vec::new();
        while self.reports.recv_many(&mut reports, usize::MAX).await > 0 {}
        reports
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use std::future::{pending, ready};

    #[test]
    fn a_batch_leaves_with_its_last_report() {
        let open = OpenBatch::new();
        let mut batch = open.add((), false).unwrap().collect(pending()).boxed();
        assert!((&mut batch).now_or_never().is_none());

        assert!(open.add((), true).is_none());
        assert_eq!(batch.now_or_never().unwrap().len(), 2);
    }

    #[test]
    fn a_report_after_the_timeout_begins_another_batch() {
        let open = OpenBatch::new();
        let first = open.add((), false).unwrap();
        assert_eq!(first.collect(ready(())).now_or_never().unwrap().len(), 1);

        let second = open.add((), true).unwrap();
        assert_eq!(second.collect(pending()).now_or_never().unwrap().len(), 1);
    }
}
