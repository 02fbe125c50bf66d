//! Runs a node or a remote worker on threads that the application cannot block.
//!
//! A task or a socket belongs to the runtime that creates it, and the application calls in from its own runtime.
//! So code that creates them on demand keeps the [`Background`] on which it was built, and creates them there.
//!
//! Handlers and live actors stay on the application's runtime, so a handler that blocks cannot cost a lease.

use crate::{Clock, SystemClock};
use parking_lot::Mutex;
use std::cell::OnceCell;
use std::future::poll_fn;
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;
use tokio::runtime::{Builder, Handle};
use tokio::sync::{Notify, Semaphore, oneshot};
use tokio::task::JoinSet;
use tracing::dispatcher::{self, DefaultGuard};
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, Instrument, Span};

/// The seconds for which a runtime outlives its owner at most, so that the last calls still get their responses.
const WIND_DOWN_SECONDS: u32 = 30;

/// The time that a stopping runtime waits for blocking calls, such as DNS lookups.
const BLOCKING_WAIT: Duration = Duration::from_secs(1);

/// The time without a poll after which work on the application's runtime gets help.
const HELP_AFTER: Duration = Duration::from_millis(100);

thread_local! {
    /// Set on every thread of a background runtime.
    static CURRENT: OnceCell<Arc<Shared>> = const { OnceCell::new() };
    /// Sends the thread's events to the application's subscriber, which may not be the global one.
    static LOGGING: OnceCell<DefaultGuard> = const { OnceCell::new() };
}

#[derive(Debug)]
struct Shared {
    /// The application's runtime, from which the background runtime was started.
    application: Handle,
    is_stopped: AtomicBool,
    /// One permit for each core. It bounds the threads of [`Background::begin_apart`].
    cores: Arc<Semaphore>,
}

/// A reference to a [`BackgroundRuntime`], or to none. Without a running one, all work stays on the caller's runtime.
#[derive(Clone, Debug, Default)]
pub struct Background(Option<(Handle, Arc<Shared>)>);

impl Background {
    /// Returns the background runtime to which this thread belongs, if any.
    pub fn current() -> Self {
        Self(CURRENT.with(|current| current.get().map(|shared| (Handle::current(), shared.clone()))))
    }

    /// Returns the background runtime while it runs.
    pub fn handle(&self) -> Option<&Handle> {
        let (handle, shared) = self.0.as_ref()?;
        (!shared.is_stopped.load(Ordering::Acquire)).then_some(handle)
    }

    /// Returns the background runtime, unless the caller is already on it.
    pub fn elsewhere(&self) -> Option<&Handle> {
        self.handle().filter(|handle| !Handle::try_current().is_ok_and(|current| current.id() == handle.id()))
    }

    /// Returns the runtime from which the background runtime was started.
    pub fn application(&self) -> Option<&Handle> {
        self.0.as_ref().map(|(_, shared)| &shared.application)
    }

    /// Runs work in the background, and returns `None` if that runtime stops first.
    ///
    /// As with a plain `await`, dropping the future cancels the work, and a panic reaches the caller.
    pub async fn run<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> Option<T> {
        let Some(runtime) = self.elsewhere() else { return Some(work.await) };
        let mut task = JoinSet::new();
        task.spawn_on(work.in_current_span(), runtime);
        match task.join_next().await? {
            Ok(output) => Some(output),
            Err(error) => std::panic::resume_unwind(error.try_into_panic().ok()?),
        }
    }

    /// Runs work up to its first wait on a thread that no task needs, and then in the caller's task. Use it for work that
    /// begins with a long computation, such as encoding a large message.
    ///
    /// Returns `None` if the background runtime stops first. A panic reaches the caller.
    pub async fn begin_apart<T: Send + 'static>(&self, mut work: Pin<Box<dyn Future<Output = T> + Send>>) -> Option<T> {
        let (Some(runtime), Some((_, shared))) = (self.handle(), &self.0) else { return Some(work.await) };
        let core = shared.cores.clone().acquire_owned().await;
        let span = Span::current();
        let begin = move || {
            let _core = core;
            let _entered = span.enter();
            // The caller's task polls the work again in any case, which replaces this waker.
            (work.as_mut().poll(&mut Context::from_waker(Waker::noop())), work)
        };

