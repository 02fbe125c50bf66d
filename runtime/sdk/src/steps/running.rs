//! Polls one body, and logs a shielded one that is dropped.

use super::site::{BODY, Site};
use super::turns::Bell;
use std::sync::Arc;
use std::task::Poll;

/// Counts a body as running until it is dropped.
struct Running<'a> {
    site: &'a Site,
    number: u64,
    /// The body's own waker. A copy that it leaves in a connection thus does not look like a wait of the handler.
    bell: Arc<Bell>,
    warns: bool,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.bell.detach();
        self.site.run.state().bodies.end(self.number);
        if self.warns {
            self.site.warn(
                "a step with an undo or a transaction was dropped while running, so its effect may never be undone; \
                 await the step to completion, or raise its timeout or the worker's cancel_grace",
            );
        }
    }
}

impl Site {
    /// Runs a future as a body. The drop of a shielded one is logged.
    pub async fn as_body<T>(&self, is_shielded: bool, body: impl Future<Output = T>) -> T {
        let number = self.run.state().begin_body();
        let mut running = Running { site: self, number, bell: Bell::rung(), warns: is_shielded };
        let mut body = std::pin::pin!(BODY.scope(Some(number), body));
        std::future::poll_fn(|cx| {
            self.run.state().bodies.polled(number, cx.waker());
            let polled = running.bell.poll(body.as_mut(), cx).unwrap_or(Poll::Pending);
            running.warns &= polled.is_pending();
            polled
        })
        .await
    }
}
