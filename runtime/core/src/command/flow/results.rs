//! Wraps a new member's payload in an object that will also hold the results of its upstreams.

use crate::command::CreateExecution;
use crate::flow::results::{ENCODING, Results};

/// Makes a member receive the results of its upstreams. Idempotent.
pub fn request(create: &mut CreateExecution) {
    if create.payload_encoding.as_deref() != Some(ENCODING) {
        create.input_payload = Results::around(&create.input_payload).to_bytes();
        create.payload_encoding = Some(ENCODING.into());
    }
}

/// Returns the bytes from the start of the member's own payload. For a wrapped payload, the wrapper's rest follows.
#[doc(hidden)]
pub fn own_payload(create: &CreateExecution) -> &[u8] {
    let inner = create.input_payload.strip_prefix(br#"{"payload":"#);
    inner.filter(|_| create.payload_encoding.as_deref() == Some(ENCODING)).unwrap_or(&create.input_payload[..])
}
