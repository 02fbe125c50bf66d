//! Async functions as handlers.

use super::category;
use super::extract::{Call, DataMap, FromCall, Origin};
use super::options::TaskOptions;
use super::outcome::IntoOutcome;
use crate::steps::{self, Cache, OnBug, StepDefaults};
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::{EngineResult, Task, TaskDeclaration};
use leasehold_core::backoff::FailureClass;
use leasehold_core::steps::{JsonText, UNDO_TAG};
use leasehold_fleet::{FleetOptions, FleetProfile, HandlerOutcome};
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
    pub by_kind: HashMap<Arc<str>, (Arc<dyn KindHandler>, TaskOptions)>,
    pub step_defaults: StepDefaults,
    pub on_bug: OnBug,
    pub journals: Arc<Cache>,
    /// The time for which a task of an unknown kind is given back.
    pub patience: Duration,
    data: Arc<DataMap>,
}

impl Handlers {
    pub fn share<T: Send + Sync + 'static>(&mut self, value: T) {
        Arc::make_mut(&mut self.data).insert(value);
    }

    /// Offers the capability of steps if any handler takes them.
    pub fn offer_steps(&self, options: &mut FleetOptions) -> EngineResult<()> {
        if self.by_kind.values().any(|(handler, _)| handler.takes_steps()) { options.offer_steps() } else { Ok(()) }
    }

    /// Calls the handler of a task's kind.
    pub fn run(&self, task: Task, origin: Origin) -> BoxFuture<'static, HandlerOutcome> {
        let known = self.by_kind.get(&task.execution_kind);
        let mut call = Call::new(task, origin, self.data.clone());
        if let Some((handler, options)) = known.filter(|(handler, _)| handler.takes_steps()) {
            let (context, task, handler) = (call.erased(), call.task.clone(), handler.clone());
            let defaults = options.step_defaults.or(&self.step_defaults);
            let on_bug = options.on_bug.unwrap_or(self.on_bug);
            let start = move |run| {
                call.steps = Some(run);
                handler.call(call)
            };
            return steps::drive(context, task, self.journals.clone(), defaults, on_bug, Box::new(start)).boxed();
        }
        let Some((handler, _)) = known else { return without_handler(call, self.patience).boxed() };
        if !call.has_entries() {
            return handler.call(call);
        }
        let (handler, journals) = (handler.clone(), self.journals.clone());
        async move {
            match steps::give_back_if_begun(&call.erased(), &call.task, &journals).await {
                Some(outcome) => outcome,
                None => handler.call(call).await,
            }
        }
        .boxed()
    }

    /// Describes the handlers for the registry of workers and the catalogue of tasks.
    pub fn profile(&self, options: &FleetOptions, version: Option<&str>) -> FleetProfile {
        let mut profile = FleetProfile::new(self.by_kind.keys(), version);
        for kind in &profile.kinds {
            let (_, task) = &self.by_kind[kind.as_str()];
            let schema = task.payload_schema.as_ref().and_then(|schema| JsonText::new(schema.to_string()));
            profile.tasks.extend(options.lanes.iter().map(|lane| {
                let mut declared = TaskDeclaration::new(kind, lane.clone());
                (declared.description, declared.payload_schema) = (task.description.clone(), schema.clone());
                declared
            }));
        }
        profile
    }
}

/// Leaves a task of an unknown kind to other workers, or fails it. An undo or a task with a journal never fails.
async fn without_handler(call: Call, patience: Duration) -> HandlerOutcome {
    let (context, task) = (call.erased(), &call.task);
    let must_wait = call.has_entries() || task.tags.get(UNDO_TAG.0).is_some_and(|role| role == UNDO_TAG.1);
    if must_wait || !patience.is_zero() {
        steps::decline(&context, (!must_wait).then_some(patience)).await;
    }
    let reason = format!("no handler for {:?}", task.execution_kind);
    if must_wait || Duration::from_millis(steps::engine_time(&context, task).since(task.created_at)) < patience {
        return steps::give_back(&context, task, &format!("this worker has {reason}"));
    }
    // Another worker of the lane may have one.
    HandlerOutcome::Fail { reason, category: category::RUNTIME_NO_HANDLER.to_owned(), class: FailureClass::Transient }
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
