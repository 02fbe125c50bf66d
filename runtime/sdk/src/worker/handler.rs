//! Registers the handlers of a worker, and dispatches each claimed task to one of them.
//!
//! [`Handlers::run`] decodes a task, runs it and encodes its outcome. A message to a durable actor goes to [`Serving`],
//! a workflow to [`steps::drive`], and any other task straight to its handler.
//!
//! A task that this worker cannot run may suit another one, as during a rolling deploy. The worker then declines it,
//! which makes the engine offer it again later without using a retry.
//!
//! The end of the file implements [`KindHandler`] for async functions.

use super::extract::{Call, DataMap, DataType, Origin, unknown_variant};
use super::middleware::{Middleware, Next};
use super::options::TaskOptions;
use super::outcome::{in_mailbox, with_clock};
use super::{Coded, category};
use crate::codec::Codec;
use crate::durable::{Registered, Serving};
use crate::steps::{self, Cache, HandlerKind, OnBug, StepDefaults};
use futures::future::{BoxFuture, FutureExt};
use leasehold_contract::{EngineError, EngineResult, OnFailure, Task};
use leasehold_core::backoff::FailureClass;
use leasehold_core::steps::UNDO_TAG;
use leasehold_fleet::{HandlerOutcome, panic_message};
use std::collections::{BTreeMap, HashMap};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

/// The default time for which a task of an unknown kind is left to other workers, as during a rolling deploy.
const DEFAULT_PATIENCE: Duration = Duration::from_mins(10);

/// A handler of one kind of execution.
pub trait KindHandler: Send + Sync + 'static {
    /// Works on one execution.
    fn call(&self, call: Call) -> BoxFuture<'static, HandlerOutcome>;

    /// Returns true if it extracts [`Steps`](crate::Steps) from its call.
    fn takes_steps(&self) -> bool {
        false
    }

    /// Returns the shared values that its arguments need.
    #[doc(hidden)]
    fn required_data(&self) -> Vec<DataType> {
        Vec::new()
    }
}

/// A value that can be registered for a kind: an async function of up to four extractors, an actor or a handler.
/// `Marker` only distinguishes these forms.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is not a valid handler",
    label = "this does not meet one of the requirements below",
    note = "it must be an async function with at most 4 arguments",
    note = "each argument must be an extractor, taken by value: `Payload<T>` where `T` is `Deserialize`, `Data<T>`, `Steps`, `TaskInfo` or another `FromCall`",
    note = "it must return `()`, `Json<T>` where `T` is `Serialize`, `String`, bytes, or a `Result` of one of these",
    note = "its error must implement `std::error::Error` or convert into `HandlerError`",
    note = "`anyhow::Error` and `String` as errors need the Cargo feature `anyhow`",
    note = "convert a `Box<dyn Error + Send + Sync>` with `.map_err(HandlerError::from_boxed)`",
    note = "its future must be `Send`: do not hold an `Rc` or a `std::sync::MutexGuard` across an `.await`",
    note = "a closure must be `Fn + Send + Sync + 'static`: pass shared values as `Data<T>` instead of capturing them",
    note = "with a `TaskDef` and `.task(TASK, handler)`, the compiler names the exact mistake"
)]
pub trait IntoHandler<Marker> {
    /// As a handler.
    fn into_handler(self) -> Arc<dyn KindHandler>;
}

#[diagnostic::do_not_recommend]
impl IntoHandler<()> for Arc<dyn KindHandler> {
    fn into_handler(self) -> Arc<dyn KindHandler> {
        self
    }
}

/// The handlers of a worker, and the data that they share.
#[derive(Default)]
pub(crate) struct Handlers {
    pub by_kind: HashMap<Arc<str>, (Arc<dyn KindHandler>, TaskOptions)>,
    /// The methods of durable actors, by kind.
    pub methods: BTreeMap<Arc<str>, Registered>,
    pub step_defaults: StepDefaults,
    pub on_bug: OnBug,
    pub middleware: Middleware,
    pub codec: Codec,
    /// The journals that this worker keeps in memory between the runs of a workflow.
    pub journals: Arc<Cache>,
    /// The time for which a task of an unknown kind is left to other workers. `None` means [`DEFAULT_PATIENCE`].
    pub patience: Option<Duration>,
    /// True if the worker names its lanes. Otherwise it polls the lanes of its tasks.
    pub has_explicit_lanes: bool,
    data: Arc<DataMap>,
    /// A kind that two tasks have, whose later handler would run both.
    repeated_kind: Option<Arc<str>>,
}

