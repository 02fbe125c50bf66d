//! Application code that must compile without the feature `anyhow`: `cargo xtask test --all without-anyhow`.

use leasehold_sdk::durable::AnyActor;
use leasehold_sdk::{HandlerError, Me, Method, Steps, WorkerBuilder};
use std::error::Error;
use std::sync::Mutex;

/// Has both conversions, which conflict under the feature.
pub struct Declined;

impl From<Declined> for Box<dyn Error> {
    fn from(_: Declined) -> Self {
        "declined".into()
    }
}

impl From<Declined> for HandlerError {
    fn from(_: Declined) -> Self {
        Self::permanent("declined")
    }
}

/// Leaves the error type of a method to inference.
pub fn inferred_error(worker: WorkerBuilder) -> WorkerBuilder {
    worker
        .method(Method::new("a"), |_: &mut Me<AnyActor>, ()| async { Ok("1".parse::<u8>()?) })
        .method_with_steps(Method::new("b"), |_: &mut Me<AnyActor>, (), _: Steps| async { Ok(()) })
}

/// Converts an error that is neither `Send` nor `'static`.
pub fn borrowed_error(count: &Mutex<u32>) -> Result<u32, HandlerError> {
    Ok(*count.lock()?)
}

/// Passes a failure through a box.
pub fn boxed_error(error: HandlerError) -> HandlerError {
    HandlerError::from_boxed(error.into())
}
