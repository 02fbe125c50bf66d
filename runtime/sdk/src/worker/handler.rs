//! Async functions as handlers.

use super::category;
use super::extract::{Call, DataMap, FromCall, Origin};
use super::outcome::IntoOutcome;
use crate::steps::{self, Cache};
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::{EngineResult, Task};
use leasehold_core::backoff::FailureClass;
use leasehold_fleet::{FleetOptions, HandlerOutcome};
use std::collections::HashMap;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

/// A handler of one kind of execution.
pub trait KindHandler: Send + Sync + 'static {
    /// Works on one execution.
    fn call(&self, call: Call) -> BoxFuture<'static, HandlerOutcome>;

    /// Returns true if it extracts [`Steps`](crate::Steps) from its call.
    fn takes_steps(&self) -> bool {
        false
    }
}

/// A value that can be registered for a kind: an async function of up to four extractors, an actor or a handler.
/// `Marker` only distinguishes these forms.
pub trait IntoHandler<Marker> {
    /// As a handler.
    fn into_handler(self) -> Arc<dyn KindHandler>;
}

impl IntoHandler<()> for Arc<dyn KindHandler> {
    fn into_handler(self) -> Arc<dyn KindHandler> {
        self
    }
}

/// The handlers of a worker, and the data that they share.
#[derive(Default)]
pub(crate) struct Handlers {
    pub by_kind: HashMap<Arc<str>, Arc<dyn KindHandler>>,
    pub journals: Arc<Cache>,
    /// The age up to which a task of an unknown kind is given back.
    pub unknown_age_max: Duration,
    data: Arc<DataMap>,
}

impl Handlers {
    pub fn share<T: Send + Sync + 'static>(&mut self, value: T) {
        Arc::make_mut(&mut self.data).insert(value);
    }

    /// Offers the capability of steps if any handler takes them.
    pub fn offer_steps(&self, options: &mut FleetOptions) -> EngineResult<()> {
        if self.by_kind.values().any(|handler| handler.takes_steps()) { options.offer_steps() } else { Ok(()) }
    }

    /// Calls the handler of a task's kind.
    pub fn run(&self, task: Task, origin: Origin) -> BoxFuture<'static, HandlerOutcome> {
        let handler = self.by_kind.get(&task.execution_kind);
        let mut call = Call::new(task, origin, self.data.clone());
        if let Some(handler) = handler.filter(|handler| handler.takes_steps()).cloned() {
            let (context, task) = (call.erased(), call.task.clone());
            let start = move |run| {
                call.steps = Some(run);
                handler.call(call)
            };
            return steps::drive(context, task, self.journals.clone(), Box::new(start)).boxed();
        }
        if handler.is_none() && self.awaits_handler(&call) {
            let reason = format!("this worker has no handler for {:?}", call.task.execution_kind);
            return std::future::ready(steps::give_back(&call.erased(), &call.task, &reason)).boxed();
        }
        if !call.has_entries() {
            return call_plainly(handler, call);
        }
        let (handler, journals) = (handler.cloned(), self.journals.clone());
        async move {
            match steps::give_back_if_begun(&call.erased(), &call.task, &journals).await {
                Some(outcome) => outcome,
                None => call_plainly(handler.as_ref(), call).await,
            }
        }
        .boxed()
    }

    /// Returns true if the task is so young that a newer worker may still be starting.
    fn awaits_handler(&self, call: &Call) -> bool {
        let age_ms = steps::engine_time(&call.erased(), &call.task).0.saturating_sub(call.task.created_at.0);
        Duration::from_millis(u64::try_from(age_ms).unwrap_or(0)) < self.unknown_age_max
    }
}

fn call_plainly(handler: Option<&Arc<dyn KindHandler>>, call: Call) -> BoxFuture<'static, HandlerOutcome> {
    match handler {
        Some(handler) => handler.call(call),
        None => std::future::ready(HandlerOutcome::Fail {
            reason: format!("no handler for {:?}", call.task.execution_kind),
            category: category::RUNTIME_NO_HANDLER.to_owned(),
            // Another worker of the lane may have one.
            class: FailureClass::Transient,
        })
        .boxed(),
    }
}

/// An async function with its arguments' types.
struct Function<F, Args> {
    function: F,
    arguments: PhantomData<fn() -> Args>,
}

macro_rules! function_handler {
    ($($argument:ident),*) => {
        impl<F, Fut, $($argument,)*> KindHandler for Function<F, ($($argument,)*)>
        where
            F: Fn($($argument),*) -> Fut + Send + Sync + 'static,
            Fut: Future + Send + 'static,
            Fut::Output: IntoOutcome,
            $($argument: FromCall + 'static,)*
        {
            #[allow(unused_variables, non_snake_case, reason = "a function without arguments looks at nothing")]
            fn call(&self, call: Call) -> BoxFuture<'static, HandlerOutcome> {
                $(let $argument = match $argument::from_call(&call) {
                    Ok(argument) => argument,
                    Err(rejection) => return std::future::ready(HandlerOutcome::from(rejection)).boxed(),
                };)*
                (self.function)($($argument),*).map(IntoOutcome::into_outcome).boxed()
            }

            fn takes_steps(&self) -> bool {
                [$($argument::TAKES_STEPS),*].contains(&true)
            }
        }

        impl<F, Fut, $($argument,)*> IntoHandler<(Fut, $($argument,)*)> for F
        where
            F: Fn($($argument),*) -> Fut + Send + Sync + 'static,
            Fut: Future + Send + 'static,
            Fut::Output: IntoOutcome,
            $($argument: FromCall + 'static,)*
        {
            fn into_handler(self) -> Arc<dyn KindHandler> {
                Arc::new(Function { function: self, arguments: PhantomData::<fn() -> ($($argument,)*)> })
            }
        }
    };
}

function_handler!();
function_handler!(A);
function_handler!(A, B);
function_handler!(A, B, C);
function_handler!(A, B, C, D);
