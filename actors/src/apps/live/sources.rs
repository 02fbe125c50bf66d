//! Holds the timers and streams of one live actor, and turns them into calls of its methods.
//!
//! Timers and streams share one set of names. Each firing of a periodic timer is a *tick*.
//!
//! Some methods reply *late*: they return a future, which runs on in another task. An actor has a limited number of
//! those, so a call of such a method first needs a [`LaterSlot`]. If none is free, a tick is skipped, while a stream
//! item or a one-time timer waits.

use super::envelope::LaterSlot;
use super::mailbox::Mailbox;
use super::payload::Message;
use futures::stream::{self, AbortHandle, Abortable, BoxStream, SelectAll};
use futures::{Stream, StreamExt};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

/// The time at which a timer is due, and a number that keeps equal times in the order in which they were set.
type Due = (Duration, u64);

/// The call that a timer makes.
pub(super) enum Action {
    Once(Message),
    Every {
        period: Duration,
        /// Builds each call.
        message: Box<dyn FnMut() -> Message + Send>,
        /// A tick's late reply holds a clone until it ends. Further ticks are skipped while that clone exists.
        tick: Arc<()>,
    },
}

/// A call that a timer or a stream has produced.
pub(super) struct Input {
    pub message: Message,
    pub later: Option<LaterSlot>,
    /// False for a periodic timer, which must not keep its actor from becoming idle.
    pub is_activity: bool,
}

enum Streamed {
    Call(Input),
    /// The stream with this name has ended.
    End(Arc<str>),
}

/// The timers and streams of an instance.
#[derive(Default)]
pub(super) struct Sources {
    /// The timers by due time, each with its name.
    timers: BTreeMap<Due, (Arc<str>, Action)>,
    /// The key in `timers` of each name.
    due_times: BTreeMap<Arc<str>, Due>,
    /// The number of timers set so far, which orders those with equal times.
    timers_set: u64,
    /// The number of timers that fire once.
    pending_once: usize,
    streams: Option<SelectAll<Abortable<BoxStream<'static, Streamed>>>>,
    stream_names: BTreeMap<Arc<str>, AbortHandle>,
    /// Alternates with each poll, so that neither timers nor streams can starve the other.
    is_streams_turn: bool,
}

impl Sources {
    /// Sets a timer, in place of whatever has its name.
    pub fn set_timer(&mut self, name: &str, due: Duration, action: Action) {
        self.cancel_stream(name);
        // Reuse the allocated name of the timer that this one replaces.
        let name = self.remove_timer(name).map_or_else(|| name.into(), |(name, _)| name);
        self.insert_timer(name, due, action);
    }

    /// Adds a stream, in place of whatever has its name.
    pub fn follow(&mut self, mailbox: &Arc<Mailbox>, name: &str, calls: impl Stream<Item = Message> + Send + 'static) {
        self.cancel(name);
        let name: Arc<str> = name.into();
        let mailbox = mailbox.clone();
        let calls = calls.then(move |message| with_slot(mailbox.clone(), message));

        let (calls, abort) = stream::abortable(calls.chain(stream::iter([Streamed::End(name.clone())])).boxed());
        self.streams.get_or_insert_default().push(calls);
        self.stream_names.insert(name, abort);
    }

    /// Removes a timer or a stream. Returns false if there is none with this name.
    pub fn cancel(&mut self, name: &str) -> bool {
        self.remove_timer(name).is_some() || self.cancel_stream(name)
    }

    fn cancel_stream(&mut self, name: &str) -> bool {
        self.stream_names.remove(name).map(|stream| stream.abort()).is_some()
    }

    /// Adds `now` to the due times, which until then are only delays.
    pub fn begin(&mut self, now: Duration) {
        self.pending_once = 0;
        for ((delay, _), (name, action)) in std::mem::take(&mut self.timers) {
            self.insert_timer(name, now + delay, action);
        }
    }

    /// Returns true if there is a stream, or a timer that fires once.
    pub fn prevents_idle_stop(&self) -> bool {
        self.pending_once > 0 || !self.stream_names.is_empty()
    }

