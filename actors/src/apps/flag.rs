//! A condition that becomes true once, and that is cheap to check.
//!
//! A `CancellationToken` takes a lock for each check and each poll. All actors of a node would contend for it.

use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Poll, Waker};
use tokio::sync::Notify;

#[derive(Default)]
pub(crate) struct Flag {
    is_set: AtomicBool,
    notify: Notify,
}

impl Flag {
    pub fn set(&self) {
        if !self.is_set.swap(true, Ordering::SeqCst) {
            self.notify.notify_waiters();
        }
    }

    #[inline]
    pub fn is_set(&self) -> bool {
        self.is_set.load(Ordering::SeqCst)
    }

    /// Waits until the flag is set. Only the first poll takes a lock.
    pub async fn wait(&self) {
        let mut notified = std::pin::pin!(self.notify.notified());
        let mut registered: Option<Waker> = None;
        poll_fn(|context| {
            if self.is_set() {
                return Poll::Ready(());
            }
            // This task's waker is registered already, so skip the lock inside `Notify`.
            if registered.as_ref().is_some_and(|waker| waker.will_wake(context.waker())) {
                return Poll::Pending;
            }
            registered = Some(context.waker().clone());
            notified.as_mut().poll(context)
        })
        .await;
    }

    /// Runs `work`, unless the flag is set first.
    pub async fn unless<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.wait() => None,
            done = work => Some(done),
        }
    }
}
