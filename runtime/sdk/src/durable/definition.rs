//! Defines actors, their methods and their addresses. Callers and workers share these definitions.

use crate::steps::Child;
use crate::worker::{HandlerError, TaskOptions};
use leasehold_core::mailbox::MailboxPolicy;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::borrow::Cow;
use std::fmt::{self, Debug, Display, Formatter};
use std::marker::PhantomData;

/// The state of a [durable actor](super): a struct of at most 1,000,000 bytes as JSON. A new key has the default.
///
/// Declare each of its methods as a [`Method`].
///
/// ```
/// # use leasehold_sdk::DurableActor;
/// #[derive(Default, serde::Serialize, serde::Deserialize)]
/// struct Cart {
///     items: Vec<String>,
/// }
///
/// impl DurableActor for Cart {
///     const NAME: &str = "cart";
/// }
/// ```
pub trait DurableActor: Default + Serialize + DeserializeOwned + Send + 'static {
    /// The name: 1 to 128 bytes without a slash, comma or space.
    const NAME: &'static str;

    /// The number of the state's layout, from 1. A worker does not run methods on a state that was stored with a higher
    /// number.
    const SCHEMA: u32 = 1;

    /// Converts a state from a lower schema to [`Self::SCHEMA`], before a method or a read. The default keeps it.
    fn migrate(from: u32, state: Value) -> Result<Value, HandlerError> {
        let _ = from;
        Ok(state)
    }

    /// Sets the options of all its messages, such as their lane.
    fn options(message: Child) -> Child {
        message
    }

    /// Returns the address of the actor with this key, of 1 to 256 bytes.
    fn at(key: impl Into<String>) -> Address<Self> {
        Address::named(Self::NAME, key)
    }
}

/// The state of an actor whose definition this program does not have, in any schema version.
///
/// To call such an actor, use `Address::<AnyActor>::named(name, key)` and `Method::named(name)`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
#[non_exhaustive]
pub struct AnyActor {
    /// The fields of the state's JSON object.
    pub members: Map<String, Value>,
}

impl DurableActor for AnyActor {
    const NAME: &'static str = "";
    const SCHEMA: u32 = u32::MAX;
}

/// A method of the durable or live actor `A`, with the argument `I` and the result `O`.
///
/// For a durable actor, each has at most 192 KiB as JSON. Only a durable actor's method can have options.
///
/// ```
/// # use leasehold_sdk::{Client, DurableActor, Me, Method, WorkerBuilder};
/// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
/// # impl leasehold_sdk::DurableActor for Cart { const NAME: &str = "cart"; }
/// const ADD: Method<Cart, String, usize> = Method::new("add");
///
/// async fn add(me: &mut Me<Cart>, item: String) -> anyhow::Result<usize> {
///     me.items.push(item);
///     Ok(me.items.len())
/// }
///
/// # async fn example(worker: WorkerBuilder, client: Client) -> anyhow::Result<()> {
/// worker.method(ADD, add).start().await?;
/// let count = client.durable(Cart::at("ann")).ask(ADD, "tea".into()).await?;
/// # Ok(())
/// # }
/// ```
pub struct Method<A, I = (), O = ()> {
    name: Cow<'static, str>,
    options: fn(Child) -> Child,
    pub(super) task_options: fn() -> TaskOptions,
    pub(super) holds_key: bool,
    /// True if an option was set that only a durable actor's method supports.
    has_options: bool,
    types: PhantomData<fn(A, I) -> O>,
}

impl<A, I, O> Method<A, I, O> {
    /// Defines a method. Its messages have the kind `NAME.METHOD`, such as `cart.add`.
    pub const fn new(name: &'static str) -> Self {
        let name = Cow::Borrowed(name);
        Self {
            name,
            options: |message| message,
            task_options: TaskOptions::new,
            holds_key: false,
            has_options: false,
            types: PhantomData,
        }
    }

