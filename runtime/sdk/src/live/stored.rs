//! Keeps one value of a live actor in the node's store.
//!
//! [`Stored`] turns each update into JSON, with the same code as a durable actor's state. The engine decides when that
//! JSON is committed, and holds the actor's replies until then. [`Writer`] applies the codec and makes the commit.

use super::{LiveActor, LiveActorBuilder, LiveContext};
use crate::codec::Codec;
use crate::durable::{Baseline, Layout};
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use leasehold_actors::apps::live::{StateCell, StateWriter};
use leasehold_actors::{EngineHandle, LiveRecord};
use leasehold_contract::{ActorSnapshot, EngineError, EngineResult, JsonText};
use leasehold_fleet::Host;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::{self, Debug, Formatter};
use std::ops::Deref;
use std::sync::Arc;

/// The part of a [`LiveActor`]'s state that survives a stop, a move and a crash. It dereferences to the value.
///
/// [`update`](Self::update) does not wait. Every later reply, tell and published item of the actor leaves only once
/// the update is durable, and updates that arrive during one commit share the next.
///
/// ```
/// # mod leasehold { pub use leasehold_sdk::{live::*, HookError}; }
/// use leasehold::{HookError, Live, LiveActor, LiveContext, Stored};
///
/// #[derive(Default, serde::Serialize, serde::Deserialize)]
/// struct Profile {
///     items: Vec<String>,
/// }
///
/// struct Player {
///     profile: Stored<Profile>,
/// }
///
/// impl LiveActor for Player {
///     const NAME: &str = "player";
///
///     async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
///         Ok(Player { profile: context.stored().await? })
///     }
/// }
///
/// async fn buy(me: &mut Live<Player>, item: String) -> anyhow::Result<usize> {
///     me.profile.update(|profile| profile.items.push(item))?;
///     Ok(me.profile.items.len())
/// }
/// # fn main() {}
/// ```
///
/// The value is stored like the state of a [`DurableActor`](crate::DurableActor): as a JSON object of at most
/// 1,000,000 bytes, under the actor's name and key. Mark a new field with `#[serde(default)]`. Older code keeps a
/// top-level field that it does not know, and refuses to start if it would lose a nested one.
pub struct Stored<T> {
    value: T,
    /// Keeps the stored fields that `T` lacks, so that an update writes them back.
    baseline: Baseline,
    /// The JSON that is stored, or that will be stored next.
    json: Option<Bytes>,
    /// Passes each new JSON to the engine, which commits it.
    cell: StateCell,
    settings: Settings,
}

/// The codec that was registered for a kind of actor. It is kept among the values of `.data(value)`.
struct KindCodec(Codec);

/// The facts that decide how an actor's value is stored.
#[derive(Clone)]
struct Settings {
    engine: Arc<EngineHandle>,
    kind: &'static str,
    layout: Layout,
    codec: Codec,
    /// True if the kind was registered with a codec, even an empty one.
    has_codec: bool,
}

impl Settings {
    /// Refuses to store a readable value on a node whose other values pass through a codec.
    fn check_codec(&self) -> Result<(), String> {
        if self.has_codec || !self.engine.has_worker_codec() {
            return Ok(());
        }
        Err("a worker of this node has a codec, but this actor has none; register it with `.codec(codec)`, \
             or with `.codec(Codec::new())` to store plain JSON"
            .to_owned())
    }

    fn refusal(&self, verb: &str, cause: &str) -> EngineError {
        EngineError::invalid_input(format!("the live actor {:?} cannot {verb} its state: {cause}", self.kind))
    }

    /// Returns the JSON to store for a value.
    fn encode<T: Serialize + DeserializeOwned>(&self, value: &T, baseline: &Baseline) -> EngineResult<Bytes> {
        let json = self.check_codec().and_then(|()| baseline.encode(value, &self.codec));
        match json.map_err(|cause| self.refusal("store", &cause))?.bytes() {
            json if json.starts_with(b"{") => Ok(json.clone()),
            _ => Err(self.refusal("store", "it is not a JSON object; wrap the value in a struct with named fields")),
        }
    }
}

