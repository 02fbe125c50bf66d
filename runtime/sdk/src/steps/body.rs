//! Polls the body of a step, and counts it as running so that the run does not park in the middle of it.
//!
//! A *shielded* body is one whose result must be stored, because the step has an undo or a transaction, or reverses
//! another step. If the handler drops such a body before it returns, nothing could undo its effect. So the run ends,
//! and the next one repeats the step with the same idempotency key.

use super::bodies::BodyKind;
use super::poller::WakeFlag;
use super::site::{BODY, Site};
use super::state::Stop;
use std::sync::Arc;
use std::task::Poll;

/// Counts a body as running until it is dropped.
struct Running<'a> {
    site: &'a Site,
    /// Identifies the body among the running bodies of the run.
    number: u64,
    /// The body's own waker.
    ///
    /// The [poller](super::poller) counts the copies of the handler's waker to see what the handler awaits. If the body
    /// left such a copy behind, say in a pooled connection, the handler would still seem to await something.
    flag: Arc<WakeFlag>,
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.flag.detach();
        self.site.run.state().bodies.end(self.number);
    }
}

/// Ends the run if it is dropped before [`Self::disarm`], which means that a shielded body was cut short.
pub(super) struct Shield<'a>(Option<&'a Site>);

impl Shield<'_> {
    /// Notes that the try has ended by itself.
    pub fn disarm(mut self) {
        self.0 = None;
    }
}

impl Drop for Shield<'_> {
    fn drop(&mut self) {
        let Some(site) = self.0 else { return };
        let is_cancelled = site.run.context.token().is_cancelled();
        let mut state = site.run.state();

        if is_cancelled || state.is_stopping() {
            state.stop(Stop::Leave);
            site.warn(
                "a step with an undo or a transaction was still running when its run ended, so its effect is undone \
                 only if the step runs again; raise the worker's cancel_grace",
            );
        } else {
            let reason = "the handler dropped the step while it was running, so cancelling will not undo its effect; \
                          limit its time with Run::timeout, and put the awaits of parallel branches into steps or \
                          Steps::busy";
            site.misuse(&mut state, reason);
        }
    }
}

impl Site {
    /// Returns the guard of one try. It does nothing for a plain body.
    pub fn shield(&self, kind: BodyKind) -> Shield<'_> {
        Shield((kind == BodyKind::Shielded).then_some(self))
    }

    /// Awaits a future, and counts it as a running body meanwhile. Calling a step inside it is a misuse.
    pub async fn as_body<T>(&self, kind: BodyKind, body: impl Future<Output = T>) -> T {
        let number = self.run.state().bodies.begin(kind);
        let running = Running { site: self, number, flag: WakeFlag::set() };
        let mut body = std::pin::pin!(BODY.scope(Some(number), body));
        std::future::poll_fn(|cx| {
            self.run.state().bodies.polled(number, cx.waker());
            running.flag.poll(body.as_mut(), cx).unwrap_or(Poll::Pending)
        })
        .await
    }
}
