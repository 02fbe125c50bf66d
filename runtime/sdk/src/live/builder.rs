//! Registers a live actor on a node, and runs its typed methods for the engine.

use super::{Live, LiveActor, LiveContext, LiveMethodFn, LiveValue};
use crate::Method;
use crate::worker::DataMap;
use futures::future::{BoxFuture, FutureExt, ready};
use leasehold_actors::EngineHandle;
use leasehold_actors::apps::live::{
    self, ActorOptions, Definition, HookError, Inputs, Instance, Message, Payload, Reply, Signature, ToJson,
};
use leasehold_contract::{EngineError, EngineResult};
use std::fmt::{self, Debug, Formatter};
use std::sync::Arc;

/// A method without its types. It takes the argument that `convert` has prepared.
enum Function<A> {
    Async(Box<AsyncFunction<A>>),
    Pure(Box<PureFunction<A>>),
}

type AsyncFunction<A> = dyn for<'a> Fn(&'a mut Live<A>, Payload) -> BoxFuture<'a, Reply> + Send + Sync;
type PureFunction<A> = dyn Fn(&mut Live<A>, Payload) -> Result<Payload, HookError> + Send + Sync;

/// Reads the argument of one method from JSON.
type FromJson = fn(&[u8]) -> Result<Payload, String>;

/// One method of the actor.
struct Registered<A> {
    signature: Signature,
    function: Function<A>,
    /// Only for an exposed method.
    json: Option<(FromJson, ToJson)>,
}

/// Registers a [`LiveActor`] on a node. Get one from `node.live_actor::<A>()`.
///
/// Register the same actors on every node, right after you open it. During a deploy, a call to an actor or a method
/// that the key's owner lacks or cannot read is retried until its timeout, provided that the caller's node has registered it.
///
/// ```
/// # use leasehold_sdk::{Client, HookError, Method, live::*};
/// # #[derive(Default)] struct Room { lines: Vec<String> }
/// # impl LiveActor for Room {
/// #     const NAME: &str = "room";
/// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
/// # }
/// # const SAY: Method<Room, String, usize> = Method::new("say");
/// # async fn example(builder: LiveActorBuilder<Room>) -> anyhow::Result<()> {
/// async fn say(me: &mut Live<Room>, text: String) -> anyhow::Result<usize> {
///     me.lines.push(text);
///     Ok(me.lines.len())
/// }
///
/// builder.method(SAY, say).always_running(["lobby"]).start()?;
/// # Ok(())
/// # }
/// ```
#[must_use = "the actor is registered only by `start`"]
pub struct LiveActorBuilder<A> {
    pub(super) engine: EngineHandle,
    options: ActorOptions,
    pub(super) data: DataMap,
    methods: Vec<Registered<A>>,
    always_running: Vec<String>,
    /// The first invalid method.
    mistake: Option<String>,
}

impl<A: LiveActor> LiveActorBuilder<A> {
    /// Begins a registration on an engine.
    #[doc(hidden)]
    pub fn new(engine: EngineHandle) -> Self {
        Self {
            engine,
            options: ActorOptions::default(),
            data: DataMap::default(),
            methods: Vec::new(),
            always_running: Vec::new(),
            mistake: None,
        }
    }

    /// Registers the function of a method. That includes the methods that only timers and streams call.
    pub fn method<I: LiveValue, O: LiveValue>(
        self,
        method: Method<A, I, O>,
        function: impl for<'a> LiveMethodFn<'a, A, I, O>,
    ) -> Self {
        let may_reply_late = function.may_reply_late();
        let function = Function::Async(Box::new(move |me, argument| function.begin(me, live::take(argument))));
        self.add(method, function, may_reply_late)
    }