impl<A: LiveActor> LiveActorBuilder<A> {
    /// Sets the [codec](crate::codec) of the actor's [`Stored`] value.
    ///
    /// If a worker of the node has a codec, an actor without one cannot store. `Codec::new()` stores plain JSON.
    pub fn codec(mut self, codec: Codec) -> Self {
        self.data.insert(KindCodec(codec));
        self
    }
}

impl<A: LiveActor> LiveContext<A> {
    /// Loads the actor's [`Stored`] value, which is `T::default()` for a new key. An actor has at most one.
    ///
    /// From then on, no earlier instance of the key can write the value. This takes one commit, and waits while the
    /// store is down.
    ///
    /// ```
    /// # use leasehold_sdk::HookError;
    /// # use leasehold_sdk::live::{LiveActor, LiveContext, Stored};
    /// # #[derive(Default)] struct Room { lines: Vec<String> }
    /// # impl LiveActor for Room {
    /// #     const NAME: &str = "room";
    /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
    /// # }
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Score { points: u64 }
    /// # async fn example(context: &mut LiveContext<Room>) -> anyhow::Result<()> {
    /// let score: Stored<Score> = context.stored().await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `invalid_input` for a second call, if the stored value cannot be decoded or has a higher
    /// [schema](LiveActor::SCHEMA), and if a durable actor has the same name and key.
    pub async fn stored<T: Serialize + DeserializeOwned + Default>(&mut self) -> Result<Stored<T>, EngineError> {
        let mut record = LiveRecord::new(&self.inputs, A::NAME);
        let codec = self.data.get::<KindCodec>();
        let settings = Settings {
            engine: record.engine().clone(),
            kind: A::NAME,
            layout: Layout {
                schema: A::SCHEMA,
                migrate: |from, state| A::migrate(from, state).map_err(|error| error.to_string()),
            },
            has_codec: codec.is_some(),
            codec: codec.map_or_default(|codec| codec.0.clone()),
        };
        // These checks precede the load, because a second load would fence out the first.
        if self.inputs.has_state() {
            return Err(settings.refusal("load", "it has a stored value already; put all fields into one struct"));
        }
        settings.check_codec().map_err(|cause| settings.refusal("store", &cause))?;

        // Load and decode the value.
        let (stored, is_stale) = load(&mut record, &settings.codec).await?;
        let (value, baseline, must_write) =
            Baseline::open_live::<T>(&stored, settings.layout).map_err(|cause| settings.refusal("load", &cause))?;

        // A migrated value, a random default and a value under an old encryption key are stored without an update.
        // A value that the codec would make too large stays as it is, so that an update can still shrink it.
        let rewritten = if must_write {
            Some(settings.encode(&value, &baseline)?)
        } else {
            is_stale.then(|| settings.encode(&value, &baseline).ok()).flatten()
        };
        let json = rewritten.clone().or_else(|| stored.state.map(|json| json.bytes().clone()));

        // Give the engine the writer with which it commits updates.
        let writer = Writer { record, settings: settings.clone() };
        let cell = self.inputs.open_state(Box::new(writer), json.clone())?;
        if rewritten.is_some() {
            cell.stage(rewritten);
        }
        Ok(Stored { value, baseline, json, cell, settings })
    }
}

/// Returns the decoded state, and true if it was encoded with another key or layer than the codec's current ones.
fn load<'a>(record: &'a mut LiveRecord, codec: &'a Codec) -> BoxFuture<'a, EngineResult<(ActorSnapshot, bool)>> {
    async move {
        let stored = record.load().await?;
        record.keep_trying(|| codec.open_stored(stored.clone())).await
    }
    .boxed()
}

