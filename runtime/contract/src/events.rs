//! The types of subscriptions to the event log.
//!
//! A subscription returns a *feed*, a stream of events and checkpoints. A checkpoint carries a *cursor*, the position
//! from which a later subscription can resume. Events are grouped by topic into *families*.

use crate::EngineResult;
use crate::feed::{Feed, Resumable};
use futures::{Stream, StreamExt};
use leasehold_core::ids::{ExecutionId, LaneId, Namespace};
use leasehold_core::log::LogEntry;
pub use leasehold_core::log::{
    CursorRolledBack, CursorTooOld, EventCursor, EventFamily, EventKey, EventLabels, LeaseNotice, Notice, SignalImpact,
};
use leasehold_core::time::Rfc3339;
use serde::{Deserialize, Serialize};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use utoipa::ToSchema;

/// The most subscriptions that a node serves at once.
pub const SUBSCRIPTIONS_MAX: usize = 1000;

/// Arguments of every subscription. An event must match all filters, and a missing value matches none.
///
/// Filters apply to the execution as it was just after the event, not as it is now. A subscription can fail with:
///
/// - `invalid_input` if the cursor is corrupt or comes from another store. To detect deleted events or a restored
///   store, pass the error to `CursorTooOld::of` and `CursorRolledBack::of`.
/// - `resource_exhausted` if the node already has 1,000 subscriptions.
/// - `too_many_connections` if feeds already use three quarters of the HTTP server's connections.
/// - `partition_unavailable` if the node is not in a cluster and does not own every partition, as on a standby.
/// - `stream_disconnected` if the node stops, or its store fails for 30 s. Subscribe again from your cursor.
///
/// Retention causes `cursor_too_old` even if your filter excludes the deleted events, so keep saving the cursor when no
/// events arrive. A store that was restored or lost writes causes `cursor_rolled_back`, in open subscriptions too. Both
/// have HTTP status 410.
///
/// Ignore event types that you do not recognise. A submit sends no event, apart from `tag_attached` if the execution
/// has tags. A slow subscriber does not slow down your tasks, and can catch up later.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct Subscribe {
    /// The place after which events are delivered; `now` by default.
    #[serde(default)]
    pub cursor: EventCursor,
    /// Selects one family. The `audit` family is delivered only if you select it, and needs the `admin` scope.
    pub family: Option<EventFamily>,
    /// Selects a namespace.
    pub namespace: Option<Namespace>,
    /// Selects a lane, or several separated by commas.
    #[serde(alias = "lane")]
    pub lane_id: Option<LaneId>,
    /// Selects a kind of execution, or several separated by commas.
    pub kind: Option<String>,
    /// Selects executions with a tag, written `key=value`.
    pub tag: Option<String>,
    /// Selects one execution.
    pub execution_id: Option<ExecutionId>,
}

impl Subscribe {
    /// Selects every event after a cursor.
    pub fn after(cursor: EventCursor) -> Self {
        Self { cursor, ..Self::default() }
    }
}

/// One event, as subscribers receive it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct EventView {
    /// The id, which is the same in every delivery.
    pub id: EventKey,
    /// The time of the change.
    pub occurred_at: Rfc3339,
    /// The type and its details.
    #[serde(flatten)]
    pub notice: Notice,
    /// The execution, unless the event is about a flow, lane, worker or budget.
    pub execution_id: Option<ExecutionId>,
    /// The labels of that execution.
    pub labels: Option<EventLabels>,
}

impl EventView {
    /// Builds the event for one [`Notice`] of a log entry. The entry supplies the time, the execution and its labels.
    pub fn new(id: EventKey, entry: &LogEntry, notice: Notice) -> Self {
        Self {
            id,
            occurred_at: Rfc3339(entry.at),
            notice,
            execution_id: entry.execution(),
            labels: entry.labels.clone(),
        }
    }
}

