//! Erases the types of a durable actor's methods, so that a worker can keep and call them all as [`Registered`].
//!
//! A call has two stages, because their failures differ. [`Open`] reads the state: if that fails, the message waits for
//! a deploy. The [`Opened`] that it returns runs the method: if that fails, the message fails.

use super::codec::Baseline;
use super::defaults::Drawn;
use super::definition::{DurableActor, Method};
use super::me::{Changes, Invocation, Me, unstorable};
use super::members::decode;
use crate::codec::Codec;
use crate::steps::Steps;
use crate::worker::{HandlerError, IntoOutcome, TaskOptions, category};
use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::{LaneId, Namespace};
use leasehold_core::mailbox::{ActorSnapshot, MailboxAddress, MailboxPolicy};
use leasehold_fleet::HandlerOutcome;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::{Arc, Once};

/// An `async fn(&mut Me<A>, I) -> Result<O, HandlerError>`.
///
/// With the feature `anyhow`, the error can be any type that converts into a [`HandlerError`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be registered as this actor method",
    note = "write `async fn(me: &mut Me<{A}>, argument: {I}) -> Result<{O}, HandlerError>`",
    note = "a method takes no extractors; call `me.ctx::<Data<T>>()` for a shared value",
    note = "to return `anyhow::Result` or another error type, enable the feature `anyhow`"
)]
pub trait MethodFn<'a, A: 'a, I, O>: Send + Sync + 'static {
    /// Calls the function.
    fn begin(&self, me: &'a mut Me<A>, argument: I) -> Running<'a, O>;
}

/// An `async fn(&mut Me<A>, I, Steps) -> Result<O, HandlerError>`, with the same errors as a [`MethodFn`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be registered as this actor method",
    note = "write `async fn(me: &mut Me<{A}>, argument: {I}, steps: Steps) -> Result<{O}, HandlerError>`",
    note = "a method takes no extractors; call `me.ctx::<Data<T>>()` for a shared value",
    note = "to return `anyhow::Result` or another error type, enable the feature `anyhow`"
)]
pub trait StepsMethodFn<'a, A: 'a, I, O>: Send + Sync + 'static {
    /// Calls the function.
    fn begin(&self, me: &'a mut Me<A>, argument: I, steps: Steps) -> Running<'a, O>;
}

type Running<'a, O> = BoxFuture<'a, Result<O, HandlerError>>;

/// The errors that an async method may return. By default that is only `HandlerError`, so that the compiler can infer
/// the error type of a closure such as `|_, ()| async { Ok(()) }`. The feature `anyhow` allows others.
pub trait FromMethodError<E> {
    fn from_method_error(error: E) -> Self;
}

#[cfg(not(feature = "anyhow"))]
impl FromMethodError<Self> for HandlerError {
    fn from_method_error(error: Self) -> Self {
        error
    }
}

#[cfg(feature = "anyhow")]
impl<E: Into<Self>> FromMethodError<E> for HandlerError {
    fn from_method_error(error: E) -> Self {
        error.into()
    }
}

