//! The tool `inspect`. Unlike the command, it adds the payload, and shows values as text, which a model can read.

use crate::connection::execution_id;
use crate::error::CliError;
use crate::server::Server;
use crate::{inspect, output};
use leasehold_contract::Reads;
use serde_json::{Value, json};

pub(super) async fn show(server: &Server, id: &str) -> Result<(), CliError> {
    let id = execution_id(id)?;
    let execution = server.ask(server.routes().read_execution_status(&id)).await?;
    let tags = server.ask(server.routes().describe_execution(&id)).await?.snapshot.tags;
    // A response that is too large is truncated at the end of its lists, so put the newest attempt first.
    let mut attempts = inspect::attempts(server, id).await?;
    attempts.reverse();
    let mut shown = json!({"execution": execution, "tags": tags, "attempts": attempts});
    match server.ask(server.engine.read_execution_context(id)).await {
        Err(error) if error.refusal().is_some_and(|refusal| refusal.code() == "scope_missing") => {
            output::note("the payload and the result are omitted, because the API key lacks the scope `payloads`");
        }
        context => {
            shown["payload"] = readable(&context?.input_payload);
            shown["result"] = server.ask(server.engine.get_execution_result(id)).await?.as_deref().map(readable).into();
        }
    }
    output::json(&shown);
    Ok(())
}

fn readable(bytes: &[u8]) -> Value {
    str::from_utf8(bytes).map_or_else(|_| json!({"binary_bytes": bytes.len()}), Value::from)
}
