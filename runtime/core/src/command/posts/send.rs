//! Encodes the contents of posts, and checks their size while the sending command can still be refused.
//!
//! The receiver gets a post only after the sender has committed, when an error could no longer reach the caller.
//!
//! A post that creates an execution holds the create in the inbox's encoding. If the new execution has a [`Seed`], from
//! which its steps derive their idempotency keys, 18 bytes come first: `SEEDED`, `lacks_payload` and the seed's hash.

use crate::command::{CreateExecution, steps};
use crate::error::EngineError;
use crate::inbox;
use crate::mailbox::MESSAGE_BYTES_MAX;
use crate::record::{Execution, PostBody, Seed};
use crate::time::TimestampMs;
use crate::view::View;

/// The first byte of an encoded create that has a seed. Any other starts with the inbox encoding's version.
const SEEDED: u8 = 0xFF;

/// Checks a create, and returns it as a post holds it.
pub(in crate::command) fn encode(create: &CreateExecution, seed: Option<Seed>) -> Result<Vec<u8>, EngineError> {
    steps::check_size("the payload of a message or a spread child", create.input_payload.len(), MESSAGE_BYTES_MAX)?;
    let bytes = inbox::encode(create)?;
    steps::check_size("its tags and its policy", bytes.len() - create.input_payload.len(), MESSAGE_BYTES_MAX)?;

    let Some(seed) = seed else { return Ok(bytes) };
    Ok([&[SEEDED, u8::from(seed.lacks_payload)][..], &seed.hash, &bytes].concat())
}

/// Reverses [`encode`].
pub(in crate::command) fn decode(bytes: &[u8]) -> Result<(CreateExecution, Option<Seed>), EngineError> {
    if let [SEEDED, lacks_payload, rest @ ..] = bytes
        && let Some((hash, create)) = rest.split_first_chunk()
    {
        return Ok((inbox::decode(create)?, Some(Seed { hash: *hash, lacks_payload: *lacks_payload != 0 })));
    }
    Ok((inbox::decode(bytes)?, None))
}

/// Stages the creation of an execution without a parent, in any partition.
pub(in crate::command) fn create(
    view: &mut View<'_>,
    create: &CreateExecution,
    seed: Option<Seed>,
    now: TimestampMs,
) -> Result<(), EngineError> {
    view.post(create.execution_id, now, PostBody::Create(encode(create, seed)?));
    Ok(())
}

/// Refuses a child's result of `bytes` bytes if the child reports to its parent by a post, and the result would not
/// fit into one.
pub(in crate::command) fn check_result(execution: &Execution, bytes: usize) -> Result<(), EngineError> {
    if execution.is_posted() { steps::check_size("the result of this child", bytes, MESSAGE_BYTES_MAX) } else { Ok(()) }
}