impl Handlers {
    /// Adds a value that handlers extract as `Data<T>`.
    pub fn share<T: Send + Sync + 'static>(&mut self, value: T) {
        Arc::make_mut(&mut self.data).insert(value);
    }

    /// Fails if two typed tasks have the same kind, or one lacks a shared value. A handler of `on` that lacks
    /// a value only causes a warning.
    pub fn check_data(&self) -> EngineResult<()> {
        const REMEDY: &str = "call `.data(value)` on the worker with exactly that type";

        if let Some(kind) = &self.repeated_kind {
            let detail = format!("two tasks of this worker have the kind {kind:?}; give each TaskDef its own kind");
            return Err(EngineError::invalid_input(detail));
        }

        let mut problems = Vec::new();
        for (kind, (handler, options)) in &self.by_kind {
            for missing in handler.required_data().into_iter().filter(|data| !self.data.contains(*data)) {
                let problem = format!("the handler of {kind:?} takes Data<{}>, which is missing", missing.name);
                if options.definition.is_some() {
                    problems.push(problem);
                } else {
                    tracing::warn!(remedy = REMEDY, "{problem}");
                }
            }
        }

        if problems.is_empty() {
            return Ok(());
        }
        problems.sort();
        Err(EngineError::invalid_input(format!("{}; {REMEDY}", problems.join("; "))))
    }

    /// Registers the handler of a kind, in place of any earlier one.
    pub fn add(&mut self, kind: Arc<str>, handler: Arc<dyn KindHandler>, options: TaskOptions) {
        let is_typed = options.definition.is_some();
        let replaced = self.by_kind.insert(kind.clone(), (handler, options));
        if is_typed && replaced.is_some_and(|(_, options)| options.definition.is_some()) {
            self.repeated_kind = Some(kind);
        }
    }

    pub fn add_method(&mut self, method: Registered) {
        self.methods.insert(method.kind.clone(), method);
    }

    pub fn is_empty(&self) -> bool {
        self.by_kind.is_empty() && self.methods.is_empty()
    }

    /// Decodes a task, calls the handler or the method of its kind, and encodes the outcome.
    pub fn run(self: &Arc<Self>, task: Task, origin: Origin) -> BoxFuture<'static, HandlerOutcome> {
        let this = self.clone();
        let mut call = Call::new(task, origin, self.data.clone(), self.codec.clone());
        async move {
            let context = call.erased();

            // Decoding may download a large payload, so the lease is checked again afterwards. A task without a handler
            // is not decoded.
            if let Some(takes_steps) = this.takes_steps(&call.task.execution_kind)
                && let Err(error) = context.while_leased(|| this.codec.open_task(&mut call.task)).await
            {
                context.leave_if_lost().await;
                let handler = if takes_steps { HandlerKind::WithSteps } else { HandlerKind::Plain };
                return Box::pin(steps::unreadable(&context, &call.task, &error, handler)).await;
            }
            context.leave_if_lost().await;

            // A panic is caught so that `conclude` can encode its message, and is resumed there.
            let running = AssertUnwindSafe(async { this.dispatch(call).await }).catch_unwind();
            let ended = with_clock(&context, running).await.map_err(|panic| panic_message(&*panic));

            if let Some(reason) = ended.as_ref().ok().and_then(unknown_variant)
                && this.patience != Some(Duration::ZERO)
            {
                Box::pin(leave_to_newer_code(&context, reason)).await;
            }
            context.conclude(ended).await
        }
        .boxed()
    }

    /// Returns whether this kind may have a journal, as any actor method may. Returns `None` for an unknown kind.
    fn takes_steps(&self, kind: &str) -> Option<bool> {
        let of_task = self.by_kind.get(kind).map(|(handler, _)| handler.takes_steps());
        of_task.or_else(|| self.methods.contains_key(kind).then_some(true))
    }

    /// Chooses how to run a task. A task in a mailbox is either a plain task with `ordered_by`, or an actor's message.
    fn dispatch(self: &Arc<Self>, call: Call) -> BoxFuture<'static, HandlerOutcome> {
        match call.actor().map(|actor| actor.ordered) {
            None => self.run_task(call),
            Some(true) => in_mailbox(self.run_task(call)).boxed(),
            Some(false) => in_mailbox(self.clone().run_method(call)).boxed(),
        }
    }

    /// Merges the step options of a task with those of the worker. In an undo, or if a failure would pause the
    /// task's mailbox, steps fall back to [`StepDefaults::patient`], which retries for about a day.
    fn step_options(&self, options: &TaskOptions, call: &Call) -> (StepDefaults, OnBug) {
        let mut defaults = options.step_defaults.or(&self.step_defaults);
        let is_undo = call.erased().terms().is_some_and(|terms| terms.is_undo);
        if is_undo || call.actor().is_some_and(|actor| actor.on_failure == OnFailure::Pause) {
            defaults = defaults.or(&StepDefaults::patient());
        }
        (defaults, options.on_bug.unwrap_or(self.on_bug))
    }

    /// Decodes the state of a durable actor, and runs its message.
    async fn run_method(self: Arc<Self>, call: Call) -> HandlerOutcome {
        let context = &call.erased();
        let Self { methods, middleware, journals, .. } = &*self;
        let Some((actor, method)) = context.actor().zip(methods.get(&call.task.execution_kind)) else {
            return without_handler(call, self.patience.unwrap_or(DEFAULT_PATIENCE)).await;
        };

        let opened = context.while_leased(|| self.codec.open_actor(actor.clone())).await;
        context.leave_if_lost().await;
        // The state is stale if the codec would now write it with another key, so it should be stored again.
        let (actor, is_stale) = match opened {
            Ok(opened) => opened,
            Err(error) => {
                return Box::pin(steps::unreadable(context, &call.task, &error, HandlerKind::WithSteps)).await;
            }
        };

        let step_options = self.step_options(&method.options, &call);
        let call = Arc::new(call);
        let serving =
            Serving { context, actor: &actor, is_stale, call, method, methods, middleware, journals, step_options };
        if !method.takes_steps && self.parks_child(&method.options, context) {
            return Box::pin(steps::park_on_bug(context, &serving.call.task, serving.run())).await;
        }
        serving.run().await
    }

    /// Returns true if the task is a workflow's child that waits for a fix after a bug.
    fn parks_child(&self, options: &TaskOptions, context: &Coded) -> bool {
        context.terms().is_some_and(|terms| terms.is_child) && options.on_bug.unwrap_or(self.on_bug) == OnBug::Park
    }

    /// Runs a task that is not the message of a durable actor.
    fn run_task(&self, mut call: Call) -> BoxFuture<'static, HandlerOutcome> {
        let middleware = self.middleware.clone();
        let known = self.by_kind.get(&call.task.execution_kind);

        // A workflow runs under the driver of steps.
        if let Some((handler, options)) = known.filter(|(handler, _)| handler.takes_steps()) {
            let context = call.erased();
            let task = call.task.clone();
            let handler = handler.clone();
            let (defaults, on_bug) = self.step_options(options, &call);
            let start = move |run| {
                call.steps = Some(run);
                call_handler(&middleware, &handler, call)
            };
            return steps::drive(context, task, self.journals.clone(), defaults, on_bug, Box::new(start)).boxed();
        }

        let Some((handler, options)) = known else {
            let patience = self.patience.unwrap_or(DEFAULT_PATIENCE);
            // Plain tasks in the lane of a method may be meant for other workers.
            let is_in_actor_lane =
                self.methods.values().any(|method| method.lane.as_ref() == Ok(&call.task.claimed.lane_id));
            return without_handler(call, if is_in_actor_lane { patience.max(DEFAULT_PATIENCE) } else { patience })
                .boxed();
        };

        let parks = self.parks_child(options, &call.erased());
        if !call.has_entries() && !parks {
            return call_handler(&middleware, handler, call);
        }

        let handler = handler.clone();
        let journals = self.journals.clone();
        async move {
            // This handler takes no steps. If other code has already run steps, starting from the beginning would
            // repeat their effects.
            if call.has_entries()
                && let Some(outcome) = steps::give_back_if_begun(&call.erased(), &call.task, &journals).await
            {
                return outcome;
            }

            if !parks {
                return call_handler(&middleware, &handler, call).await;
            }
            let (context, task) = (call.erased(), call.task.clone());
            steps::park_on_bug(&context, &task, async { call_handler(&middleware, &handler, call).await }).await
        }
        .boxed()
    }
}