        match runtime.spawn_blocking(begin).await {
            Ok((Poll::Ready(output), _)) => Some(output),
            Ok((Poll::Pending, work)) => Some(work.await),
            Err(error) => std::panic::resume_unwind(error.try_into_panic().ok()?),
        }
    }

    /// Runs work in a task on the application's runtime, because waking tasks on another runtime is slow.
    ///
    /// The caller helps out whenever that task has not run for [`HELP_AFTER`], until it runs again. So the work keeps
    /// its speed while the application blocks its threads.
    pub async fn run_near_application<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> T {
        let Some(application) = self.application() else { return work.await };
        let wakers = Arc::new(BothWakers { task: Mutex::new(Waker::noop().clone()), helper: Notify::new() });
        let helped = Arc::new(Helped { work: Mutex::new(Some(Box::pin(work))), has_run: false.into(), wakers });
        let _cancel = DropWork(&helped);
        let of_task = helped.clone();
        let mut task = JoinSet::new();
        task.spawn_on(poll_fn(move |context| of_task.poll_from_task(context)), application);

        let clock = SystemClock::default();
        loop {
            let mut pause = clock.sleep(HELP_AFTER);
            let mut woken = pin!(helped.wakers.helper.notified());
            let ended = poll_fn(|context| match task.poll_join_next(context) {
                Poll::Ready(Some(ended)) => Poll::Ready(Some(ended)),
                _ if woken.as_mut().poll(context).is_ready() => Poll::Ready(None),
                _ => pause.as_mut().poll(context).map(|()| None),
            });
            match ended.await {
                Some(Ok(output)) => return output,
                Some(Err(error)) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
                // The task is cancelled only if the application's runtime shuts down.
                Some(Err(_)) | None => {}
            }

            if let Poll::Ready(output) = helped.help() {
                return output;
            }
            tokio::task::yield_now().await;
        }
    }
}

/// Work that one task polls whenever it is woken, and a helper while that task does not run.
struct Helped<T> {
    /// `None` once it has ended.
    work: Mutex<Option<Pin<Box<dyn Future<Output = T> + Send>>>>,
    /// True if the task has polled the work since the helper last looked.
    has_run: AtomicBool,
    wakers: Arc<BothWakers>,
}

/// The waker of the helper's polls. It wakes the task too, which takes the work back as soon as it runs.
struct BothWakers {
    task: Mutex<Waker>,
    helper: Notify,
}

impl Wake for BothWakers {
    fn wake(self: Arc<Self>) {
        self.task.lock().wake_by_ref();
        self.helper.notify_one();
    }
}

/// Drops the work with its caller. The aborted task would keep it for as long as its runtime is blocked.
struct DropWork<'a, T>(&'a Helped<T>);

impl<T> Drop for DropWork<'_, T> {
    fn drop(&mut self) {
        let work = self.0.work.lock().take();
        drop(work);
    }
}

impl<T> Helped<T> {
    fn poll_from_task(&self, context: &mut Context<'_>) -> Poll<T> {
        self.wakers.task.lock().clone_from(context.waker());
        self.has_run.store(true, Ordering::Relaxed);
        Self::poll(&mut self.work.lock(), context)
    }

    /// Polls the work, unless the task has done that lately or is doing it now.
    fn help(&self) -> Poll<T> {
        if self.has_run.swap(false, Ordering::Relaxed) {
            return Poll::Pending;
        }
        let Some(mut work) = self.work.try_lock() else { return Poll::Pending };
        Self::poll(&mut work, &mut Context::from_waker(&self.wakers.clone().into()))
    }

    fn poll(work: &mut Option<Pin<Box<dyn Future<Output = T> + Send>>>, context: &mut Context<'_>) -> Poll<T> {
        let polled = work.as_mut().map_or(Poll::Pending, |work| work.as_mut().poll(context));
        work.take_if(|_| polled.is_ready());
        polled
    }
}

/// A runtime on its own threads. Dropping it drops all its tasks, and waits for that.
#[derive(Debug)]
pub struct BackgroundRuntime {
    handle: Handle,
    shared: Arc<Shared>,
    /// The sender whose drop stops the runtime, and the thread that owns the runtime.
    running: Option<(oneshot::Sender<()>, std::thread::JoinHandle<()>)>,
}

