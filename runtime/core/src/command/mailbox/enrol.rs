//! Validates a new message, and applies the defaults that its mailbox requires.
//!
//! A message is either a call of a durable actor's method or a task with an ordered key.

use super::open;
use crate::capability::CapabilitySet;
use crate::error::{EngineError, ValidationKind};
use crate::mailbox::{
    ADDRESS_TAG, MESSAGE_BYTES_MAX, MailboxAddress, MailboxPolicy, Message, OPEN_MESSAGES_MAX, OnFailure,
    patient_retries,
};
use crate::record::Execution;
use crate::time::TimestampMs;
use crate::view::View;
use std::sync::Arc;

/// Refuses an actor's message or result above its limit.
pub(super) fn check_size(what: &str, bytes: usize) -> Result<(), EngineError> {
    if bytes <= MESSAGE_BYTES_MAX {
        return Ok(());
    }
    let detail = format!(
        "an actor's {what} of {bytes} bytes exceeds the limit of {MESSAGE_BYTES_MAX} bytes; \
         store the data elsewhere and pass a reference instead"
    );
    Err(EngineError::validation(ValidationKind::PayloadTooLarge, detail))
}

/// Marks a new execution as a message. It enters the queue later, in `join`.
///
/// `key_until` is the expiry of its idempotency key.
pub(in crate::command) fn enrol(
    next: &mut Execution,
    mailbox: &MailboxPolicy,
    payload_bytes: usize,
    key_until: Option<TimestampMs>,
) -> Result<(), EngineError> {
    // Where this field is allowed, `CreateExecution::requested` has already moved it to the command's own key.
    if mailbox.idempotency_key.is_some() {
        let detail = "mailbox.idempotency_key: only allowed when a step or a method sends a message to an actor; \
                      use the request's own idempotency_key instead";
        return Err(EngineError::invalid_input(detail));
    }

    let address = mailbox.address(&next.spec.namespace)?;
    let on_failure = mailbox.on_failure.unwrap_or_default();
    let spec = Arc::make_mut(&mut next.spec);
    let policy = spec.policy.get_or_insert_default();
    if on_failure == OnFailure::Pause {
        // A permanent failure would pause the mailbox, so retry for about a day by default.
        policy.retry_policy.get_or_insert_with(patient_retries);
    }

    if mailbox.actor {
        check_size("message", payload_bytes)?;
        if spec.kind.strip_prefix(&address.name).and_then(|rest| rest.strip_prefix('.')).is_none_or(str::is_empty) {
            let detail = format!("execution_kind: found {:?}, expected {}.METHOD", spec.kind, address.name);
            return Err(EngineError::invalid_input(detail));
        }
        // Only a worker that has this actor offers the capability, so no other can claim the message.
        let capability = MailboxAddress::capability_of(&address.name);
        spec.requirements = CapabilitySet::parse_required(spec.requirements.iter().chain([capability.as_str()]))?;
    }

    Arc::make_mut(&mut next.tags).insert(ADDRESS_TAG.to_owned(), address.to_string());
    crate::tags::validate_tags(&next.tags)?;
    let is_actor = mailbox.actor;
    next.set_extension(&Message {
        address,
        is_actor,
        on_failure,
        page: None,
        has_cut_in: false,
        version: None,
        key_until,
    })
}

/// Refuses a message in another partition than its mailbox, a message to a live actor's record, and a client's message
/// to a full mailbox.
pub(in crate::command) fn check_room(view: &mut View<'_>, new: &Execution, is_client: bool) -> Result<(), EngineError> {
    let Some(Message { address, .. }) = new.message()? else { return Ok(()) };
    if address.place(new.id.uuid(), &view.partitions()) != new.id {
        let detail =
            format!("execution_id: {} is not in the partition of the mailbox {address}; leave the id out", new.id);
        return Err(EngineError::invalid_input(detail));
    }

    let mailbox = open(view, &address);
    mailbox.check_durable("durable messages")?;
    if is_client && mailbox.count >= OPEN_MESSAGES_MAX {
        let full =
            EngineError::ResourceExhausted { pool: "mailbox", max: OPEN_MESSAGES_MAX, retry_after_ms: Some(1000) };
        return Err(full.with_context(format!(
            "the mailbox {address} is full; run `leasehold actor show` to see what is blocking it"
        )));
    }
    Ok(())
}
