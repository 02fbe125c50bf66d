//! Discards a request body that its handler did not read, so that the connection can be reused.
//!
//! The handler gets a [`BorrowedBody`], which returns its unread rest to the connection's [`RequestProgress`] when it
//! is dropped. If that rest is too large or too slow to discard, the connection closes after the response.

use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use hyper::body::{Body, Frame, Incoming, SizeHint};
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use std::time::Duration;

/// The largest rest that is read and dropped to keep a connection.
const SKIP_BYTES_MAX: usize = 4 << 20;

/// The longest that this may delay the answer.
const SKIP_TIME_MAX: Duration = Duration::from_secs(1);

/// Progress of the current request of a connection.
#[derive(Default)]
pub(super) struct RequestProgress {
    unread: Mutex<Option<Incoming>>,
    being_answered: AtomicBool,
    cut_short: AtomicBool,
}

impl RequestProgress {
    /// Wraps the body of a new request.
    pub fn begin(self: &Arc<Self>, body: Incoming) -> BorrowedBody {
        self.being_answered.store(body.is_end_stream(), Relaxed);
        BorrowedBody { rest: Some(body).filter(|body| !body.is_end_stream()), progress: self.clone() }
    }

    /// Ends a request, and discards the rest of its body if `may_skip`. Returns true if the connection can be reused.
    pub async fn end(&self, may_skip: bool) -> bool {
        self.being_answered.store(false, Relaxed);
        let unread = self.unread.lock().take();
        if let Some(rest) = unread {
            let is_skipped = may_skip && tokio::time::timeout(SKIP_TIME_MAX, skip(rest)).await == Ok(true);
            self.cut_short.fetch_or(!is_skipped, Relaxed);
        }
        !self.is_cut_short()
    }

    /// Returns true from the last byte of a request until its answer is ready.
    pub fn is_being_answered(&self) -> bool {
        self.being_answered.load(Relaxed)
    }

    /// Returns true if the client may still be sending a body.
    pub fn is_cut_short(&self) -> bool {
        self.cut_short.load(Relaxed)
    }
}

async fn skip(rest: Incoming) -> bool {
    if rest.size_hint().lower() > SKIP_BYTES_MAX as u64 {
        return false;
    }
    let mut rest = Limited::new(rest, SKIP_BYTES_MAX);
    while let Some(frame) = rest.frame().await {
        if frame.is_err() {
            return false;
        }
    }
    true
}

/// A body that returns its rest to the [`RequestProgress`] when it is dropped.
pub(super) struct BorrowedBody {
    rest: Option<Incoming>,
    progress: Arc<RequestProgress>,
}

impl Body for BorrowedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let Some(rest) = &mut self.rest else { return Poll::Ready(None) };
        let frame = ready!(Pin::new(&mut *rest).poll_frame(context));
        if matches!(frame, Some(Err(_))) {
            self.progress.cut_short.store(true, Relaxed);
        } else if frame.is_none() || rest.is_end_stream() {
            self.rest = None;
            self.progress.being_answered.store(true, Relaxed);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        self.rest.as_ref().map_or_else(|| SizeHint::with_exact(0), Body::size_hint)
    }
}

impl Drop for BorrowedBody {
    fn drop(&mut self) {
        *self.progress.unread.lock() = self.rest.take();
    }
}
