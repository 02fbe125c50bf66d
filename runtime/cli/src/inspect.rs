//! `leasehold inspect`: an execution with its policy, attempts, steps and result.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::modes::{ExecutionIds, Modes, Pace, Repeat};
use crate::server::{PAGE_MAX, Server};
use crate::table::Table;
use crate::{limits, output, payload, steps, time, wait};
use clap::Args;
use leasehold_contract::{
    AttachedLimit, AttemptView, ExecutionSnapshot, ExecutionStatus, ExecutionTerms, ExplainExecution, Looking,
    ProgressView, ReadExecutionPolicy, Reads,
};
use leasehold_core::envelope::readable;
use leasehold_core::full_policy::Policy;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::time::Duration;
use tokio::time::Instant;

/// The time for which `--watch` reuses the budgets and quotas that it has read, unless the execution's state changes.
const LIMITS_LAST: Duration = Duration::from_secs(30);

/// The maximum number of characters of a result in output for people.
const RESULT_CHARS: usize = 200;

/// Show an execution with its policy, attempts, steps and result.
#[derive(Args, Debug)]
#[command(mut_arg("stdin", |stdin| stdin.conflicts_with("watch")))]
pub struct InspectArgs {
    #[command(flatten)]
    pub(crate) ids: ExecutionIds,
    #[command(flatten)]
    repeat: Repeat,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
    #[arg(skip)]
    known: Mutex<Option<KnownLimits>>,
}

/// The budgets and quotas from an earlier refresh of `--watch`. They are cached because reading them may touch every
/// partition.
#[derive(Debug)]
struct KnownLimits {
    id: ExecutionId,
    state: PublicState,
    read_at: Instant,
    limits: Vec<AttachedLimit>,
}

impl InspectArgs {
    pub(crate) fn modes(&self) -> Modes {
        Modes { pace: self.repeat.at(Pace::Fast), listing: None }
    }

    pub(crate) async fn run(&self) -> Result<(), CliError> {
        self.ids.each(&self.connection, &|id| Box::pin(self.show(id))).await
    }

    async fn limits(
        &self,
        server: &Server,
        id: ExecutionId,
        state: PublicState,
    ) -> Result<Vec<AttachedLimit>, CliError> {
        if let Some(known) = &*self.known.lock()
            && (known.id, known.state) == (id, state)
            && known.read_at.elapsed() < LIMITS_LAST
        {
            return Ok(known.limits.clone());
        }
        let limits = limits::attached(server, id).await?;
        *self.known.lock() = Some(KnownLimits { id, state, read_at: Instant::now(), limits: limits.clone() });
        Ok(limits)
    }

    async fn show(&self, id: String) -> Result<(), CliError> {
        let (id, server) = (execution_id(&id)?, self.connection.server()?);
        let execution = server.ask(server.routes().read_execution_status(&id)).await?;
        let snapshot = server.ask(server.routes().describe_execution(&id)).await?;
        let attempts = attempts(&server, id).await?;
        let state = execution.status.info.public_state;
        let result = wait::result(&server, id, state, self.connection.json).await?;
        let limits = self.limits(&server, id, state).await?;
        let terms = server.ask(server.engine.read_execution_policy(ReadExecutionPolicy::new(id))).await?;

        if self.connection.json {
            let result = result.as_deref().map(payload::base64);
            output::json(&json!({
                "execution": execution, "snapshot": snapshot, "attempts": attempts, "result": result, "limits": limits,
                "terms": terms,
            }));
            return Ok(());
        }

        // A delayed execution may be a parked workflow, so ask what it is waiting for.
        let wait = match state {
            PublicState::Delayed => {
                server.ask(server.engine.explain_execution(ExplainExecution::new(id))).await?.waiting
            }
            _ => None,
        };
        let steps = match steps::latest(&self.connection, id).await {
            Err(error) if error.is_forbidden() => None,
            steps => steps?,
        };

        let mut facts = Facts(Table::of_pairs());
        facts.add_state(&execution.status, wait);
        facts.add_submission(&execution.status, &snapshot.snapshot, &limits);
        facts.add_terms(&terms)?;
        facts.add_run(&execution.status, &snapshot.snapshot, result.as_deref());
        output::data(&facts.0.to_string());

        if !attempts.is_empty() {
            output::data(&format!("\n{}", attempts_table(&attempts)));
        }
        if let Some(steps) = steps {
            output::data(&format!("\n{steps}"));
        }
        show_full_failure(&attempts, execution.status.reason.as_deref());
        Ok(())
    }
}

/// Prints the last failure if it has several lines and is not `shown` already. The table has one line of each.
fn show_full_failure(attempts: &[AttemptView], shown: Option<&str>) {
    let last = attempts.iter().rev().find_map(|it| Some((it.attempt_index, it.failure_reason.as_deref()?)));
    if let Some((index, reason)) = last.filter(|(_, reason)| reason.contains('\n') && shown != Some(reason)) {
        let lines: Vec<_> = reason.lines().map(output::printable).collect();
        output::data(&format!("\nfull failure reason of attempt {index}:\n  {}", lines.join("\n  ")));
    }
}

/// All attempts, page by page.
pub(crate) async fn attempts(server: &Server, id: ExecutionId) -> Result<Vec<AttemptView>, CliError> {
    let read = |cursor| server.engine.list_attempts(id, cursor, PAGE_MAX);
    server.pages(read, |page| (page.attempts, page.next_cursor)).await
}

