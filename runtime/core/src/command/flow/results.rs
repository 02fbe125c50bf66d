//! Wraps the payload in the create of a member that takes the results of its upstreams.

use crate::command::CreateExecution;
use crate::flow::results::{ENCODING, Results};

/// Makes a member take the results of its upstreams. A repeat changes nothing.
pub fn request(create: &mut CreateExecution) {
    if create.payload_encoding.as_deref() != Some(ENCODING) {
        create.input_payload = Results::around(&create.input_payload).to_bytes();
        create.payload_encoding = Some(ENCODING.into());
    }
}

/// Returns the text that begins with a member's own payload.
#[doc(hidden)]
pub fn own_payload(create: &CreateExecution) -> &[u8] {
    let inner = create.input_payload.strip_prefix(br#"{"payload":"#);
    inner.filter(|_| create.payload_encoding.as_deref() == Some(ENCODING)).unwrap_or(&create.input_payload[..])
}