/// An item of a subscription.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(tag = "item", rename_all = "snake_case")]
pub enum EventItem {
    /// An event.
    Event(Box<EventView>),
    /// A cursor to resume from. It is sent first, after every 100 events, and within a second of any new event, even
    /// one that the filters exclude.
    Checkpoint {
        /// The cursor from which to resume after all earlier items.
        cursor: EventCursor,
        /// True once every event from before the subscription was delivered.
        caught_up: bool,
    },
}

impl EventItem {
    /// Advances a cursor to just after this item.
    pub fn advance(&self, own: &mut EventCursor) {
        match self {
            Self::Event(event) => own.pass(event.id),
            Self::Checkpoint { cursor, .. } => own.clone_from(cursor),
        }
    }
}

/// The items of a subscription. It ends only with an error; `stream_disconnected` carries the text of a cursor.
pub type EventFeed = Feed<EventItem>;

impl Resumable<EventItem> for Subscribe {
    fn id(item: &EventItem) -> Option<String> {
        if let EventItem::Checkpoint { cursor, .. } = item { Some(cursor.to_string()) } else { None }
    }

    fn resume(&mut self, id: &str) -> EngineResult<()> {
        id.parse().map(|cursor| self.cursor = cursor)
    }

    fn pass(&mut self, item: &EventItem) -> EngineResult<()> {
        item.advance(&mut self.cursor);
        Ok(())
    }
}

/// Declares a wrapper of `Subscribe` for each operation that subscribes to a single family of events.
macro_rules! of_one_family {
    ($($name:ident),*) => {$(
        /// Arguments of the operation of this name, which sets the family.
        #[derive(Clone, Debug, Default, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub Subscribe);

        impl From<Subscribe> for $name {
            fn from(args: Subscribe) -> Self {
                Self(args)
            }
        }

        impl utoipa::PartialSchema for $name {
            fn schema() -> utoipa::openapi::RefOr<utoipa::openapi::Schema> {
                <Subscribe as utoipa::PartialSchema>::schema()
            }
        }

        impl ToSchema for $name {}

        impl Resumable<EventItem> for $name {
            fn id(item: &EventItem) -> Option<String> {
                Subscribe::id(item)
            }

            fn resume(&mut self, id: &str) -> EngineResult<()> {
                self.0.resume(id)
            }

            fn pass(&mut self, item: &EventItem) -> EngineResult<()> {
                self.0.pass(item)
            }
        }
    )*};
}

of_one_family!(SubscribeLeaseHistory, SubscribeCompletion, SubscribeSignalDelivery, SubscribeInstanceTags);

/// The events of a subscription, without its checkpoints. It keeps the cursor just after the last event.
#[derive(Debug)]
pub struct EventStream {
    feed: EventFeed,
    cursor: EventCursor,
}

impl EventStream {
    /// Wraps a feed that has not been read yet, such as the result of `subscribe_events` on an `HttpEngine`.
    ///
    /// A feed from an `HttpEngine` tries to reconnect for 60 s if the connection is lost.
    pub async fn new(mut feed: EventFeed) -> EngineResult<Self> {
        match feed.next().await.transpose()? {
            Some(EventItem::Checkpoint { cursor, .. }) => Ok(Self { feed, cursor }),
            _ => Err(crate::EngineError::invalid_input("the feed does not begin with a checkpoint")),
        }
    }

    /// Waits for the next event. A cancelled wait loses none.
    pub async fn next(&mut self) -> Option<EngineResult<EventView>> {
        StreamExt::next(self).await
    }

    /// Returns the cursor just after the last event received.
    pub const fn cursor(&self) -> &EventCursor {
        &self.cursor
    }
}

impl Stream for EventStream {
    type Item = EngineResult<EventView>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        while let Some(item) = ready!(self.feed.poll_next_unpin(context)?) {
            item.advance(&mut self.cursor);
            if let EventItem::Event(event) = item {
                return Poll::Ready(Some(Ok(*event)));
            }
        }
        Poll::Ready(None)
    }
}
