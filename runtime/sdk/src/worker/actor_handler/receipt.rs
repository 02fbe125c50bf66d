//! Finds out whether a ractor actor has taken a message from its mailbox.
//!
//! ractor has no call for that. But it stores the sender's current span with each message, and enters that span while
//! the actor handles the message. So the message is sent under a private subscriber, whose span records that it was
//! entered, and enters the sender's real span.

use parking_lot::Mutex;
use std::cell::Cell;
use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use tracing::{Dispatch, Event, Level, Metadata, Span, Subscriber};
use tracing_core::callsite::DefaultCallsite;
use tracing_core::span::{Attributes, Current, Id, Record};
use tracing_core::{Kind, LevelFilter};

static OBSERVER: LazyLock<Dispatch> = LazyLock::new(|| Dispatch::new(Observer::default()));
static CALLSITE: DefaultCallsite = DefaultCallsite::new(&METADATA);
static METADATA: Metadata<'static> = tracing_core::metadata! {
    name: "actor_task",
    target: module_path!(),
    level: Level::TRACE,
    fields: &[],
    callsite: &CALLSITE,
    kind: Kind::SPAN,
};

thread_local! {
    /// The receipt of the message that this thread is sending.
    static SENDING: Cell<Option<Arc<Receipt>>> = const { Cell::new(None) };
}

/// Records whether the actor has begun to handle one message.
pub(super) struct Receipt {
    /// The span that was current when the message was sent.
    sender: Span,
    is_received: AtomicBool,
}

impl Receipt {
    /// Runs `send`, which sends one message. Returns its receipt, if this program can have receipts.
    pub fn attach<T>(send: impl FnOnce() -> T) -> (T, Option<Arc<Self>>) {
        if uses_log_fallback() {
            return (send(), None);
        }

        let receipt = Arc::new(Self { sender: Span::current(), is_received: AtomicBool::new(false) });
        SENDING.set(Some(receipt.clone()));
        let sent = tracing::dispatcher::with_default(&OBSERVER, send);
        // If `SENDING` is still set, ractor never asked for the current span, so the receipt would never be filled in.
        (sent, SENDING.take().is_none().then_some(receipt))
    }

    pub fn is_received(&self) -> bool {
        self.is_received.load(Ordering::Acquire)
    }
}

/// Returns true if `tracing` writes to a logger of the `log` crate. Using any subscriber would end that for good.
fn uses_log_fallback() -> bool {
    !tracing::dispatcher::has_been_set()
        && tracing::if_log_enabled!(Level::ERROR, { tracing::log::max_level().to_level().is_some() } else { false })
}

/// The private subscriber. It gives each message a span of its own, and records nothing else.
#[derive(Default)]
struct Observer {
    /// The number of span ids handed out.
    spans: AtomicU64,
    receipts: Mutex<HashMap<Id, Arc<Receipt>>>,
}

impl Observer {
    fn next_id(&self) -> Id {
        Id::from_u64(self.spans.fetch_add(1, Ordering::Relaxed) + 1)
    }

    fn receipt(&self, id: &Id) -> Option<Arc<Receipt>> {
        self.receipts.lock().get(id).cloned()
    }
}

impl Subscriber for Observer {
    /// ractor calls this while it sends a message. Returns a new span that stands for the message's receipt.
    fn current_span(&self) -> Current {
        let Some(receipt) = SENDING.take() else { return Current::none() };
        let id = self.next_id();
        self.receipts.lock().insert(id.clone(), receipt);
        Current::new(id, &METADATA)
    }

    /// ractor calls this when the actor begins to handle the message.
    fn enter(&self, id: &Id) {
        if let Some(receipt) = self.receipt(id) {
            receipt.is_received.store(true, Ordering::Release);
            receipt.sender.with_subscriber(|(id, subscriber)| subscriber.enter(id));
        }
    }

    fn exit(&self, id: &Id) {
        if let Some(receipt) = self.receipt(id) {
            receipt.sender.with_subscriber(|(id, subscriber)| subscriber.exit(id));
        }
    }

    fn try_close(&self, id: Id) -> bool {
        // The sender's span closes outside the lock.
        let receipt = self.receipts.lock().remove(&id);
        receipt.is_some()
    }

    fn enabled(&self, _: &Metadata<'_>) -> bool {
        false
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::OFF)
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        self.next_id()
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, _: &Event<'_>) {}
}