/// Runs the handler of a task inside the worker's middleware.
fn call_handler(
    middleware: &Middleware,
    handler: &Arc<dyn KindHandler>,
    call: Call,
) -> BoxFuture<'static, HandlerOutcome> {
    if middleware.is_empty() {
        return handler.call(call);
    }
    let handler = handler.clone();
    middleware.around(call, Next::new(move |call| handler.call(call)))
}

/// Leaves a task of an unknown kind to other workers, and fails it once `patience` has passed. An undo, an actor's
/// message or a task with a journal never fails.
async fn without_handler(call: Call, patience: Duration) -> HandlerOutcome {
    let context = call.erased();
    let task = &call.task;
    let must_wait = call.has_entries()
        || call.actor().is_some_and(|actor| !actor.ordered)
        || task.tags.get(UNDO_TAG.0).is_some_and(|role| role == UNDO_TAG.1);
    if must_wait || !patience.is_zero() {
        return steps::decline(&context, task, (!must_wait).then_some(patience)).await;
    }

    // The failure is transient, because another worker of the lane may have a handler.
    let reason = format!("no handler for {:?}", task.execution_kind);
    HandlerOutcome::Fail { reason, category: category::RUNTIME_NO_HANDLER.to_owned(), class: FailureClass::Transient }
}

/// Declines a task whose input has an enum variant that this worker lacks. Returns only if that call fails.
async fn leave_to_newer_code(context: &Coded, reason: &str) {
    let execution = context.execution_id();
    match context.decline(None).await {
        Ok(declined) => {
            if declined.is_first {
                let remedy = "finish the deploy, or cancel the task if its input is wrong";
                tracing::warn!(%execution, reason, remedy, "a task waits for a worker that knows its enum variant");
            }
            match context.leave().await {}
        }
        Err(error) => tracing::debug!(%execution, %error, "could not decline a task"),
    }
}