    pub fn next_timer(&self) -> Option<Duration> {
        self.timers.first_key_value().map(|((due, _), _)| *due)
    }

    /// Returns the next call. Timers and streams take turns.
    pub fn poll(&mut self, context: &mut Context<'_>, mailbox: &Arc<Mailbox>, now: Duration) -> Option<Input> {
        self.is_streams_turn = !self.is_streams_turn;
        if self.is_streams_turn {
            self.poll_streams(context).or_else(|| self.fire(context, mailbox, now))
        } else {
            self.fire(context, mailbox, now).or_else(|| self.poll_streams(context))
        }
    }

    fn insert_timer(&mut self, name: Arc<str>, due: Duration, action: Action) {
        self.timers_set += 1;
        self.pending_once += usize::from(matches!(action, Action::Once(_)));
        let due = (due, self.timers_set);
        self.due_times.insert(name.clone(), due);
        self.timers.insert(due, (name, action));
    }

    fn remove_timer(&mut self, name: &str) -> Option<(Arc<str>, Action)> {
        let (name, action) = self.timers.remove(&self.due_times.remove(name)?)?;
        self.pending_once -= usize::from(matches!(action, Action::Once(_)));
        Some((name, action))
    }

    /// Returns the call of the first timer if it is due, and schedules a periodic one again.
    fn fire(&mut self, context: &Context<'_>, mailbox: &Arc<Mailbox>, now: Duration) -> Option<Input> {
        let (&(due, _), (name, _)) = self.timers.first_key_value().filter(|((due, _), _)| *due <= now)?;
        match self.remove_timer(&name.clone())? {
            (name, Action::Once(mut message)) => {
                let needs_slot = needs_slot(mailbox, &mut message);
                let later = needs_slot.then(|| LaterSlot::try_take(mailbox)).flatten();
                if needs_slot && later.is_none() {
                    // No slot is free. Turn the timer into a stream of one call, which can wait without delaying
                    // others.
                    self.follow(mailbox, &name, stream::iter([message]));
                    context.waker().wake_by_ref();
                    return None;
                }
                Some(Input { message, later, is_activity: true })
            }
            (name, Action::Every { period, mut message, tick }) => {
                let input = next_tick(mailbox, message(), &tick);
                // Missed ticks are not made up.
                let next = if due + period > now { due + period } else { now + period };
                self.insert_timer(name, next, Action::Every { period, message, tick });
                input
            }
        }
    }

    fn poll_streams(&mut self, context: &mut Context<'_>) -> Option<Input> {
        loop {
            match self.streams.as_mut()?.poll_next_unpin(context) {
                Poll::Ready(Some(Streamed::Call(input))) => return Some(input),
                Poll::Ready(Some(Streamed::End(name))) => drop(self.cancel_stream(&name)),
                Poll::Ready(None) => self.streams = None,
                Poll::Pending => return None,
            }
        }
    }
}

/// Returns true if a call's method may reply late. An unknown method is reported when the call should run.
fn needs_slot(mailbox: &Mailbox, message: &mut Message) -> bool {
    mailbox.kind.prepare(message).is_ok() && mailbox.kind.method_of(message).may_reply_late
}

/// Waits until a stream's call may run.
async fn with_slot(mailbox: Arc<Mailbox>, mut message: Message) -> Streamed {
    let mut later = None;
    if needs_slot(&mailbox, &mut message) {
        later = mailbox.later_room.acquire().await.ok().map(|permit| LaterSlot::new(&mailbox, permit));
    }
    Streamed::Call(Input { message, later, is_activity: true })
}

/// Returns the call of a periodic timer, unless it must be skipped.
fn next_tick(mailbox: &Arc<Mailbox>, mut message: Message, tick: &Arc<()>) -> Option<Input> {
    let mut later = None;
    if needs_slot(mailbox, &mut message) {
        let is_last_running = Arc::strong_count(tick) > 1;
        if is_last_running {
            return None;
        }
        later.insert(LaterSlot::try_take(mailbox)?).tick = Some(tick.clone());
    }
    Some(Input { message, later, is_activity: false })
}