impl<T: Serialize + DeserializeOwned + Default> Stored<T> {
    /// Changes the value, and returns the result of `change`. It does not wait for the store.
    ///
    /// The updates of one method are committed together, even if the method returns an error.
    ///
    /// ```
    /// # use leasehold_sdk::live::Stored;
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Score { points: u64 }
    /// # async fn example(score: &mut Stored<Score>) -> anyhow::Result<()> {
    /// score.update(|score| score.points += 10)?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `invalid_input` if the new value is too large or would not survive JSON, as with a NaN. The value is then as it
    /// was before the method's uncommitted updates, and the call fails even if the method ignores this error.
    pub fn update<R>(&mut self, change: impl FnOnce(&mut T) -> R) -> Result<R, EngineError> {
        let result = change(&mut self.value);
        match self.settings.encode(&self.value, &self.baseline) {
            Ok(json) => self.stage(Some(json)),
            Err(error) => {
                self.roll_back(&error);
                return Err(error);
            }
        }
        Ok(result)
    }

    /// Removes the stored value, and resets this one to its default. Like an update, it does not wait.
    ///
    /// ```
    /// # use leasehold_sdk::live::Stored;
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Score { points: u64 }
    /// # async fn example(score: &mut Stored<Score>) -> anyhow::Result<()> {
    /// score.delete();
    /// assert_eq!(score.points, 0);
    /// # Ok(())
    /// # }
    /// ```
    pub fn delete(&mut self) {
        self.value = T::default();
        self.baseline.unknown.clear();
        self.stage(None);
    }

    fn stage(&mut self, json: Option<Bytes>) {
        if json != self.json {
            self.json.clone_from(&json);
            self.cell.stage(json);
        }
    }

    /// Fails the running call, and returns to the last value that could be stored.
    fn roll_back(&mut self, error: &EngineError) {
        self.json = self.cell.roll_back(error);
        let mut good = ActorSnapshot::default();
        good.state = self.json.clone().and_then(JsonText::new);
        good.schema = Some(self.settings.layout.schema);
        // If this panics, the instance is dropped, and the next one loads the stored value.
        (self.value, self.baseline, _) = Baseline::open_live(&good, self.settings.layout)
            .unwrap_or_else(|cause| panic!("the last good state can no longer be decoded: {cause}"));
    }
}

impl<T> Stored<T> {
    /// Waits until all updates so far are durable. Call it before you tell another system about them.
    ///
    /// ```
    /// # use leasehold_sdk::live::Stored;
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Score { points: u64 }
    /// # async fn post_to_leaderboard(_: u64) {}
    /// # async fn example(score: &mut Stored<Score>) -> anyhow::Result<()> {
    /// score.update(|score| score.points += 10)?;
    /// score.flush().await?;
    /// post_to_leaderboard(score.points).await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// The write was refused, because a later instance has loaded the value. This instance then ends.
    pub fn flush(&self) -> impl Future<Output = Result<(), EngineError>> + Send {
        self.cell.flush()
    }
}

impl<T> Deref for Stored<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

impl<T: Debug> Debug for Stored<T> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Stored").field(&self.value).finish()
    }
}

/// Encodes the JSON of an instance with its codec, and commits it.
struct Writer {
    record: LiveRecord,
    settings: Settings,
}

impl StateWriter for Writer {
    fn write(&mut self, value: Option<Bytes>) -> BoxFuture<'_, EngineResult<()>> {
        async move {
            let Settings { engine, kind, layout, codec, .. } = &self.settings;
            let Some(json) = value else { return self.record.write(None, layout.schema).await };
            let mut state = JsonText::new(json).ok_or_else(|| self.settings.refusal("store", "it is not JSON"))?;
            if codec.changes(state.bytes()) {
                let seed = engine.entropy().uuid();
                let encode = || async { codec.encoder(&**engine, || seed).state(kind, state.clone()).await };
                state = Box::pin(self.record.keep_trying(encode)).await?;
            }
            self.record.write(Some(state), layout.schema).await
        }
        .boxed()
    }
}
