//! Checks what a post will carry while its sender can still be refused.

use crate::command::{CreateExecution, steps};
use crate::error::EngineError;
use crate::inbox;
use crate::mailbox::MESSAGE_BYTES_MAX;
use crate::record::{Execution, PostBody};
use crate::time::TimestampMs;
use crate::view::View;

/// Checks a create, and returns it as a post holds it.
pub(in crate::command) fn encode(create: &CreateExecution) -> Result<Vec<u8>, EngineError> {
    steps::check_size("the payload of a message or a spread child", create.input_payload.len(), MESSAGE_BYTES_MAX)?;
    let bytes = inbox::encode(create)?;
    steps::check_size("its tags and its policy", bytes.len() - create.input_payload.len(), MESSAGE_BYTES_MAX)?;
    Ok(bytes)
}

/// Stages the creation of an execution without a parent, in any partition.
pub(in crate::command) fn create(
    view: &mut View<'_>,
    create: &CreateExecution,
    now: TimestampMs,
) -> Result<(), EngineError> {
    view.post(create.execution_id, now, PostBody::Create(encode(create)?));
    Ok(())
}

/// Refuses a result that would not fit into the post to its parent.
pub(in crate::command) fn check_result(execution: &Execution, bytes: usize) -> Result<(), EngineError> {
    if execution.is_posted() { steps::check_size("the result of this child", bytes, MESSAGE_BYTES_MAX) } else { Ok(()) }
}
