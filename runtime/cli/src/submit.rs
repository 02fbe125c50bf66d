//! `leasehold submit`: creates an execution and optionally waits for its end.

mod batches;
mod earlier;
mod file;
mod keys;

use crate::connection::Connection;
use crate::error::{CliError, invalid};
use crate::reconnect::Reconnect;
use crate::server::Server;
use crate::start::{self, Start};
use crate::tasks::{self, DEFAULT_NAMESPACE, Declared};
use crate::{output, payload, wait};
use clap::Args;
use keys::Keys;
use leasehold_client::wire::{CreateExecutionAnswer, CreateExecutionRequest};
use leasehold_contract::TaskEntry;
use leasehold_core::command::PAYLOAD_BYTES_MAX;
use leasehold_core::error::EngineError;
use leasehold_core::ids::SignalId;
use serde_json::value::{RawValue, to_raw_value};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// Submit an execution.
#[derive(Args, Debug)]
pub struct SubmitArgs {
    /// The kind of task to run.
    pub kind: String,
    /// The payload for the handler, sent unchanged, up to 1 MiB. Most tasks expect JSON, so write a string as '"Ann"'.
    #[arg(long, conflicts_with = "payload_file", allow_hyphen_values = true)]
    pub payload: Option<String>,
    /// Read the payload from this file, or from stdin with `-`.
    #[arg(long)]
    pub payload_file: Option<PathBuf>,
    /// The lane (queue) to submit to [default: default].
    #[arg(long)]
    lane: Option<String>,
    /// The execution's namespace. Defaults to your API key's namespace, or `default`.
    #[arg(long)]
    namespace: Option<String>,
    /// The priority within the lane, from 0 to 9000; higher runs first [default: 0].
    #[arg(long, allow_hyphen_values = true)]
    priority: Option<i32>,
    /// A tag, such as shop.order=42. The key must be in lower case and contain a dot. May be repeated.
    #[arg(long = "tag", value_name = "KEY=VALUE")]
    pub tags: Vec<String>,
    /// The delay before the execution may start, in milliseconds.
    #[arg(long, conflicts_with = "start")]
    pub delay_ms: Option<u64>,
    #[command(flatten)]
    start: Start,
    /// The policy for retries, timeouts and routing, as JSON.
    #[arg(long, value_name = "JSON")]
    pub policy: Option<String>,
    /// A budget (spending limit) that this execution's runs count against. May be repeated.
    #[arg(long, value_name = "NAME|ID", value_parser = leasehold_core::ids::BudgetId::resolve)]
    pub budget: Vec<leasehold_core::ids::BudgetId>,
    /// A quota policy (rate or concurrency limit) that this execution counts against.
    #[arg(long, value_name = "NAME|ID", value_parser = leasehold_core::ids::QuotaPolicyId::resolve)]
    pub quota: Option<leasehold_core::ids::QuotaPolicyId>,
    /// Prevent duplicates: submitting again with the same key returns the existing execution.
    #[arg(long)]
    pub idempotency_key: Option<String>,
    /// Fail if the idempotency key was already used with a different kind, payload, lane or policy.
    #[arg(long, requires = "idempotency_key")]
    refuse_different: bool,
    #[command(flatten)]
    keys: Keys,
    /// Use the lane, priority and policy that workers declare for this task. Options that you pass take precedence.
    ///
    /// Without this flag, nothing is copied from the declaration, and options that differ from it cause a warning. If
    /// the task is declared with different lanes in your namespace and in the namespace `default`, choose one with
    /// --lane.
    #[arg(long)]
    as_declared: bool,
    #[command(flatten)]
    rows: file::FileArgs,
    /// Wait for the execution to finish. Exits with code 1 if it does not complete successfully.
    #[arg(long)]
    pub wait: bool,
    #[command(flatten)]
    reconnect: Reconnect,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl SubmitArgs {
    fn lane(&self) -> &str {
        self.lane.as_deref().unwrap_or("default")
    }

    fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or(DEFAULT_NAMESPACE)
    }

