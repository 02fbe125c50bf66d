//! Polls a workflow's handler while the [driver](super::driver) calls the engine, and notices when all its branches are
//! blocked.
//!
//! A run may park only when its handler is *quiet*, which means that none of the futures that it awaits can move. Rust
//! has no way to ask a future that, so the handler gets a waker of its own, which records whether anything has woken
//! it.

use super::site::Shared;
use futures::future::BoxFuture;
use futures::task::AtomicWaker;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// The most rounds of Tokio's scheduler for which a write waits until the handler is quiet.
const ROUNDS_MAX: usize = 16;

/// The most polls for which a branch that keeps waking itself delays the next outcome.
const RESTLESS_MAX: usize = 64;

/// Records that one future of a task was woken.
pub(super) struct WakeFlag {
    is_set: AtomicBool,
    /// The waker of the surrounding Tokio task.
    task: AtomicWaker,
}

impl Wake for WakeFlag {
    fn wake(self: Arc<Self>) {
        self.is_set.store(true, Ordering::Release);
        self.task.wake();
    }
}

impl WakeFlag {
    /// Returns a flag that is set, so that the future gets its first poll.
    pub fn set() -> Arc<Self> {
        Arc::new(Self { is_set: AtomicBool::new(true), task: AtomicWaker::new() })
    }

    /// Drops the waker of the task.
    pub fn detach(&self) {
        self.task.take();
    }

    /// Polls the future only if it was woken.
    pub fn poll<F: Future + ?Sized>(
        self: &Arc<Self>,
        future: Pin<&mut F>,
        cx: &Context<'_>,
    ) -> Option<Poll<F::Output>> {
        self.task.register(cx.waker());
        let is_set = self.is_set.swap(false, Ordering::AcqRel);
        is_set.then(|| future.poll(&mut Context::from_waker(&Waker::from(self.clone()))))
    }
}

/// Says whether a handler awaits something that is not a step, such as a Tokio timer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OtherAwaits {
    Yes,
    No,
    /// A combinator with its own wakers, such as `FuturesUnordered`, hides the answer.
    Unknown,
}

/// Owns the future of a handler until that has ended.
pub(super) struct Poller {
    handler: Option<BoxFuture<'static, ()>>,
    run: Arc<Shared>,
    flag: Arc<WakeFlag>,
    /// The waker with which the handler is polled. It sets `flag`.
    waker: Waker,
    /// The number of polls since the handler was last quiet.
    restless: usize,
}

impl Poller {
    pub fn new(run: Arc<Shared>, handler: BoxFuture<'static, ()>) -> Self {
        let flag = WakeFlag::set();
        Self { handler: Some(handler), run, waker: flag.clone().into(), flag, restless: 0 }
    }

    /// Polls the handler if it was woken, and again for each step that gets its [turn](super::order) to return. Returns
    /// true if it has polled the handler or woken a step.
    pub fn poll_handler(&mut self, cx: &Context<'_>) -> bool {
        let Some(handler) = &mut self.handler else { return false };
        let mut has_moved = false;

        // This loop sees the wakes that happen inside it, so they need not wake the task.
        self.flag.detach();
        loop {
            if self.flag.is_set.swap(false, Ordering::AcqRel) {
                has_moved = true;
                if handler.as_mut().poll(&mut Context::from_waker(&self.waker)).is_ready() {
                    self.handler = None;
                    return true;
                }
                // The handler is not quiet if it has woken itself. It may not be quiet either if Tokio's budget for
                // this task is spent, because Tokio then defers wakes until the task has yielded. So yield, and poll
                // again.
                if self.flag.is_set.load(Ordering::Acquire) || !tokio::task::coop::has_budget_remaining() {
                    self.restless = (self.restless + 1) % RESTLESS_MAX;
                    if self.restless == 0 {
                        // The handler never becomes quiet, so let the next step go on regardless.
                        self.run.state().advance();
                    }
                    self.waker.wake_by_ref();
                    break;
                }
            }

            // The handler is quiet, so the next step may have its turn.
            self.restless = 0;
            if !self.run.state().advance() {
                break;
            }
            has_moved = true;
        }

        // A wake that came before this registration has only set the flag.
        self.flag.task.register(cx.waker());
        if self.flag.is_set.load(Ordering::Acquire) {
            cx.waker().wake_by_ref();
        }
        has_moved
    }

    /// Returns whether an idle handler awaits something that is no step, by counting the copies of its waker.
    pub fn other_awaits(&self) -> OtherAwaits {
        let state = self.run.state();
        let steps =
            state.waiters.wakers().try_fold(0, |count, waker| (waker.data() == self.waker.data()).then_some(count + 1));
        // Each blocked step holds one copy, and `self.flag` and `self.waker` are two more. Any further copy belongs to
        // another future. A wake drops its copy only after it has set the flag.
        match steps {
            Some(steps) if Arc::strong_count(&self.flag) > steps + 2 => OtherAwaits::Yes,
            Some(_) => OtherAwaits::No,
            None => OtherAwaits::Unknown,
        }
    }

    /// Returns true if the handler was woken since it was last polled.
    pub fn is_woken(&self) -> bool {
        self.flag.is_set.load(Ordering::Acquire)
    }

    /// Awaits `work` while the handler goes on.
    pub async fn beside<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        std::future::poll_fn(|cx| {
            self.poll_handler(cx);
            work.as_mut().poll(cx)
        })
        .await
    }

    /// Waits until the handler has moved, or `work` has ended. It yields to other tasks first.
    pub async fn rest<T>(&mut self, mut work: Option<&mut BoxFuture<'_, T>>) -> Option<T> {
        let mut has_yielded = false;
        std::future::poll_fn(|cx| match work.as_mut().map(|work| work.as_mut().poll(cx)) {
            Some(Poll::Ready(done)) => Poll::Ready(Some(done)),
            _ if std::mem::replace(&mut has_yielded, true) && self.poll_handler(cx) => Poll::Ready(None),
            _ => Poll::Pending,
        })
        .await
    }

    /// Yields to Tokio's scheduler until one round passes without a move of the handler, and then returns true. Returns
    /// false if the handler still moves after [`ROUNDS_MAX`] rounds.
    pub async fn settle(&mut self) -> bool {
        for _ in 0..ROUNDS_MAX {
            // Tokio defers the wake of a branch that yields. This yield is woken together with those.
            let mut round = pin!(tokio::task::yield_now());
            let flag = WakeFlag::set();
            let mut has_moved = false;
            std::future::poll_fn(|cx| {
                has_moved |= self.poll_handler(cx);
                flag.poll(round.as_mut(), cx).unwrap_or(Poll::Pending)
            })
            .await;
            if !has_moved {
                return true;
            }
        }
        false
    }
}
