//! Defines [`Live`] and [`LiveContext`], through which a live actor's code sets timers, follows streams, publishes
//! items and messages other actors.
//!
//! An *instance* is one life of an actor in memory, from its start to its stop.

use super::{LiveActor, LiveError, LiveValue, Topic};
use crate::worker::DataMap;
use crate::{Address, Client, Data, Method};
use futures::{Stream, StreamExt, stream};
use leasehold_actors::apps::live::{Inputs, Message, Published, StopReason, check_encoding};
use leasehold_contract::EngineError;
use leasehold_core::wire;
use std::any::type_name;
use std::fmt::{self, Debug, Formatter};
use std::marker::PhantomData;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// The argument of [`LiveActor::start`]. It has the same methods as [`Live`], but no state yet.
///
/// ```
/// # use leasehold_sdk::{HookError, Method};
/// # use leasehold_sdk::live::{LiveActor, LiveContext};
/// # use std::time::Duration;
/// struct Clock;
///
/// const TICK: Method<Clock> = Method::new("tick");
///
/// impl LiveActor for Clock {
///     const NAME: &str = "clock";
///
///     async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
///         context.every("tick", Duration::from_secs(1), TICK, ());
///         Ok(Clock)
///     }
/// }
/// ```
pub struct LiveContext<A> {
    /// The instance's link to the engine, which holds its timers, streams and topics.
    pub(super) inputs: Inputs,
    pub(super) data: Arc<DataMap>,
    /// Created on first use.
    client: OnceLock<Client>,
    actor: PhantomData<fn() -> A>,
}

/// A running [`LiveActor`], as its methods see it. It dereferences to the actor's state.
///
/// ```
/// # use leasehold_sdk::HookError;
/// # use leasehold_sdk::live::{Live, LiveActor, LiveContext};
/// # #[derive(Default)] struct Room { lines: Vec<String> }
/// # impl LiveActor for Room {
/// #     const NAME: &str = "room";
/// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
/// # }
/// async fn say(me: &mut Live<Room>, text: String) -> anyhow::Result<()> {
///     println!("{text} in {}", me.key());
///     me.lines.push(text); // a field of `Room`
///     Ok(())
/// }
/// ```
pub struct Live<A> {
    pub(super) state: A,
    pub(super) context: LiveContext<A>,
}

impl<A> LiveContext<A> {
    pub(super) const fn new(inputs: Inputs, data: Arc<DataMap>) -> Self {
        Self { inputs, data, client: OnceLock::new(), actor: PhantomData }
    }
}

