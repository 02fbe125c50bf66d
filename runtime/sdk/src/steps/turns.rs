//! Polls a handler beside the work of its driver, and notices when all its branches are blocked.

use super::site::Shared;
use futures::future::BoxFuture;
use futures::task::AtomicWaker;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

/// The most turns of the runtime that a write waits for the branches to settle.
const TURNS_MAX: usize = 16;

/// The most turns for which a branch that keeps waking itself delays the next outcome.
const RESTLESS_MAX: usize = 64;

/// Records that one future of a task was woken.
pub(super) struct Bell {
    is_rung: AtomicBool,
    task: AtomicWaker,
}

impl Wake for Bell {
    fn wake(self: Arc<Self>) {
        self.is_rung.store(true, Ordering::Release);
        self.task.wake();
    }
}

impl Bell {
    pub fn rung() -> Arc<Self> {
        Arc::new(Self { is_rung: AtomicBool::new(true), task: AtomicWaker::new() })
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
        let is_rung = self.is_rung.swap(false, Ordering::AcqRel);
        is_rung.then(|| future.poll(&mut Context::from_waker(&Waker::from(self.clone()))))
    }
}

/// A handler, until it has ended.
pub(super) struct Turns {
    handler: Option<BoxFuture<'static, ()>>,
    run: Arc<Shared>,
    bell: Arc<Bell>,
    waker: Waker,
    /// The number of turns since the handler was last quiet.
    restless: usize,
}

impl Turns {
    pub fn new(run: Arc<Shared>, handler: BoxFuture<'static, ()>) -> Self {
        let bell = Bell::rung();
        Self { handler: Some(handler), run, waker: bell.clone().into(), bell, restless: 0 }
    }

    /// Polls the handler if it was woken, and again for each outcome that can be delivered. Returns true if it moved.
    pub fn turn(&mut self, cx: &Context<'_>) -> bool {
        let Some(handler) = &mut self.handler else { return false };
        let mut has_moved = false;
        self.bell.detach();
        loop {
            if self.bell.is_rung.swap(false, Ordering::AcqRel) {
                has_moved = true;
                if handler.as_mut().poll(&mut Context::from_waker(&self.waker)).is_ready() {
                    self.handler = None;
                    return true;
                }
                // A branch that finds Tokio's budget spent is woken only after this task has yielded.
                if self.bell.is_rung.load(Ordering::Acquire) || !tokio::task::coop::has_budget_remaining() {
                    self.restless = (self.restless + 1) % RESTLESS_MAX;
                    if self.restless == 0 {
                        self.run.state().advance();
                    }
                    self.waker.wake_by_ref();
                    break;
                }
            }
            self.restless = 0;
            if !self.run.state().advance() {
                break;
            }
            has_moved = true;
        }
        self.bell.task.register(cx.waker());
        if self.bell.is_rung.load(Ordering::Acquire) {
            cx.waker().wake_by_ref();
        }
        has_moved
    }

    /// Returns whether an idle handler awaits something that is no step, by counting the copies of its waker.
    ///
    /// Returns `None` if a combinator with its own wakers, such as `FuturesUnordered`, hides that.
    pub fn awaits_more(&self) -> Option<bool> {
        let state = self.run.state();
        let steps = state.wakers().try_fold(0, |count, waker| (waker.data() == self.waker.data()).then_some(count + 1));
        // `bell` and `waker` are two copies. A wake gives its copy up after it has rung.
        Some(Arc::strong_count(&self.bell) > steps? + 2)
    }

    /// Returns true if the handler was woken since its last turn.
    pub fn is_woken(&self) -> bool {
        self.bell.is_rung.load(Ordering::Acquire)
    }

    /// Awaits `work` while the handler goes on.
    pub async fn beside<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        std::future::poll_fn(|cx| {
            self.turn(cx);
            work.as_mut().poll(cx)
        })
        .await
    }

    /// Waits until the handler has had a turn, or `work` has ended. Other tasks get their turn first.
    pub async fn rest<T>(&mut self, mut work: Option<&mut BoxFuture<'_, T>>) -> Option<T> {
        let mut has_yielded = false;
        std::future::poll_fn(|cx| match work.as_mut().map(|work| work.as_mut().poll(cx)) {
            Some(Poll::Ready(done)) => Poll::Ready(Some(done)),
            _ if std::mem::replace(&mut has_yielded, true) && self.turn(cx) => Poll::Ready(None),
            _ => Poll::Pending,
        })
        .await
    }

    /// Returns true once the runtime has gone round without waking the handler.
    pub async fn settle(&mut self) -> bool {
        for _ in 0..TURNS_MAX {
            // Tokio defers the wake of a branch that yields. This yield is woken together with those.
            let (bell, mut round, mut has_moved) = (Bell::rung(), pin!(tokio::task::yield_now()), false);
            std::future::poll_fn(|cx| {
                has_moved |= self.turn(cx);
                bell.poll(round.as_mut(), cx).unwrap_or(Poll::Pending)
            })
            .await;
            if !has_moved {
                return true;
            }
        }
        false
    }
}