impl BackgroundRuntime {
    /// Starts a runtime whose threads have this name.
    ///
    /// # Errors
    ///
    /// The operating system refuses a thread or a file descriptor.
    pub async fn start(name: &str, threads: usize) -> io::Result<Self> {
        let cores = Arc::new(Semaphore::new(std::thread::available_parallelism().map_or(1, usize::from)));
        let shared = Arc::new(Shared { application: Handle::current(), is_stopped: AtomicBool::new(false), cores });
        // Each thread of the new runtime gets the application's subscriber, and a way to find its `Background`.
        let of_threads = shared.clone();
        let subscriber = dispatcher::get_default(Dispatch::clone);
        let mark_thread = move || {
            // An application without a subscriber may still install a global one later.
            if !subscriber.is::<NoSubscriber>() {
                LOGGING.with(|logging| {
                    logging.get_or_init(|| dispatcher::set_default(&subscriber));
                });
            }
            CURRENT.with(|current| {
                current.get_or_init(|| of_threads.clone());
            });
        };
        let mut builder = if threads == 1 { Builder::new_current_thread() } else { Builder::new_multi_thread() };
        builder.worker_threads(threads).thread_name(name).on_thread_start(mark_thread.clone()).enable_all();

        let (stop, stopped) = oneshot::channel::<()>();
        let (report, started) = oneshot::channel();
        // The thread owns the runtime, because a runtime must not be dropped inside another.
        let thread = std::thread::Builder::new().name(name.to_owned()).spawn(move || match builder.build() {
            Ok(runtime) => {
                mark_thread();
                drop(report.send(Ok(runtime.handle().clone())));
                // Dropping the sender is the signal.
                runtime.block_on(stopped).unwrap_or_default();
                runtime.shutdown_timeout(BLOCKING_WAIT);
            }
            Err(error) => drop(report.send(Err(error))),
        })?;

        let handle = started.await.map_err(io::Error::other)??;
        Ok(Self { handle, shared, running: Some((stop, thread)) })
    }

    /// Returns the handle of this runtime.
    pub const fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Returns a reference to this runtime, which does not keep it running.
    pub fn background(&self) -> Background {
        Background(Some((self.handle.clone(), self.shared.clone())))
    }

    /// Keeps the runtime until its owner has ended, or until the application's runtime shuts down.
    pub fn keep_until(self, owner_ended: impl Future<Output = ()> + Send + 'static) {
        self.shared.application.clone().spawn(async move {
            owner_ended.await;
            for _ in 0..WIND_DOWN_SECONDS {
                SystemClock::default().sleep(Duration::from_secs(1)).await;
                if self.handle.metrics().num_alive_tasks() == 0 {
                    break;
                }
            }
            drop(self);
        });
    }
}

impl Drop for BackgroundRuntime {
    fn drop(&mut self) {
        self.shared.is_stopped.store(true, Ordering::Release);
        let Some((stop, thread)) = self.running.take() else { return };
        drop(stop);
        // Wait for the thread, because its tasks may hold the lock of a store that the application is about to open
        // again.
        if thread.join().is_err() {
            tracing::error!("a background runtime panicked while it stopped");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn work_that_begins_apart_blocks_neither_runtime_and_ends_in_its_caller() {
        let runtime = BackgroundRuntime::start("helper", 1).await.unwrap();
        let background = runtime.background();
        let (report, has_begun) = oneshot::channel();
        let (unblock, unblocked) = std::sync::mpsc::channel();
        let (resume, resumed) = oneshot::channel();
        let work = async move {
            report.send(()).unwrap();
            unblocked.recv_timeout(Duration::from_mins(1)).unwrap();
            resumed.await.unwrap();
            tokio::task::yield_now().await;
            std::thread::current().id()
        };
        let others = async {
            has_begun.await.unwrap();
            background.run(async move { unblock.send(()).unwrap() }).await.unwrap();
            resume.send(()).unwrap();
        };

        let (thread, ()) = tokio::join!(background.begin_apart(Box::pin(work)), others);
        assert_eq!(thread, Some(std::thread::current().id()));
    }

    /// With one poll for each `HELP_AFTER`, this work would take half an hour.
    #[test]
    fn work_keeps_its_speed_while_the_application_is_blocked() {
        let application = Builder::new_current_thread().build().unwrap();
        let runtime = application.block_on(BackgroundRuntime::start("helper", 1)).unwrap();
        let background = runtime.background();
        let (done, outcome) = std::sync::mpsc::channel();

        // Nothing drives the application's runtime from here on.
        runtime.handle().spawn(async move {
            let work = async {
                for _ in 0..18_000 {
                    tokio::task::yield_now().await;
                }
                "done"
            };
            done.send(background.run_near_application(work).await).unwrap();
        });
        assert_eq!(outcome.recv_timeout(Duration::from_mins(1)), Ok("done"));
    }
}