/// Gives the same methods to both types. `$context` is the path from `self` to its [`LiveContext`].
macro_rules! context_methods {
    ($type:ident $(. $context:ident)?) => {
        impl<A: LiveActor> $type<A> {
            /// Returns the actor's key.
            pub fn key(&self) -> &str {
                self$(.$context)?.inputs.context().key()
            }

            /// Returns the actor's address, which you can put into a message or a task.
            pub fn address(&self) -> Address<A> {
                A::at(self.key())
            }

            /// Returns a number that is higher for each later owner of this key. It always fits an `i64`.
            ///
            /// A node that was frozen or cut off can finish a method or a stop hook after the key's next instance has
            /// started elsewhere. Stored state is safe from that. For data in another system, store the fence with it in
            /// `start`, and make each write conditional on it.
            /// Successive instances on the same node can have the same fence, but never overlap.
            ///
            /// ```sql
            /// UPDATE carts SET fence = $fence WHERE id = $key AND fence <= $fence RETURNING items; -- in `start`
            /// UPDATE carts SET items = $items WHERE id = $key AND fence = $fence; -- if no row changes, call `stop`
            /// ```
            pub fn fence(&self) -> u64 {
                self$(.$context)?.inputs.context().fence()
            }

            /// Returns a value that the actor was registered with, by `.data(value)`.
            ///
            /// ```
            /// # use leasehold_sdk::HookError;
            /// # use leasehold_sdk::live::{Live, LiveActor, LiveContext};
            /// # #[derive(Default)] struct Room { lines: Vec<String> }
            /// # impl LiveActor for Room {
            /// #     const NAME: &str = "room";
            /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
            /// # }
            /// # struct Moderator;
            /// # async fn example(me: &mut Live<Room>) -> anyhow::Result<()> {
            /// let moderator = me.data::<Moderator>()?;
            /// # Ok(())
            /// # }
            /// ```
            ///
            /// # Errors
            ///
            /// There is no value of exactly this type.
            pub fn data<T: Send + Sync + 'static>(&self) -> Result<Data<T>, EngineError> {
                self$(.$context)?.data.get().map(Data).ok_or_else(|| missing_data(A::NAME, type_name::<T>()))
            }

            /// Returns a client of this node. A call from a method or hook first waits for the actor's stored state.
            ///
            /// An ask that closes a cycle fails at once. Two actors that independently `ask` each other at the same time
            /// wait until one times out.
            ///
            /// The client has no codec. To use one, share your own client with `.data(client)`.
            ///
            /// ```
            /// # use leasehold_sdk::{HookError, TaskDef};
            /// # use leasehold_sdk::live::{Live, LiveActor, LiveContext};
            /// # #[derive(Default)] struct Room { lines: Vec<String> }
            /// # impl LiveActor for Room {
            /// #     const NAME: &str = "room";
            /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
            /// # }
            /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
            /// # async fn example(me: &mut Live<Room>) -> anyhow::Result<()> {
            /// me.client().submit_task(MAIL, &"ann@example.com".into()).await?;
            /// # Ok(())
            /// # }
            /// ```
            pub fn client(&self) -> &Client {
                let context = &self$(.$context)?;
                context.client.get_or_init(|| Client::embedded(context.inputs.engine().clone()))
            }

            /// Calls a method once, after `delay`. It replaces any timer or stream with the same name.
            ///
            /// The actor does not become idle while this timer is pending. But the timer ends with the instance, so it
            /// does not survive a move, a shutdown or a panic. Store an important deadline, and set it again in `start`.
            ///
            /// ```
            /// # use leasehold_sdk::{HookError, Method};
            /// # use leasehold_sdk::live::{Live, LiveActor, LiveContext};
            /// # use std::time::Duration;
            /// # #[derive(Default)] struct Room { lines: Vec<String> }
            /// # impl LiveActor for Room {
            /// #     const NAME: &str = "room";
            /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
            /// # }
            /// # const SAY: Method<Room, String> = Method::new("say");
            /// # async fn example(me: &mut Live<Room>) -> anyhow::Result<()> {
            /// me.after("silence", Duration::from_mins(5), SAY, "anyone here?".into());
            /// # Ok(())
            /// # }
            /// ```
            pub fn after<I: LiveValue, O>(&mut self, name: &str, delay: Duration, method: Method<A, I, O>, argument: I) {
                self$(.$context)?.inputs.after(name, delay, Message::call(method.into_name(), Box::new(argument)));
            }

            /// Calls a method after each `period`. It replaces any timer or stream with the same name.
            ///
            /// A busy actor skips ticks instead of queueing them, also while the [`Later`](super::Later) of the last tick
            /// runs. Ticks do not keep the actor from becoming idle.
            ///
            /// ```
            /// # use leasehold_sdk::{HookError, Method};
            /// # use leasehold_sdk::live::{Live, LiveActor, LiveContext};
            /// # use std::time::Duration;
            /// # #[derive(Default)] struct Room { lines: Vec<String> }
            /// # impl LiveActor for Room {
            /// #     const NAME: &str = "room";
            /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
            /// # }
            /// # const SAY: Method<Room, String> = Method::new("say");
            /// # async fn example(me: &mut Live<Room>) -> anyhow::Result<()> {
            /// me.every("rules", Duration::from_hours(1), SAY, "be kind".into());
            /// # Ok(())
            /// # }
            /// ```
            pub fn every<I: LiveValue + Clone, O>(
                &mut self,
                name: &str,
                period: Duration,
                method: Method<A, I, O>,
                argument: I,
            ) {
                let method = method.into_name();
                let tick = move || Message::call(method.clone(), Box::new(argument.clone()));
                self$(.$context)?.inputs.every(name, period, Box::new(tick));
            }

            /// Removes a timer or a stream. Returns false if there is none with this name.
            ///
            /// ```
            /// # use leasehold_sdk::HookError;
            /// # use leasehold_sdk::live::{Live, LiveActor, LiveContext};
            /// # #[derive(Default)] struct Room { lines: Vec<String> }
            /// # impl LiveActor for Room {
            /// #     const NAME: &str = "room";
            /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
            /// # }
            /// # async fn example(me: &mut Live<Room>) -> anyhow::Result<()> {
            /// let was_set = me.cancel("silence");
            /// # Ok(())
            /// # }
            /// ```
            pub fn cancel(&mut self, name: &str) -> bool {
                self$(.$context)?.inputs.cancel(name)
            }

            /// Calls a method with `Some(item)` for each item of a stream, and once with `None` at its end. It replaces
            /// any timer or stream with the same name. A stream that is replaced or cancelled gets no `None`.
            ///
            /// The stream is read only when the actor is free, and takes turns with messages and timers. The actor does
            /// not become idle while it follows a stream. The stream is dropped when the instance stops or panics.
            ///
            /// Map items that are not serialisable first, such as an `io::Error` to its text.
            ///
            /// ```
            /// # use leasehold_sdk::{HookError, Method};
            /// # use leasehold_sdk::live::{Live, LiveActor, LiveContext};
            /// # use futures::stream::BoxStream;
            /// # #[derive(Default)] struct Room { lines: Vec<String> }
            /// # impl LiveActor for Room {
            /// #     const NAME: &str = "room";
            /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
            /// # }
            /// # async fn example(me: &mut Live<Room>, news: BoxStream<'static, String>) -> anyhow::Result<()> {
            /// const HEADLINE: Method<Room, Option<String>> = Method::new("headline");
            ///
            /// me.follow("news", news, HEADLINE);
            /// # Ok(())
            /// # }
            /// ```
            pub fn follow<T: LiveValue, O>(
                &mut self,
                name: &str,
                items: impl Stream<Item = T> + Send + 'static,
                method: Method<A, Option<T>, O>,
            ) {
                let method = method.into_name();
                let items = items.map(Some).chain(stream::once(async { None }));
                let calls = items.map(move |item| Message::call(method.clone(), Box::new(item)));
                self$(.$context)?.inputs.follow(name, calls.boxed());
            }

            /// Sends an item to the current subscribers of a topic, on all nodes. It never waits, and stores nothing.
            ///
            /// The item leaves once the actor's stored state so far is durable.
            ///
            /// ```
            /// # use leasehold_sdk::HookError;
            /// # use leasehold_sdk::live::{Live, LiveActor, LiveContext, Topic};
            /// # #[derive(Default)] struct Room { lines: Vec<String> }
            /// # impl LiveActor for Room {
            /// #     const NAME: &str = "room";
            /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
            /// # }
            /// # const LINES: Topic<Room, String> = Topic::new("lines");
            /// # async fn example(me: &mut Live<Room>) -> anyhow::Result<()> {
            /// me.publish(LINES, "hello".to_owned());
            /// # Ok(())
            /// # }
            /// ```
            pub fn publish<T: LiveValue + Clone + Sync>(&self, topic: Topic<A, T>, item: T) {
                let inputs = &self$(.$context)?.inputs;
                // On a `TestNode`, this warns about an item that could not be sent to another node.
                check_encoding(inputs.engine(), A::NAME, &item, wire::decode_value);
                inputs.publish(topic.name(), Published::item(item));
            }

            /// Sends a message to a live actor without waiting. It leaves once this actor's stored state so far is durable.
            ///
            /// Messages to one address keep their order, also with this actor's later calls. One that has certainly not
            /// run is retried for 30 seconds, and then dropped and logged. A crash of this node loses it.
            ///
            /// ```
            /// # use leasehold_sdk::{HookError, Method};
            /// # use leasehold_sdk::live::{Live, LiveActor, LiveContext};
            /// # #[derive(Default)] struct Room { lines: Vec<String> }
            /// # impl LiveActor for Room {
            /// #     const NAME: &str = "room";
            /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
            /// # }
            /// # const SAY: Method<Room, String> = Method::new("say");
            /// # async fn example(me: &mut Live<Room>) -> anyhow::Result<()> {
            /// me.tell(Room::at("lobby"), SAY, format!("{} has opened", me.key()))?;
            /// # Ok(())
            /// # }
            /// ```
            ///
            /// # Errors
            ///
            /// `resource_exhausted` if 1,024 messages to this address are undelivered, and `invalid_input` for an invalid
            /// address.
            pub fn tell<B: LiveActor, I: LiveValue, O>(
                &self,
                to: Address<B>,
                method: Method<B, I, O>,
                argument: I,
            ) -> Result<(), LiveError> {
                let inputs = &self$(.$context)?.inputs;
                if to.name() != B::NAME {
                    return Err(LiveError::wrong_kind(&to, B::NAME));
                }
                check_encoding(inputs.engine(), B::NAME, &argument, wire::decode_message);
                let message = Message::call(method.into_name(), Box::new(argument));
                inputs.tell(B::NAME, to.key(), message).map_err(LiveError::NotRun)
            }

            /// Returns the reason why [`LiveActor::on_stop`] runs, or `None` outside that hook.
            ///
            /// ```
            /// # use leasehold_sdk::HookError;
            /// # use leasehold_sdk::live::{Live, LiveActor, LiveContext, StopReason};
            /// # #[derive(Default)] struct Room { lines: Vec<String> }
            /// # impl LiveActor for Room {
            /// #     const NAME: &str = "room";
            /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
            /// # }
            /// async fn on_stop(me: &mut Live<Room>) -> Result<(), HookError> {
            ///     if matches!(me.stop_reason(), Some(StopReason::Idle)) {
            ///         println!("everybody has left {}", me.key());
            ///     }
            ///     Ok(())
            /// }
            /// ```
            pub const fn stop_reason(&self) -> Option<StopReason> {
                self$(.$context)?.inputs.stop_reason()
            }

            /// Stops this instance after the current method, and runs its stop hook.
            ///
            /// The next message starts a new instance. So does a subscriber or `always_running`, without a message.
            /// If you call it in `start`, the instance still runs its first message.
            ///
            /// ```
            /// # use leasehold_sdk::HookError;
            /// # use leasehold_sdk::live::{Live, LiveActor, LiveContext};
            /// # #[derive(Default)] struct Room { lines: Vec<String> }
            /// # impl LiveActor for Room {
            /// #     const NAME: &str = "room";
            /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
            /// # }
            /// async fn close(me: &mut Live<Room>, (): ()) -> anyhow::Result<()> {
            ///     me.stop();
            ///     Ok(())
            /// }
            /// ```
            pub const fn stop(&mut self) {
                self$(.$context)?.inputs.stop();
            }
        }

        impl<A> Debug for $type<A> {
            fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
                self$(.$context)?.inputs.fmt(f)
            }
        }
    };
}

context_methods!(LiveContext);
context_methods!(Live.context);

fn missing_data(actor: &str, data: &str) -> EngineError {
    EngineError::invalid_input(format!(
        "the live actor {actor:?} has no data of the type {data}; add it with `.data(value)`"
    ))
}

impl<A> Deref for Live<A> {
    type Target = A;

    fn deref(&self) -> &A {
        &self.state
    }
}

impl<A> DerefMut for Live<A> {
    fn deref_mut(&mut self) -> &mut A {
        &mut self.state
    }
}
