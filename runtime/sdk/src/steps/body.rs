//! Polls the body of a step, and counts it as running so that the run does not park in the middle of it.
//!
//! A *shielded* body is one whose result must be stored, because the step has an undo or a transaction, or reverses
//! another step. If such a body is dropped before it returns, its effect may never be undone, so the drop is logged.

use super::bodies::BodyKind;
use super::poller::WakeFlag;
use super::site::{BODY, Site};
use std::sync::Arc;
use std::task::Poll;

/// Counts a body as running until it is dropped.
struct Running<'a> {
    site: &'a Site,
    /// Identifies the body among the running bodies of the run.
    number: u64,
    /// The body's own waker. If the body left a copy of the handler's waker behind, say in a pooled connection, the
    /// driver would think that the handler still awaits something.
    flag: Arc<WakeFlag>,
    /// True while a shielded body has not returned.
    warns: bool,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.flag.detach();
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
    pub async fn as_body<T>(&self, kind: BodyKind, body: impl Future<Output = T>) -> T {
        let number = self.run.state().bodies.begin();
        let mut running = Running { site: self, number, flag: WakeFlag::set(), warns: kind == BodyKind::Shielded };
        let mut body = std::pin::pin!(BODY.scope(Some(number), body));
        std::future::poll_fn(|cx| {
            self.run.state().bodies.polled(number, cx.waker());
            let polled = running.flag.poll(body.as_mut(), cx).unwrap_or(Poll::Pending);
            running.warns &= polled.is_pending();
            polled
        })
        .await
    }
}