    /// Defines a method whose name is known only at run time.
    pub fn named(name: impl Into<String>) -> Self {
        Self { name: Cow::Owned(name.into()), ..Self::new("") }
    }

    /// Sets the options of its messages, after [those of the actor](DurableActor::options).
    pub const fn options(mut self, options: fn(Child) -> Child) -> Self {
        self.options = options;
        self.has_options = true;
        self
    }

    /// Sets the options of its handler, such as the defaults of its steps.
    pub const fn task_options(mut self, options: fn() -> TaskOptions) -> Self {
        self.task_options = options;
        self.has_options = true;
        self
    }

    /// Allows the method to wait for a signal, or for a message with `Steps::receive`. That blocks all later messages
    /// to the same actor until the method ends.
    pub const fn holds_key(mut self) -> Self {
        self.holds_key = true;
        self
    }

    /// Returns its name.
    pub fn name(&self) -> &str {
        &self.name
    }
}

#[cfg(feature = "engine")]
impl<A, I, O> Method<A, I, O> {
    pub(crate) fn into_name(self) -> Cow<'static, str> {
        self.name
    }

    pub(crate) const fn has_durable_options(&self) -> bool {
        self.has_options || self.holds_key
    }
}

impl<A, I, O> Clone for Method<A, I, O> {
    fn clone(&self) -> Self {
        Self { name: self.name.clone(), ..*self }
    }
}

impl<A, I, O> Debug for Method<A, I, O> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Method").field(&self.name).finish()
    }
}

/// One live actor, or one durable actor in the sender's namespace. It is shown as `NAME/KEY`.
///
/// It can be serialised, so a message or a task can carry one.
///
/// ```
/// # use leasehold_sdk::DurableActor;
/// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
/// # impl DurableActor for Cart { const NAME: &str = "cart"; }
/// # async fn example() -> anyhow::Result<()> {
/// let address = Cart::at("ann");
/// assert_eq!((address.name(), address.key()), ("cart", "ann"));
/// # Ok(())
/// # }
/// ```
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Address<A> {
    name: Cow<'static, str>,
    key: String,
    #[serde(skip)]
    actor: PhantomData<fn() -> A>,
}

impl<A> Address<A> {
    /// Returns an address with a name that is known only at run time. Otherwise use [`DurableActor::at`].
    pub fn named(name: impl Into<String>, key: impl Into<String>) -> Self {
        Self::of(Cow::Owned(name.into()), key.into())
    }

    pub(crate) const fn of(name: Cow<'static, str>, key: String) -> Self {
        Self { name, key, actor: PhantomData }
    }

    /// Returns the name of the actor.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the key.
    pub fn key(&self) -> &str {
        &self.key
    }
}

impl<A: DurableActor> Address<A> {
    /// Returns a message that can take further options, for [`Me::start`](super::Me::start) or as the undo of a step.
    pub fn message<I: Serialize, O>(&self, method: Method<A, I, O>, argument: I) -> Child {
        self.child(&method, &argument)
    }

    /// Builds a message to this actor, with the options of the actor and then those of the method.
    pub(crate) fn child<I, O>(&self, method: &Method<A, I, O>, argument: &impl Serialize) -> Child {
        let mut child = Child::json(format!("{}.{}", self.name, method.name), argument);
        child.queueing.mailbox = Some(MailboxPolicy::actor(self.name(), &self.key));
        (method.options)(A::options(child))
    }
}

impl<A> Clone for Address<A> {
    fn clone(&self) -> Self {
        Self::of(self.name.clone(), self.key.clone())
    }
}

impl<A> PartialEq for Address<A> {
    fn eq(&self, other: &Self) -> bool {
        (&self.name, &self.key) == (&other.name, &other.key)
    }
}

impl<A> Eq for Address<A> {}

impl<A> Display for Address<A> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.name, self.key)
    }
}

impl<A> Debug for Address<A> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}
