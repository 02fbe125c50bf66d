//! Async functions as handlers.

use super::category;
use super::extract::{Call, DataMap, FromCall, Origin};
use super::outcome::IntoOutcome;
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::Task;
use leasehold_core::backoff::FailureClass;
use leasehold_fleet::HandlerOutcome;
use std::collections::HashMap;
use std::marker::PhantomData;
use std::sync::Arc;

/// A handler of one kind of execution.
pub trait KindHandler: Send + Sync + 'static {
    /// Works on one execution.
    fn call(&self, call: Call) -> BoxFuture<'static, HandlerOutcome>;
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
    data: Arc<DataMap>,
}

impl Handlers {
    pub fn share<T: Send + Sync + 'static>(&mut self, value: T) {
        Arc::make_mut(&mut self.data).insert(value);
    }

    /// Calls the handler of a task's kind.
    pub fn run(&self, task: Task, origin: Origin) -> BoxFuture<'static, HandlerOutcome> {
        match self.by_kind.get(&task.execution_kind) {
            Some(handler) => handler.call(Call::new(task, origin, self.data.clone())),
            None => std::future::ready(HandlerOutcome::Fail {
                reason: format!("no handler for {:?}", task.execution_kind),
                category: category::RUNTIME_NO_HANDLER.to_owned(),
                // Another worker of the lane may have one.
                class: FailureClass::Transient,
            })
            .boxed(),
        }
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
