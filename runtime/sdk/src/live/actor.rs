//! Defines the trait of a live actor's state.

use super::{Live, LiveContext};
use crate::Address;
use leasehold_actors::apps::live::HookError;

/// A struct that lives in memory, once for each key in the whole cluster, and runs one method at a time.
///
/// The first message to a key starts its actor, on the node that owns the key. The actor stops after two idle minutes,
/// and when its key moves to another node. A [`Stored`](super::Stored) field survives that, and a crash too. If messages
/// and timers must also survive a crash, use a [`DurableActor`](crate::DurableActor) instead.
///
/// ```
/// # mod leasehold { pub use leasehold_sdk::{live::*, Client, HookError, Method}; }
/// # use leasehold::{Client, LiveActorBuilder};
/// use leasehold::{HookError, Live, LiveActor, LiveContext, Method, Topic};
///
/// struct Room {
///     lines: Vec<String>,
/// }
///
/// const SAY: Method<Room, String, usize> = Method::new("say");
/// const LINES: Topic<Room, String> = Topic::new("lines");
///
/// impl LiveActor for Room {
///     const NAME: &str = "room";
///
///     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> {
///         Ok(Room { lines: Vec::new() })
///     }
/// }
///
/// async fn say(me: &mut Live<Room>, text: String) -> anyhow::Result<usize> {
///     me.lines.push(text.clone());
///     me.publish(LINES, text);
///     Ok(me.lines.len())
/// }
///
/// # async fn example(builder: LiveActorBuilder<Room>, client: Client) -> anyhow::Result<()> {
/// // `builder` is `node.live_actor::<Room>()`, and `client` is `node.client()`.
/// builder.method(SAY, say).start()?;
///
/// let room = client.live(Room::at("lobby"));
/// let mut lines = room.subscribe(LINES).await?;
/// assert_eq!(room.ask(SAY, "hello".into()).await?, 1);
/// assert_eq!(lines.next().await, Some(Ok("hello".to_owned())));
/// # Ok(())
/// # }
/// # fn main() {}
/// ```
///
/// | To | Use |
/// |---|---|
/// | Keep state in the store | [`LiveContext::stored`] |
/// | Message another actor without waiting | [`Live::tell`] |
/// | Call a method later, or periodically | [`Live::after`], [`Live::every`] |
/// | Read a socket or a channel | [`Live::follow`] |
/// | Send items to subscribers on any node | [`Live::publish`], [`LiveHandle::subscribe`](super::LiveHandle::subscribe) |
/// | Answer a quick ask several times faster | [`LiveActorBuilder::pure_method`](super::LiveActorBuilder::pure_method) |
/// | Wait for something slow without blocking the actor | [`Later`](super::Later) |
/// | Run without a message, and restart by itself | [`LiveActorBuilder::always_running`](super::LiveActorBuilder::always_running) |
/// | Use a database pool | [`Live::data`], [`Live::fence`] |
/// | Ask other actors, or submit tasks | [`Live::client`] |
///
/// After a node crashes, its keys start elsewhere once its lease of 6 seconds has expired. During an outage of the
/// store, calls wait. The instance keeps its memory.
///
/// A panic fails the running call, and drops the instance without its stop hook. The next message starts a new one,
/// after a pause of 10 ms that doubles up to 5 seconds while no call finishes.
/// Methods and hooks run in a `live_actor` tracing span with the fields `kind` and `key`.
pub trait LiveActor: Sized + Send + 'static {
    /// The name, which must be unique among the program's live actors: 1 to 256 bytes.
    const NAME: &'static str;

    /// The version of the stored value's shape. Raise it for a change that `#[serde(default)]` cannot cover.
    ///
    /// Code with a lower version refuses to start on the value, so it cannot damage it.
    const SCHEMA: u32 = 1;

    /// Converts a stored value from the older version `from` to [`Self::SCHEMA`]. The next update stores the result.
    ///
    /// # Errors
    ///
    /// An error fails the start, and leaves the stored value unchanged.
    fn migrate(from: u32, state: serde_json::Value) -> Result<serde_json::Value, HookError> {
        let _ = from;
        Ok(state)
    }

    /// Builds the state of a key. Load it, set timers and follow streams here.
    ///
    /// It runs after [`Self::on_stop`] of the key's previous instance has finished, even on another node.
    ///
    /// # Errors
    ///
    /// An error or a panic fails the waiting `ask`. A `tell` stays queued, and blocks later messages
    /// until a retry succeeds, at least every 5 seconds. So return an error only if a retry can help.
    fn start(context: &mut LiveContext<Self>) -> impl Future<Output = Result<Self, HookError>> + Send;

    /// Runs when the instance stops, for the reason in [`Live::stop_reason`]. The timers and streams have already been
    /// dropped. Stored state needs no saving here.
    ///
    /// A node runs 256 stop hooks of one kind at once. Each has 30 seconds from its turn, or the grace period during a
    /// shutdown. It does not run after a panic, a crash or `Node::shutdown`. The next owner does not wait for a node that
    /// was frozen or cut off, so guard a write to another system with [`Live::fence`].
    ///
    /// # Errors
    ///
    /// An error is logged, and the instance is dropped.
    fn on_stop(me: &mut Live<Self>) -> impl Future<Output = Result<(), HookError>> + Send {
        let _ = me;
        async { Ok(()) }
    }

    /// Returns the address of the actor with this key, of 1 to 256 bytes.
    fn at(key: impl Into<String>) -> Address<Self> {
        Address::of(Self::NAME.into(), key.into())
    }
}
