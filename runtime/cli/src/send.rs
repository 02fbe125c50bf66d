//! `leasehold send`: add a message to the journal of an execution.

use crate::connection::{Connection, execution_id};
use crate::error::{CliError, invalid};
use crate::{output, payload};
use clap::Args;
use leasehold_contract::{EngineError, JsonText, SendMessage, Streams};
use leasehold_core::error::ValidationKind;
use leasehold_core::steps::MESSAGE_BYTES_MAX;
use serde_json::json;
use serde_json::value::RawValue;
use std::path::PathBuf;

/// A file may be this many times as large as its value. UTF-16 takes twice the bytes.
const FILE_FACTOR: usize = 4;

/// Send a message to a workflow.
#[derive(Args, Debug)]
pub struct SendArgs {
    /// The execution id.
    pub id: String,
    /// The topic on which the workflow receives the message.
    pub topic: String,
    /// The value, as JSON.
    #[arg(long, alias = "payload", group = "content", allow_hyphen_values = true)]
    pub value: Option<String>,
    /// Read the JSON value from this file, or from stdin with `-`.
    #[arg(long, alias = "payload-file", group = "content")]
    pub value_file: Option<PathBuf>,
    /// Plain text to send as a JSON string.
    #[arg(long, group = "content", allow_hyphen_values = true)]
    pub text: Option<String>,
    /// Prevent duplicates: sending again with the same key has no effect.
    #[arg(long)]
    pub idempotency_key: Option<String>,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl SendArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let (mut args, server) = (SendMessage::new(execution_id(&self.id)?, &self.topic), self.connection.server()?);
        let most = self.connection.bytes_max(MESSAGE_BYTES_MAX);
        let given = match (&self.value, &self.value_file) {
            (Some(json), _) => Some(json.clone().into_bytes()),
            (None, Some(path)) => Some(payload::file_bytes(path, FILE_FACTOR * most)?),
            (None, None) => self.text.as_ref().map(|text| json!(text).to_string().into_bytes()),
        };
        args.value = given.as_deref().map(|bytes| value(bytes, most)).transpose()?.flatten();
        args.idempotency_key.clone_from(&self.idempotency_key);
        let sent = server.ask(server.engine.send_message(args)).await?;
        let answer = json!(sent);
        output::outcome(&answer, &[&output::plain(&answer["outcome"]), &sent.seq], self.connection.json);
        Ok(())
    }
}

/// Reads JSON as editors and shells leave it. A message cannot be taken back, so any other text is refused.
fn value(bytes: &[u8], most: usize) -> Result<Option<JsonText>, CliError> {
    let too_large = || {
        let detail = format!("value: exceeds the limit of {most} bytes; store the data elsewhere and send a reference");
        Err(EngineError::validation(ValidationKind::PayloadTooLarge, detail).into())
    };
    if bytes.len() > FILE_FACTOR * most {
        return too_large();
    }
    let text = leasehold_input::text(bytes).map_err(|error| invalid("value", error))?;
    let json = serde_json::from_str::<&RawValue>(&text)
        .map_err(|error| invalid("value", format!("not JSON ({error}); use --text to send plain text")))?;
    if json.get().len() > most { too_large() } else { Ok(JsonText::new(json.get().to_owned())) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_the_same_from_any_editor() {
        let utf16: Vec<_> = "\u{feff}{\"b\": 1.10}\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [&b"{\"b\": 1.10}"[..], b"\xef\xbb\xbf {\"b\": 1.10}\r\n", &utf16] {
            assert_eq!(value(bytes, MESSAGE_BYTES_MAX).unwrap().unwrap().bytes(), "{\"b\": 1.10}");
        }
    }

    #[test]
    fn a_value_that_no_handler_could_read_is_refused_with_the_remedy() {
        let long = format!("\"{}\"", "x".repeat(MESSAGE_BYTES_MAX));
        for (text, remedy) in [("hello", "--text"), ("{a: 1}", "not JSON"), ("", "not JSON"), (&long, "a reference")] {
            assert!(value(text.as_bytes(), MESSAGE_BYTES_MAX).unwrap_err().to_string().contains(remedy), "{remedy}");
        }
    }
}
