//! The routes that create, cancel and promote executions, read their tags and report their progress.

mod cancel_execution;
pub(crate) mod create_execution;
mod create_executions;
pub(crate) mod policies;
mod promote_delayed;

// The handlers of the operations that are marked `by_hand` in the table of operations. `table.rs` finds each under
// its operation's name, so a handler that serves several operations has several names.
pub(crate) use cancel_execution::{handle as cancel_execution, handle as cancel};
pub(crate) use create_execution::handle as create_execution;
pub(crate) use create_executions::handle as create_executions;
pub(crate) use promote_delayed::handle as promote_delayed;

use crate::api::Api;
use crate::body::{Body, Requested};
use crate::error::Refusal;
use crate::path::{Segments, Target};
use axum::Json;
use axum::extract::State;
use leasehold_core::command::{REASON_BYTES_MAX, fitted};
use leasehold_core::envelope::WAITS;
use leasehold_wire::{ProgressAnswer, ProgressRequest, TagAnswer};

pub(crate) async fn get_execution_tag(
    State(api): State<Api>,
    Target(id): Target,
    Segments((_, key)): Segments<(String, String)>,
) -> Result<Json<TagAnswer>, Refusal> {
    let missing = || Refusal::not_found("tag_not_found", "no such execution, or it has no tag with this key");
    let value = api.engine.get_execution_tag(id, &key).await?.ok_or_else(missing)?;
    Ok(Json(TagAnswer { key, value }))
}

impl Requested for ProgressRequest {}

pub(crate) async fn progress(
    State(api): State<Api>,
    target: Target,
    Body(body): Body<ProgressRequest>,
) -> Result<Json<ProgressAnswer>, Refusal> {
    let id = target.agreeing(body.execution_id.as_deref())?;
    let handle = api.handle_of(id, api.proof(id, body.handle, body.fence.as_ref())?)?;
    let percent = body.percent.map(percent).transpose()?;
    let message = message(body.cause.as_deref(), body.message)?;
    Ok(Json(api.engine.progress(&handle, percent, message).await?.into()))
}

fn percent(given: i64) -> Result<u8, Refusal> {
    u8::try_from(given).map_err(|_| Refusal::invalid_input(format!("percent: must be from 0 to 100, but is {given}")))
}

/// Builds the message of a progress report. The engine's `progress` has no argument for the request's `cause`, so the
/// only cause, `codec_failing`, is passed as the prefix [`WAITS`].
fn message(cause: Option<&str>, text: Option<String>) -> Result<Option<String>, Refusal> {
    match cause {
        None => Ok(text),
        Some(ProgressRequest::CODEC_FAILING) => {
            Ok(Some(fitted(&format!("{WAITS}{}", text.unwrap_or_default()), REASON_BYTES_MAX)))
        }
        Some(_) => Err(Refusal::invalid_input("cause: must be codec_failing, or left out")),
    }
}

#[cfg(test)]
mod tests;
