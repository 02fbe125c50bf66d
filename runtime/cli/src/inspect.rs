//! `leasehold inspect`: an execution, its attempts and its result.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::list::{PAGE_MAX, waiting};
use crate::server::Server;
use crate::table::Table;
use crate::{limits, output, payload, time, wait};
use clap::Args;
use leasehold_contract::{AttachedLimit, AttemptView, ExecutionSnapshot, ExecutionStatus, ProgressView, Reads};
use leasehold_core::envelope::readable;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use serde_json::json;
use std::time::Duration;
use tokio::time::Instant;

/// The time for which `--watch` shows the same limits while the state stays.
const LIMITS_LAST: Duration = Duration::from_secs(30);

/// The maximum number of characters of a result in output for people.
const RESULT_CHARS: usize = 200;

/// Show an execution, its attempts and its result.
#[derive(Args, Debug)]
pub struct InspectArgs {
    /// The execution id.
    pub id: String,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

/// The limits that an earlier round of `--watch` has read. Their read may look at every partition.
#[derive(Debug, Default)]
pub(crate) struct Memory(Option<(PublicState, Instant, Vec<AttachedLimit>)>);

impl InspectArgs {
    pub(crate) async fn show(&self, memory: &mut Memory) -> Result<(), CliError> {
        let (id, server) = (execution_id(&self.id)?, self.connection.server()?);
        let execution = server.ask(server.routes().read_execution_status(&id)).await?;
        let snapshot = server.ask(server.routes().describe_execution(&id)).await?;
        let attempts = attempts(&server, id).await?;
        let state = execution.status.info.public_state;
        let result = wait::result(&server, id, state, self.connection.json).await?;
        let (_, _, limits) = match memory.0.take().filter(|(then, at, _)| *then == state && at.elapsed() < LIMITS_LAST)
        {
            Some(known) => memory.0.insert(known),
            None => memory.0.insert((state, Instant::now(), limits::attached(&server, id).await?)),
        };
        if self.connection.json {
            let result = result.as_deref().map(payload::base64);
            output::json(&json!({
                "execution": execution, "snapshot": snapshot, "attempts": attempts, "result": result, "limits": limits,
            }));
            return Ok(());
        }
        let wait = waiting(&server, &execution.status).await?;
        output::data(&facts(&execution.status, wait, &snapshot.snapshot, limits, result.as_deref()).to_string());
        if !attempts.is_empty() {
            output::data(&format!("\n{}", attempts_table(&attempts)));
        }
        // The table has one line of each reason.
        let last = attempts.iter().rev().find_map(|it| Some((it.attempt_index, it.failure_reason.as_deref()?)));
        let shown = execution.status.reason.as_deref();
        if let Some((index, reason)) = last.filter(|(_, reason)| reason.contains('\n') && shown != Some(reason)) {
            let lines: Vec<_> = reason.lines().map(output::printable).collect();
            output::data(&format!("\nfull failure reason of attempt {index}:\n  {}", lines.join("\n  ")));
        }
        Ok(())
    }
}

/// All attempts, page by page.
pub(crate) async fn attempts(server: &Server, id: ExecutionId) -> Result<Vec<AttemptView>, CliError> {
    let (mut attempts, mut cursor) = (Vec::new(), None);
    loop {
        let page = server.ask(server.engine.list_attempts(id, cursor, PAGE_MAX)).await?;
        attempts.extend(page.attempts);
        cursor = page.next_cursor;
        if cursor.is_none() {
            return Ok(attempts);
        }
    }
}

fn facts(
    status: &ExecutionStatus,
    wait: Option<String>,
    snapshot: &ExecutionSnapshot,
    limits: &[AttachedLimit],
    result: Option<&[u8]>,
) -> Table {
    let (mut table, info) = (Table::of_pairs(), &status.info);
    let mut fact = |name: &str, value: &str| {
        // A reason may be a traceback. Its lines stay in the column of the values.
        let has_lines = ["reason", "blocking detail"].contains(&name);
        for (place, line) in value.split_terminator(|c| has_lines && c == '\n').enumerate() {
            table.row([if place == 0 { name } else { "" }, line]);
        }
    };
    fact("execution", &info.execution_id.to_string());
    fact("id", &status.id);
    fact("state", info.public_state.as_str());
    for (name, value) in [
        ("  lifecycle_phase", info.state_vector.lifecycle_phase().as_str()),
        ("  eligibility_state", info.state_vector.eligibility_state().as_str()),
        ("  blocking_reason", info.state_vector.blocking_reason().as_str()),
        ("  terminal_outcome", info.state_vector.terminal_outcome().as_str()),
        ("  attempt_state", info.state_vector.attempt_state().as_str()),
    ] {
        fact(name, if value == "none" { "" } else { value });
    }
    if let Some(wait) = wait {
        fact("blocking detail", &format!("{wait}; see `leasehold explain {}`", status.id));
    } else {
        fact("blocking detail", &info.blocking_detail);
    }
    fact("reason", status.reason.as_deref().filter(|reason| *reason != info.blocking_detail).map_or("", readable));
    fact("due", &time::utc(status.delay_until));
    fact("progress", &status.progress.as_ref().map(progress).unwrap_or_default());
    fact("kind", &info.execution_kind);
    fact("lane", info.lane_id.as_str());
    fact("namespace", info.namespace.as_str());
    fact("priority", &info.priority.to_string());
    for limit in limits {
        fact("limit", &limit.to_string());
    }
    fact("attempts", &snapshot.total_attempt_count.to_string());
    fact("created", &time::utc(status.created_at_ms));
    fact("started", &time::utc(status.started_at_ms));
    fact("completed", &time::utc(status.completed_at_ms));
    fact("last change", &time::utc(snapshot.last_mutation_at));
    if let Some(lease) = &snapshot.current_lease {
        fact("lease", &lease.lease_id.to_string());
        fact("  epoch", &lease.lease_epoch.to_string());
        fact("  worker", lease.worker_instance_id.as_str());
        fact("  expires", &time::utc(lease.expires_at));
    }
    for (key, value) in &snapshot.tags {
        fact("tag", &format!("{key}={value}"));
    }
    if let Some(bytes) = result {
        let text = output::shortened(&String::from_utf8_lossy(bytes), RESULT_CHARS);
        fact("result", &format!("{} bytes: {text}", bytes.len()));
    }
    table
}

fn progress(progress: &ProgressView) -> String {
    let percent = progress.percent.map(|percent| format!("{percent}% ")).unwrap_or_default();
    let message = progress.message.as_ref().map(|message| format!("{message} ")).unwrap_or_default();
    format!("{percent}{message}(at {})", time::utc(progress.updated_at))
}

fn attempts_table(attempts: &[AttemptView]) -> Table {
    let mut table = Table::new(["ATTEMPT", "TYPE", "STATE", "EPOCH", "WORKER", "STARTED", "ENDED", "FAILURE"]);
    for attempt in attempts {
        let reason = attempt.failure_reason.as_deref().map_or("", readable);
        let category = attempt.failure_category.as_deref().filter(|name| reason.split(':').next() != Some(name));
        let failure: Vec<_> =
            category.into_iter().chain(reason.lines().next()).filter(|part| !part.is_empty()).collect();
        table.row([
            &attempt.attempt_index.to_string(),
            attempt.attempt_type.as_str(),
            attempt.lifecycle.as_str(),
            &attempt.lease_epoch.to_string(),
            attempt.worker_instance_id.as_str(),
            &time::utc(attempt.started_at),
            &time::utc(attempt.ended_at),
            &failure.join(": "),
        ]);
    }
    table
}
