//! `leasehold flow submit`: submits a whole flow from a file.
//!
//! The file is the body of `POST /v1/flows`. The flow's id is generated here and not by the server, so that a failed
//! command can be repeated with `--flow-id` without creating a second flow.

use super::file::{self, FlowFile};
use super::{flow_id, locate, wait};
use crate::connection::Connection;
use crate::error::{CliError, invalid};
use crate::reconnect::Reconnect;
use crate::refusal::ClientError;
use crate::{output, payload};
use clap::Args;
use leasehold_client::wire::CreateFlowAnswer;
use leasehold_core::ids::FlowId;
use serde_json::json;
use serde_json::value::RawValue;
use std::path::{Path, PathBuf};

/// The maximum size of a file, equal to the most that a server accepts.
const FILE_BYTES_MAX: usize = 32 << 20;

/// Submit a whole flow from a file.
#[derive(Args, Debug)]
pub struct SubmitFlowArgs {
    /// A JSON file that defines the flow, or `-` for stdin. Comments are allowed.
    ///
    /// The file has the same format as the body of `POST /v1/flows`, in UTF-8 or UTF-16. It may also contain comments
    /// (`//`, `/* */`, `#`) and trailing commas.
    pub file: PathBuf,
    /// The id for the flow. Submitting again with the same id returns the existing flow.
    #[arg(long)]
    pub flow_id: Option<String>,
    /// Wait for the flow to finish. Exits with code 1 if it does not complete successfully.
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    reconnect: Reconnect,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl SubmitFlowArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let given = self.flow_id.as_deref().map(flow_id).transpose()?;
        let name = if self.file == Path::new("-") { "stdin".into() } else { self.file.to_string_lossy() };
        let bytes = payload::file_bytes(&self.file, FILE_BYTES_MAX)?;
        if bytes.len() > FILE_BYTES_MAX {
            return Err(invalid(&name, format!("the file exceeds the limit of {FILE_BYTES_MAX} bytes")));
        }
        let text = file::decode(&name, &bytes, "`flow_kind` and `members`")?;
        let file = FlowFile::parse(&name, &text)?;
        let id = match given {
            Some(id) => id,
            None => file.flow_id()?.unwrap_or_else(FlowId::new),
        };
        let request = RawValue::from_string(file.request(id)).map_err(|error| invalid(&name, error))?;
        let server = self.connection.server()?;
        let answer = server.ask(server.routes().submit_flow(&request)).await;
        self.show(id, &answer.map_err(|error| self.explain(error, &file, id))?);
        if self.wait { wait::finish(&self.connection, &self.reconnect, id).await } else { Ok(()) }
    }

    /// Makes the error of a failed submit more useful. After a temporary failure it adds the flow id to retry with. If
    /// the server rejected the flow, it points to the faulty part of the file where possible.
    fn explain(&self, error: CliError, file: &FlowFile<'_>, id: FlowId) -> CliError {
        let CliError::Client(mut error) = error else { return error };
        if error.may_pass() {
            let hint = format!("to retry without creating a duplicate, add --flow-id {id}");
            match &mut error {
                _ if !self.connection.json => output::note(&hint),
                ClientError::Refused(refusal) if refusal.envelope.is_object() => {
                    refusal.envelope["flow_id"] = json!(id);
                }
                _ => return CliError::Failed(format!("{error}; {hint}")),
            }
        } else if let ClientError::Refused(refusal) = &mut error
            && let Some(located) = locate::reword(file, refusal)
        {
            let message = format!("{}: {located}", refusal.code());
            if !self.connection.json {
                return CliError::Failed(message);
            }
            refusal.envelope["message"] = message.into();
        }
        error.into()
    }

    fn show(&self, id: FlowId, answer: &CreateFlowAnswer) {
        // With `--json --wait`, standard output is reserved for the flow's final state.
        match (self.connection.json, self.wait) {
            (true, true) => output::note(&json!(answer).to_string()),
            (true, false) => output::json(&json!(answer)),
            (false, _) => {
                let (outcome, flow) = match answer {
                    CreateFlowAnswer::Created(flow) | CreateFlowAnswer::Submitted(flow) => ("submitted", flow),
                    CreateFlowAnswer::AlreadySatisfied(flow) => ("already submitted", flow),
                };
                let [members, dependencies] = [flow.node_count, flow.edge_count].map(Option::unwrap_or_default);
                output::data(&id.to_string());
                output::note(&format!("{outcome}: {members} members, {dependencies} dependencies"));
            }
        }
        output::rescue(&id.to_string());
    }
}