/// The names and values at the top of the output. The state vector and the lease's id and epoch are left to `--json`.
struct Facts(Table);

impl Facts {
    /// Adds a row, unless the value is empty.
    fn add(&mut self, name: &str, value: &str) {
        // A reason may be a traceback. Its lines stay in the column of the values.
        let has_lines = ["reason", "blocking detail"].contains(&name);
        for (place, line) in value.split_terminator(|c| has_lines && c == '\n').enumerate() {
            self.0.row([if place == 0 { name } else { "" }, line]);
        }
    }

    fn add_state(&mut self, status: &ExecutionStatus, wait: Option<String>) {
        let info = &status.info;
        self.add("id", &status.id);
        self.add("state", info.public_state.as_str());

        let blocker = info.state_vector.blocking_reason().as_str();
        let is_unexplained = info.blocking_detail.is_empty() && blocker != "none";
        // The row `due` shows the end of a delay more readably.
        let repeats_due =
            status.delay_until.is_some_and(|at| info.blocking_detail == format!("delayed until {}", at.0));
        match wait.or_else(|| is_unexplained.then(|| blocker.replace('_', " "))) {
            Some(wait) => self.add("blocking detail", &format!("{wait}; see `leasehold explain {}`", status.id)),
            None if repeats_due => {}
            None => self.add("blocking detail", &info.blocking_detail),
        }

        let reason = status.reason.as_deref().filter(|reason| *reason != info.blocking_detail);
        self.add("reason", reason.map_or("", readable));
        self.add("due", &time::utc(status.delay_until));
        self.add("progress", &status.progress.as_ref().map_or_default(progress));
    }

    fn add_submission(&mut self, status: &ExecutionStatus, snapshot: &ExecutionSnapshot, limits: &[AttachedLimit]) {
        let info = &status.info;
        self.add("kind", &info.execution_kind);
        self.add("lane", info.lane_id.as_str());
        self.add("namespace", info.namespace.as_str());
        self.add("priority", &info.priority.to_string());
        for (key, value) in &snapshot.tags {
            self.add("tag", &format!("{key}={value}"));
        }
        for limit in limits {
            self.add("limit", &limit.to_string());
        }
    }

    /// Adds the options that the execution was submitted with, and the retries and replays that it has used.
    fn add_terms(&mut self, terms: &ExecutionTerms) -> Result<(), CliError> {
        self.add("parent", &terms.parent_id.map_or_default(|id| id.plain()));
        self.add("idempotency key", terms.idempotency_key.as_deref().unwrap_or_default());
        self.add("deadline", &time::utc(terms.deadline_at.map(|at| at.0)));

        // The server fills in the defaults, which would bury what the user has set.
        let defaults = Policy::parse(b"{}")?.to_json();
        let mut policy = terms.policy.as_object().cloned().unwrap_or_default();
        policy.retain(|name, value| defaults.get(name) != Some(value));
        if !policy.is_empty() {
            self.add("policy", &Value::from(policy).to_string());
        }

        self.add("retries", &format!("{} of {}", terms.retries, terms.max_retries));
        if terms.replays > 0 {
            self.add("replays", &format!("{} of {}", terms.replays, terms.max_replays));
        }
        Ok(())
    }

    fn add_run(&mut self, status: &ExecutionStatus, snapshot: &ExecutionSnapshot, result: Option<&[u8]>) {
        self.add("attempts", &snapshot.total_attempt_count.to_string());
        self.add("created", &time::utc(status.created_at_ms));
        self.add("started", &time::utc(status.started_at_ms));
        self.add("completed", &time::utc(status.completed_at_ms));
        self.add("last change", &time::utc(snapshot.last_mutation_at));
        if let Some(lease) = &snapshot.current_lease {
            self.add("worker", lease.worker_instance_id.as_str());
            self.add("lease expires", &time::utc(lease.expires_at));
        }
        if let Some(bytes) = result {
            let text = output::shortened(&leasehold_input::unescaped(&String::from_utf8_lossy(bytes)), RESULT_CHARS);
            self.add("result", &format!("{} bytes: {text}", bytes.len()));
        }
    }
}

fn progress(progress: &ProgressView) -> String {
    let percent = progress.percent.map_or_default(|percent| format!("{percent}% "));
    let message = progress.message.as_ref().map_or_default(|message| format!("{message} "));
    format!("{percent}{message}(at {})", time::utc(progress.updated_at))
}

fn attempts_table(attempts: &[AttemptView]) -> Table {
    let mut table = Table::new(["ATTEMPT", "TYPE", "STATE", "WORKER", "STARTED", "ENDED", "FAILURE"]);
    for attempt in attempts {
        let reason = attempt.failure_reason.as_deref().map_or("", readable);

        // Leave the category out if the reason already begins with it.
        let category = attempt.failure_category.as_deref().filter(|name| reason.split(':').next() != Some(name));
        let failure: Vec<_> =
            category.into_iter().chain(reason.lines().next()).filter(|part| !part.is_empty()).collect();
        table.row([
            &attempt.attempt_index.to_string(),
            attempt.attempt_type.as_str(),
            attempt.lifecycle.as_str(),
            attempt.worker_instance_id.as_str(),
            &time::utc(attempt.started_at),
            &time::utc(attempt.ended_at),
            &failure.join(": "),
        ]);
    }
    table
}
