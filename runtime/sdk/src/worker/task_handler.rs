//! Turns the async function of a [`TaskDef`](crate::TaskDef) into a handler.
//!
//! Each requirement has its own trait, and only the number of arguments selects an implementation. The compiler can
//! then name the requirement that a function misses.

use super::defaults::decode_input;
use super::extract::{Call, DataType, FromCall, Rejection, decode_payload};
use super::handler::{IntoHandler, KindHandler};
use super::outcome::{HandlerError, IntoOutcome, Json};
use futures::future::{BoxFuture, FutureExt};
use leasehold_fleet::HandlerOutcome;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// An async function that can handle a [`TaskDef<I, O>`](crate::TaskDef).
///
/// * Its first argument is the input `I`. For a task without input, write `_: ()`. It implements `Deserialize`, and
///   also `Serialize`, with which a workflow stores its generated defaults, such as a random id.
/// * Up to six [extractors](FromCall) may follow, such as [`Data`](crate::Data) and [`Steps`](crate::Steps).
/// * It returns `O`, or `Result<O, E>` where `E` converts into a [`HandlerError`].
/// * Its future is `Send`.
///
/// ```
/// # use leasehold_sdk::{TaskDef, TaskInfo, WorkerBuilder};
/// const PARSE: TaskDef<String, u32> = TaskDef::new("parse");
///
/// async fn parse(text: String, task: TaskInfo) -> Result<u32, std::num::ParseIntError> {
///     println!("retry {}", task.retry_count);
///     text.parse()
/// }
///
/// # fn example(worker: WorkerBuilder) -> WorkerBuilder {
/// worker.task(PARSE, parse)
/// # }
/// ```
#[diagnostic::on_unimplemented(
    message = "the handler of this task must take its input, `{I}`, and then at most 6 extractors",
    label = "expected an async function whose first argument is `{I}`",
    note = "take the input by value and without `Payload`; for a task without input, write `_: ()`",
    note = "a closure must be `Fn`: pass shared values as `Data<T>` instead of capturing them"
)]
pub trait TaskHandler<I, O, Args> {
    /// Erases the function's types.
    fn into_task_handler(self) -> Arc<dyn KindHandler>;
}

impl<F, I, O, Args> TaskHandler<I, O, Args> for F
where
    F: TaskFn<I, Args> + Send + Sync + 'static,
    F::Future: Future<Output: TaskOutput<O>> + Send + 'static,
    I: Serialize + DeserializeOwned + 'static,
    O: Serialize + 'static,
    Args: Extractors + 'static,
{
    fn into_task_handler(self) -> Arc<dyn KindHandler> {
        let start = move |call: &Call| {
            // A submit without a payload, as from the command line, stores no bytes.
            let payload: &[u8] = if call.task.payload.is_empty() { b"null" } else { &call.task.payload };
            let input =
                call.steps.as_ref().map_or_else(|| decode_payload(payload), |run| decode_input(payload, run))?;
            let running = self.start(input, Args::extract(call)?);
            Ok(running.map(|output| output.into_result().map(Json).into_outcome()).boxed())
        };
        erase::<Args>(Box::new(start))
    }
}

/// Decodes a call's arguments, and starts the function.
type Start = dyn Fn(&Call) -> Result<BoxFuture<'static, HandlerOutcome>, Rejection> + Send + Sync;

/// Returns the handler for a function that takes the extractors `Args`.
fn erase<Args: Extractors>(start: Box<Start>) -> Arc<dyn KindHandler> {
    Arc::new(ErasedHandler { start, takes_steps: Args::takes_steps(), data: Args::required_data() })
}

/// A handler without its types.
struct ErasedHandler {
    start: Box<Start>,
    takes_steps: bool,
    data: Vec<DataType>,
}

impl KindHandler for ErasedHandler {
    fn call(&self, call: Call) -> BoxFuture<'static, HandlerOutcome> {
        (self.start)(&call).unwrap_or_else(|rejection| std::future::ready(rejection.into()).boxed())
    }

    fn takes_steps(&self) -> bool {
        self.takes_steps
    }

    fn required_data(&self) -> Vec<DataType> {
        self.data.clone()
    }
}