#[diagnostic::do_not_recommend]
impl<'a, A: 'a, I, O, E, F, Fut> MethodFn<'a, A, I, O> for F
where
    F: Fn(&'a mut Me<A>, I) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<O, E>> + Send + 'a,
    HandlerError: FromMethodError<E>,
{
    fn begin(&self, me: &'a mut Me<A>, argument: I) -> Running<'a, O> {
        self(me, argument).map(|result| result.map_err(HandlerError::from_method_error)).boxed()
    }
}

#[diagnostic::do_not_recommend]
impl<'a, A: 'a, I, O, E, F, Fut> StepsMethodFn<'a, A, I, O> for F
where
    F: Fn(&'a mut Me<A>, I, Steps) -> Fut + Send + Sync + 'static,
    Fut: Future<Output = Result<O, E>> + Send + 'a,
    HandlerError: FromMethodError<E>,
{
    fn begin(&self, me: &'a mut Me<A>, argument: I, steps: Steps) -> Running<'a, O> {
        self(me, argument, steps).map(|result| result.map_err(HandlerError::from_method_error)).boxed()
    }
}

/// A method that has read its state. It takes the payload.
pub(super) type Opened =
    Box<dyn FnOnce(Invocation, Bytes) -> BoxFuture<'static, Result<Changes, HandlerOutcome>> + Send>;

/// Reads a state, or returns the reason why this code must not touch it. A method with steps passes [`Drawn`], the
/// generated defaults of the state, such as a random id. Its journal keeps them, so that every run sees the same.
type Open = dyn Fn(&ActorSnapshot, Option<&mut Drawn>) -> Result<Opened, String> + Send + Sync;

/// An actor's method as it is registered with a worker.
pub(crate) struct Registered {
    pub actor: &'static str,
    pub schema: u32,
    pub kind: Arc<str>,
    /// The method's lane, or the error if its definition is invalid.
    pub lane: EngineResult<LaneId>,
    pub options: TaskOptions,
    /// True if the method touches nothing but its actor, so that its messages can be batched.
    pub is_pure: bool,
    pub takes_steps: bool,
    /// True if the method may block its mailbox while it waits for a signal or a message.
    pub(super) holds_key: bool,
    pub(super) open: Arc<Open>,
}

impl Registered {
    pub fn new<A: DurableActor, I: DeserializeOwned + Send + 'static, O: Serialize + Send + 'static>(
        method: &Method<A, I, O>,
        function: impl for<'a> Fn(&'a mut Me<A>, I) -> Running<'a, O> + Send + Sync + 'static,
    ) -> Self {
        let function = Arc::new(function);
        let warning = Once::new();
        let open = move |stored: &ActorSnapshot, drawn: Option<&mut Drawn>| -> Result<Opened, String> {
            let (state, baseline) = Baseline::open::<A>(stored, drawn)?;
            let function = function.clone();
            if !baseline.unknown.is_empty() {
                let actor = A::NAME;
                let members = baseline.unknown.keys();
                warning.call_once(|| {
                    tracing::warn!(
                        actor,
                        ?members,
                        "keeping unknown fields in an actor's state; the stored state has fields that this worker's \
                         state type does not define"
                    );
                });
            }

            Ok(Box::new(move |invocation, payload| {
                Box::pin(async move {
                    let mut me = Me::new(state, baseline, invocation);
                    let argument = argument(&payload)?;
                    let result = function(&mut me, argument).await.map_err(IntoOutcome::into_outcome)?;
                    me.finish(&result).map_err(unstorable)
                })
            }))
        };

        Self {
            actor: A::NAME,
            schema: A::SCHEMA,
            kind: format!("{}.{}", A::NAME, method.name()).into(),
            lane: lane(method),
            options: (method.task_options)(),
            is_pure: false,
            takes_steps: false,
            holds_key: method.holds_key,
            open: Arc::new(open),
        }
    }
}

/// Decodes an argument. A failure is transient and not a rejection, because a deploy can fix it.
fn argument<I: DeserializeOwned>(payload: &[u8]) -> Result<I, HandlerOutcome> {
    decode(if payload.is_empty() { b"null" } else { payload }).map_err(|error| {
        let reason = format!("the argument is not a {}: {error}", std::any::type_name::<I>());
        HandlerError::transient(reason).with_category(category::EXTRACTOR_PAYLOAD_DECODE).into_outcome()
    })
}

/// Validates a method's definition by building a sample message, and returns that message's lane.
fn lane<A: DurableActor, I, O>(method: &Method<A, I, O>) -> EngineResult<LaneId> {
    let invalid =
        |cause: &str| EngineError::invalid_input(format!("the method {}.{}: {cause}", A::NAME, method.name()));
    // Called only to validate the actor's name. The key and the namespace are placeholders.
    MailboxPolicy::actor(A::NAME, "key").address(&Namespace::new("default"))?;
    if method.name().is_empty() || A::SCHEMA == 0 {
        return Err(invalid("the method name must not be empty, and the actor's SCHEMA must be at least 1"));
    }
    let sample = A::at("key").child(method, &()).into_request(&Codec::new()).map_err(|cause| invalid(&cause))?;
    sample.lane_id.map_or_else(|| MailboxAddress::lane_of(A::NAME), Ok)
}