    /// Builds the request, except for the start time, which needs the server's clock. With `--as-declared`, `task` is
    /// the workers' declaration, which supplies the options that were not given.
    fn request(&self, task: Option<&TaskEntry>) -> Result<CreateExecutionRequest, CliError> {
        let payload = payload::read(self.payload.as_deref(), self.payload_file.as_deref(), &self.connection)?;
        // `--json` normally suppresses warnings. An MCP tool collects the output, and returns them beside the answer.
        if !self.connection.json || output::is_collecting() {
            payload::warn_if_malformed(&payload);
        }
        if !self.connection.json {
            payload::warn_if_unquoted(self.payload.as_deref());
        }
        if self.keys.debounce.is_some() && self.delay_ms.is_none() && !self.start.is_given() {
            return Err(invalid("--debounce", "a delay is required too, as in --debounce doc-7 --in 30s"));
        }

        let mut policy = policy(self.policy.as_deref(), &self.budget, self.quota)?;
        let declared =
            task.and_then(|task| task.policy.as_ref()).map(|json| tasks::members(json.bytes())).transpose()?;
        for (name, value) in declared.into_iter().flatten() {
            if policy.get(&name).is_none() {
                policy[name] = value;
            }
        }

        let lane = task.filter(|_| self.lane.is_none()).map_or(self.lane(), |task| task.lane_id.as_str());
        let priority = self.priority.or_else(|| task?.priority);
        let key = self.keys.attach(&mut policy, &self.kind)?;
        Ok(CreateExecutionRequest {
            namespace: self.namespace.clone(),
            lane_id: Some(lane.to_owned()),
            execution_kind: self.kind.clone(),
            input_payload: Some(payload.into()),
            priority: priority.unwrap_or(0).into(),
            creator_identity: "cli".to_owned(),
            tags: tags(&self.tags)?,
            idempotency_key: key.or_else(|| self.idempotency_key.clone()),
            policy: policy_text(&policy)?,
            refuse_different: self.refuse_different,
            ..CreateExecutionRequest::default()
        })
    }

    /// Sends the request. With several addresses, it may be sent again to another node.
    ///
    /// With `--singleton`, `--replacing` or `--debounce`, the key alone cannot tell such a retry from a new submit. So
    /// the request then gets a random `submit_token`.
    async fn create(
        &self,
        server: &Server,
        request: &CreateExecutionRequest,
    ) -> Result<CreateExecutionAnswer, CliError> {
        // A key that was not typed comes from one of those three options.
        let has_mode = self.idempotency_key.is_none() && request.idempotency_key.is_some();
        let Some(policy) = request.policy.as_deref().filter(|_| has_mode && server.urls().count() > 1) else {
            return server.ask(server.routes().create_execution(request)).await;
        };
        let mut policy = Value::from(tasks::members(policy.get().as_bytes())?);
        policy["submit_token"] = SignalId::new().to_string().into();
        let with_token = CreateExecutionRequest { policy: policy_text(&policy)?, ..request.clone() };
        server.ask(server.routes().create_execution(&with_token)).await
    }

    /// Returns the warnings about an accepted request.
    async fn warnings(&self, server: &Server, sent: &CreateExecutionRequest, is_new: bool) -> Vec<String> {
        let mut warnings = Vec::from_iter(tasks::hook_warning(server, sent, self.namespace()).await);
        if is_new && !self.as_declared {
            warnings.extend(tasks::warning(server, sent, self.namespace()).await);
        }
        warnings
    }

    pub(crate) async fn run(&self) -> Result<(), CliError> {
        // Check the whole of `--file`, if it is given, before contacting the server.
        let bytes_max = self.connection.bytes_max(PAYLOAD_BYTES_MAX);
        let file = self.rows.check(&self.kind, self.idempotency_key.as_deref(), bytes_max)?;
        if let Some(file) = file.as_ref().filter(|_| !self.connection.json) {
            file.show_columns();
        }
        let file = match file {
            Some(file) if self.rows.dry_run => return file.print(),
            file => file,
        };

        let server = self.connection.server()?;
        let mut request = if self.as_declared {
            let declared = Declared::to_take(&server, &self.kind, self.namespace(), self.lane.as_deref()).await?;
            self.request(Some(declared.chosen(self.lane())?))?
        } else {
            self.request(None)?
        };
        request.delay_until = match self.delay_ms {
            Some(delay_ms) => Some(start::later(&server, Duration::from_millis(delay_ms)).await?),
            None => self.start.resolve(&server).await?,
        };
        if let Some(file) = file {
            return Box::pin(batches::submit(self, &server, file, request)).await;
        }

        // Submit a single execution. `shown` collects the output for `--json`.
        let (id, outcome, mut shown) = match self.create(&server, &request).await? {
            CreateExecutionAnswer::Created { execution, public_state } => {
                (execution.execution_id, "created", json!({"public_state": public_state}))
            }
            CreateExecutionAnswer::Duplicate { execution, differs } => {
                match &self.keys {
                    _ if self.connection.json => {}
                    Keys { singleton: Some(_), .. } => {
                        output::note("nothing was submitted: this execution already has the singleton key");
                    }
                    Keys { debounce: Some(_), .. } => {
                        output::note("debounced: the existing execution now has the new payload");
                    }
                    _ if differs.is_empty() => {}
                    _ => warn_of(&differs),
                }
                (execution.execution_id, "duplicate", json!({"differs": differs}))
            }
        };

        let warnings = self.warnings(&server, &request, outcome == "created").await;
        if !warnings.is_empty() {
            for warning in warnings.iter().filter(|_| !self.connection.json) {
                output::warn(warning);
            }
            shown["warnings"] = warnings.into();
        }

        shown["execution_id"] = json!(id);
        shown["id"] = id.plain().into();
        shown["outcome"] = outcome.into();
        let line = |text: String| if self.connection.json { shown.to_string() } else { text };
        if self.wait {
            output::note(&line(format!("{outcome} {}, waiting for it to finish", id.plain())));
            return wait::finish(&self.connection, &self.reconnect, id, shown).await;
        }
        output::data(&line(id.to_string()));
        output::rescue(&id.to_string());
        Ok(())
    }
}