/// A function whose first argument is `I`. If it is not, the compiler shows the message of [`TaskHandler`].
pub trait TaskFn<I, Args> {
    type Future;

    fn start(&self, input: I, extractors: Args) -> Self::Future;
}

/// The return value of a handler whose task has the output `O`.
#[diagnostic::on_unimplemented(
    message = "the handler returns `{Self}`, but the output of its task is `{O}`",
    label = "expected a handler that returns `{O}` or `Result<{O}, E>`",
    note = "return the output without `Json`",
    note = "`E` must implement `std::error::Error` or convert into `HandlerError`",
    note = "`anyhow::Error` and `String` as errors need the Cargo feature `anyhow`",
    note = "convert a `Box<dyn Error + Send + Sync>` with `.map_err(HandlerError::from_boxed)`"
)]
pub trait TaskOutput<O> {
    fn into_result(self) -> Result<O, HandlerError>;
}

impl<O> TaskOutput<O> for O {
    fn into_result(self) -> Result<O, HandlerError> {
        Ok(self)
    }
}

#[diagnostic::do_not_recommend]
impl<O, E: Into<HandlerError>> TaskOutput<O> for Result<O, E> {
    fn into_result(self) -> Result<O, HandlerError> {
        self.map_err(Into::into)
    }
}

/// The arguments after the input, as a tuple.
pub trait Extractors: Sized {
    fn extract(call: &Call) -> Result<Self, Rejection>;

    fn takes_steps() -> bool;

    fn required_data() -> Vec<DataType>;
}

/// Implements the traits above for functions with this number of extractors.
macro_rules! task_function {
    ($($argument:ident),*) => {
        impl<Function, Fut, I, $($argument,)*> TaskFn<I, ($($argument,)*)> for Function
        where
            Function: Fn(I, $($argument),*) -> Fut,
        {
            type Future = Fut;

            #[allow(non_snake_case, reason = "each value is named after its type")]
            fn start(&self, input: I, ($($argument,)*): ($($argument,)*)) -> Fut {
                self(input, $($argument),*)
            }
        }

        impl<$($argument: FromCall,)*> Extractors for ($($argument,)*) {
            #[allow(unused_variables, reason = "the empty tuple extracts nothing")]
            fn extract(call: &Call) -> Result<Self, Rejection> {
                Ok(($($argument::from_call(call)?,)*))
            }

            fn takes_steps() -> bool {
                [$($argument::TAKES_STEPS),*].contains(&true)
            }

            fn required_data() -> Vec<DataType> {
                [None, $($argument::required_data()),*].into_iter().flatten().collect()
            }
        }
    };
}

task_function!();
task_function!(A);
task_function!(A, B);
task_function!(A, B, C);
task_function!(A, B, C, D);
task_function!(A, B, C, D, E);
task_function!(A, B, C, D, E, F);

/// Makes a handler of each async function with this number of extractors.
macro_rules! function_handler {
    ($($argument:ident),*) => {
        impl<F, Fut, $($argument,)*> IntoHandler<(Fut, $($argument,)*)> for F
        where
            F: Fn($($argument),*) -> Fut + Send + Sync + 'static,
            Fut: Future + Send + 'static,
            Fut::Output: IntoOutcome,
            $($argument: FromCall + 'static,)*
        {
            #[allow(non_snake_case, reason = "each value is named after its type")]
            fn into_handler(self) -> Arc<dyn KindHandler> {
                erase::<($($argument,)*)>(Box::new(move |call| {
                    let ($($argument,)*) = <($($argument,)*)>::extract(call)?;
                    Ok(self($($argument),*).map(IntoOutcome::into_outcome).boxed())
                }))
            }
        }
    };
}

function_handler!();
function_handler!(A);
function_handler!(A, B);
function_handler!(A, B, C);
function_handler!(A, B, C, D);
