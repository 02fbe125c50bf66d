//! Wraps a new member's payload in an object that will also hold the results of the members it depends on.
//!
//! `passing.rs` fills in the results once the member's dependencies are met, and recognises such a member by its
//! payload's encoding.

use crate::command::CreateExecution;
use crate::flow::results::{ENCODING, Results};

/// Makes a member receive the results of its upstreams. Idempotent.
pub fn request(create: &mut CreateExecution) {
    if create.payload_encoding.as_deref() != Some(ENCODING) {
        create.input_payload = Results::around(&create.input_payload).to_bytes();
        create.payload_encoding = Some(ENCODING.into());
    }
}

/// Returns the payload without the wrapper's opening `{"payload":`, if it is wrapped.
///
/// The end of the wrapper is not removed. A caller that needs only the member's own payload must stop after the first
/// JSON value.
pub fn own_payload(create: &CreateExecution) -> &[u8] {
    let inner = create.input_payload.strip_prefix(br#"{"payload":"#);
    inner.filter(|_| create.payload_encoding.as_deref() == Some(ENCODING)).unwrap_or(&create.input_payload[..])
}
