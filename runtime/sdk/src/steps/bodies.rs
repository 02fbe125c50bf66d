//! Tracks the bodies of a run, and finds those that the handler keeps without polling them.
//!
//! Such a *stalled* body, as in a `FuturesUnordered` whose first result was taken, cannot end. A run that waited
//! for it would neither park nor raise an error.

use super::site::{BODY, Site};
use super::turns::Bell;
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::task::{Poll, Waker};

#[derive(Default)]
pub(super) struct Bodies {
    running: BTreeMap<u64, Waker>,
    stalled: HashSet<u64>,
    /// The body that was woken to see whether it is polled.
    probed: Option<u64>,
    /// False once a probe has found a body that is polled, until the handler moves on.
    pub may_have_stalled: bool,
}

impl Bodies {
    pub fn begin(&mut self, body: u64) {
        self.running.insert(body, Waker::noop().clone());
    }

    pub fn end(&mut self, body: u64) {
        self.running.remove(&body);
        self.stalled.remove(&body);
        self.may_have_stalled = true;
    }

    /// Returns true if no body can move.
    pub fn is_empty(&self) -> bool {
        self.running.is_empty()
    }

    pub fn has_stalled(&self) -> bool {
        !self.stalled.is_empty()
    }

    /// Judges the last probe of a quiet handler, and sends the next. Returns true if it has done either.
    pub fn probe(&mut self) -> bool {
        if let Some(body) = self.probed.take() {
            self.stalled.extend(self.running.remove(&body).map(|_| body));
            return true;
        }
        let Some((body, waker)) = self.running.first_key_value().filter(|_| self.may_have_stalled) else {
            return false;
        };
        self.probed = Some(*body);
        waker.wake_by_ref();
        true
    }

    fn polled(&mut self, body: u64, waker: &Waker) {
        if self.probed.take_if(|probed| *probed == body).is_some() {
            self.may_have_stalled = false;
        }
        if self.stalled.remove(&body) || self.running.contains_key(&body) {
            self.running.insert(body, waker.clone());
        }
    }
}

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
                "a body with an undo or a transaction was dropped before its end, so its effect may have no undo; \
                 await it to its end, or raise its timeout or the worker's cancel_grace",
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