    /// Registers a plain function as a method. If the actor is idle, an asker on its node runs the function itself,
    /// which is several times faster. Otherwise the call is queued as usual. An actor with stored state always queues it.
    ///
    /// The function must return quickly, because it blocks the asker's thread, and no timeout can stop it. It may see the
    /// asker's task-local values, and any task or Tokio timer that it creates belongs to the asker's runtime.
    ///
    /// ```
    /// # use leasehold_sdk::{HookError, Method, live::*};
    /// struct Counter(u64);
    /// # impl LiveActor for Counter {
    /// #     const NAME: &str = "counter";
    /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self(0)) }
    /// # }
    ///
    /// const ADD: Method<Counter, u64, u64> = Method::new("add");
    ///
    /// fn add(me: &mut Live<Counter>, amount: u64) -> anyhow::Result<u64> {
    ///     me.0 += amount;
    ///     Ok(me.0)
    /// }
    ///
    /// # fn register(builder: LiveActorBuilder<Counter>) -> anyhow::Result<()> {
    /// builder.pure_method(ADD, add).start()?;
    /// # Ok(())
    /// # }
    /// # fn main() {}
    /// ```
    pub fn pure_method<I: LiveValue, O: LiveValue, E: Into<HookError>>(
        self,
        method: Method<A, I, O>,
        function: impl Fn(&mut Live<A>, I) -> Result<O, E> + Send + Sync + 'static,
    ) -> Self {
        let call = move |me: &mut Live<A>, argument| match function(me, live::take(argument)) {
            Ok(result) => Ok(Box::new(result) as Payload),
            Err(error) => Err(error.into()),
        };
        self.add(method, Function::Pure(Box::new(call)), false)
    }

    fn add<I: LiveValue, O>(mut self, method: Method<A, I, O>, function: Function<A>, may_reply_late: bool) -> Self {
        self.check(method.name(), method.has_durable_options());
        let is_pure = matches!(function, Function::Pure(_));
        let signature = Signature { name: method.into_name(), convert: live::convert::<I>, may_reply_late, is_pure };
        self.methods.push(Registered { signature, function, json: None });
        self
    }

    /// Like [`Self::method`], and also lets processes that are no node call the method with JSON: over HTTP, with a
    /// remote [`Client`](crate::Client), and with `leasehold actor`.
    ///
    /// Every API key that may message durable actors can call it, unless the key is confined to a namespace.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, HookError, Method, live::*};
    /// # #[derive(Default)] struct Room { lines: Vec<String> }
    /// # impl LiveActor for Room {
    /// #     const NAME: &str = "room";
    /// #     async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> { Ok(Self::default()) }
    /// # }
    /// # const SAY: Method<Room, String, usize> = Method::new("say");
    /// # async fn say(me: &mut Live<Room>, _: String) -> anyhow::Result<usize> { Ok(me.lines.len()) }
    /// # async fn example(builder: LiveActorBuilder<Room>) -> anyhow::Result<()> {
    /// builder.exposed_method(SAY, say).start()?;
    /// # Ok(())
    /// # }
    /// ```
    pub fn exposed_method<I: LiveValue, O: LiveValue>(
        self,
        method: Method<A, I, O>,
        function: impl for<'a> LiveMethodFn<'a, A, I, O>,
    ) -> Self {
        let to_json: ToJson = |reply| {
            let json = crate::json::to_vec(&live::take::<O>(reply));
            json.map(Into::into).map_err(|error| EngineError::invalid_input(error.to_string()))
        };
        let mut builder = self.method(method, function);
        if let Some(registered) = builder.methods.last_mut() {
            registered.json = Some((live::from_json::<I>, to_json));
        }
        builder
    }

    /// Remembers the first invalid method, which [`Self::start`] reports.
    fn check(&mut self, name: &str, has_durable_options: bool) {
        let mistake = if has_durable_options {
            "has `options`, `task_options` or `holds_key`, which only durable actors support"
        } else if self.methods.iter().any(|method| method.signature.name == name) {
            "is registered twice; give each `Method` its own name"
        } else {
            return;
        };
        self.mistake.get_or_insert_with(|| format!("the method {name:?} of the live actor {:?} {mistake}", A::NAME));
    }

    /// Shares a value with all instances, which get it from [`Live::data`]. One of each type.
    pub fn data<T: Send + Sync + 'static>(mut self, value: T) -> Self {
        self.data.insert(value);
        self
    }

    /// Sets the idle time and the limits. To change one, start from `ActorOptions::default()`, and assign the field.
    pub const fn options(mut self, options: ActorOptions) -> Self {
        self.options = options;
        self
    }

    /// Makes the actors of these keys singletons: each starts without a message, on the node that owns its key.
    ///
    /// It starts again after a stop, a move, a crash or a panic, with a backoff of up to 5 seconds. After a graceful
    /// move, the old instance has been dropped by then. After a freeze, only [`Live::fence`] protects external writes.
    pub fn always_running(mut self, keys: impl IntoIterator<Item = impl Into<String>>) -> Self {
        self.always_running.extend(keys.into_iter().map(Into::into));
        self
    }

    /// Completes the registration. The actor stays registered until the node stops.
    ///
    /// # Errors
    ///
    /// `invalid_input` for a name that is registered already, and for invalid names, keys, methods or options.
    pub fn start(self) -> EngineResult<()> {
        if let Some(mistake) = self.mistake {
            return Err(EngineError::invalid_input(mistake));
        }
        let definition = Code { methods: self.methods.into(), data: Arc::new(self.data) };
        live::register(&self.engine, A::NAME, self.options, Box::new(definition), &self.always_running)
    }
}