/// Returns the policy with the limits attached.
pub(crate) fn policy(
    text: Option<&str>,
    budgets: &[leasehold_core::ids::BudgetId],
    quota: Option<leasehold_core::ids::QuotaPolicyId>,
) -> Result<Value, CliError> {
    let refuse = |error| invalid("--policy", error);
    let mut policy = Value::Null;
    if let Some(text) = text {
        policy = serde_json::from_slice(&leasehold_input::policy(text.as_bytes())?).map_err(refuse)?;
    }
    if !budgets.is_empty() || quota.is_some() {
        leasehold_input::attach_limits(&mut policy, budgets, quota);
    }
    Ok(policy)
}

/// Returns a policy as a request has it.
pub(crate) fn policy_text(policy: &Value) -> Result<Option<Box<RawValue>>, CliError> {
    (!policy.is_null()).then(|| to_raw_value(policy).map_err(|error| invalid("--policy", error))).transpose()
}

fn warn_of(differs: &[String]) {
    if differs == [leasehold_contract::DIFFERS_UNKNOWN] {
        return output::note(
            "warning: nothing was submitted: the idempotency key belongs to an execution that has \
             finished and was removed, so it cannot be compared with this submission",
        );
    }
    let parts = output::printable(&differs.join(", "));
    output::note(&format!(
        "warning: nothing was submitted: the idempotency key belongs to an execution that differs in {parts}; \
         use another key, or --refuse-different to make this an error"
    ));
}

/// Parses `key=value` arguments into tags. The server validates the keys and values.
pub(crate) fn tags(given: &[String]) -> Result<BTreeMap<String, String>, CliError> {
    let mut tags = BTreeMap::new();
    for tag in given {
        let Some((key, value)) = tag.split_once('=') else {
            return Err(EngineError::invalid_input(format!("tag: {tag} is not of the form key=value")).into());
        };
        if tags.insert(key.to_owned(), value.into()).is_some() {
            return Err(EngineError::invalid_input(format!("tag: {key} is given twice")).into());
        }
    }
    Ok(tags)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::FromArgMatches;

    fn request(line: &str) -> Result<(Option<String>, Value), String> {
        let command = SubmitArgs::augment_args(clap::Command::new("submit"));
        let matches = command.try_get_matches_from(line.split(' ')).map_err(|error| error.to_string())?;
        let request =
            SubmitArgs::from_arg_matches(&matches).unwrap().request(None).map_err(|error| error.to_string())?;
        Ok((request.idempotency_key, json!(request.policy)))
    }

    #[test]
    fn keys_become_members_of_the_policy_and_an_idempotency_key_with_the_kind() {
        let (key, quota) = (Some("sync:7".to_owned()), "00000000-0000-0000-0000-000000000001");
        assert_eq!(request("submit sync --singleton 7"), Ok((key.clone(), json!({"dedup_window_ms": 1}))));
        let policy = json!({"dedup_window_ms": 1, "on_duplicate": "debounce", "debounce_max_ms": 60_000});
        assert_eq!(request("submit sync --debounce 7 --in 5s --debounce-max 1m"), Ok((key, policy)));
        let (_, policy) = request(&format!("submit sync --replacing 7 --quota {quota} --quota-key a,b")).unwrap();
        assert_eq!([&policy["on_duplicate"], &policy["quota_key"]], ["replace", "a,b"]);
        for (line, remedy) in [
            ("submit sync --debounce 30s", "a delay is required"),
            ("submit sync --quota-key a", "add --quota"),
            ("submit sync --singleton 7 --idempotency-key k", "cannot be used with"),
        ] {
            assert!(request(line).unwrap_err().contains(remedy), "{line}");
        }
    }
}