impl<A> Debug for LiveActorBuilder<A> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_struct("LiveActorBuilder").field("options", &self.options).finish_non_exhaustive()
    }
}

/// The methods and the shared data of one kind of actor, from which the engine starts instances.
struct Code<A> {
    methods: Arc<[Registered<A>]>,
    data: Arc<DataMap>,
}

impl<A: LiveActor> Definition for Code<A> {
    fn signatures(&self) -> Box<[Signature]> {
        self.methods.iter().map(|known| known.signature.clone()).collect()
    }

    fn read_json(&self, method: &str, argument: &[u8]) -> EngineResult<(Message, ToJson)> {
        let exposed = self.methods.iter().find(|known| known.signature.name == method).and_then(|known| known.json);
        let (from_json, to_json) = exposed.ok_or_else(|| live::lacks_method(A::NAME, method, "exposed_method"))?;
        let argument = from_json(argument).map_err(|error| live::unreadable(A::NAME, &error))?;
        Ok((Message::call(method.to_owned().into(), argument), to_json))
    }

    fn start(&self, inputs: Inputs) -> BoxFuture<'_, Result<Box<dyn Instance>, HookError>> {
        async move {
            let mut context = LiveContext::new(inputs, self.data.clone());
            let state = A::start(&mut context).await?;
            Ok(Box::new(Running { me: Live { state, context }, methods: self.methods.clone() }) as Box<dyn Instance>)
        }
        .boxed()
    }
}

/// One running instance.
struct Running<A> {
    me: Live<A>,
    methods: Arc<[Registered<A>]>,
}

impl<A: LiveActor> Instance for Running<A> {
    fn call(&mut self, index: usize, argument: Payload) -> BoxFuture<'_, Reply> {
        match &self.methods[index].function {
            Function::Async(function) => function(&mut self.me, argument),
            Function::Pure(function) => ready(Reply::Now(function(&mut self.me, argument))).boxed(),
        }
    }

    fn call_pure(&mut self, index: usize, argument: Payload) -> Result<Payload, HookError> {
        let Function::Pure(function) = &self.methods[index].function else {
            unreachable!("only the signature of a pure method says that it is pure");
        };
        function(&mut self.me, argument)
    }

    fn stop(&mut self) -> BoxFuture<'_, Result<(), HookError>> {
        A::on_stop(&mut self.me).boxed()
    }

    fn inputs(&mut self) -> &mut Inputs {
        &mut self.me.context.inputs
    }
}
