//! Submits the rows of `leasehold submit --file` in batches, after `file.rs` has checked them. Each row has an
//! idempotency key, so a batch or the whole command can safely be repeated.
//!
//! Rows are *numbered* if `--idempotency-key NAME` is given without `--key-field` or `--key-content`. A row's key is
//! then just the name and the row's number. Inserting a row shifts the later ones to other keys, so an old row could
//! run again under a new number. To catch that, the rows whose keys already exist are sent first, and the command stops
//! if the server reports that one has a different payload.

use super::earlier::Earlier;
use super::file::{Checked, Row, RowKey};
use super::{SubmitArgs, policy_text};
use crate::error::{CliError, invalid};
use crate::refusal::{ClientError, Refusal};
use crate::server::Server;
use crate::{output, progress, tasks};
use bytes::Bytes;
use leasehold_client::StatusCode;
use leasehold_client::wire::{CreateExecutionAnswer, CreateExecutionRequest, CreateExecutionsRequest, CreatedItem};
use leasehold_contract::retry::OVERLOAD_MAX;
use leasehold_contract::{BULK_MAX, DIFFERS_UNKNOWN, FindExecution, Looking};
use leasehold_core::ids::Namespace;
use serde_json::json;
use std::time::Duration;
use tokio::sync::Mutex;

/// The lifetime of the rows' idempotency keys. The default of one day would be too short to resume after a weekend.
const WINDOW_MS: u64 = 7 * 24 * 3_600_000;

/// A batch takes no further row once it has this size.
const BATCH_BYTES: usize = 1 << 20;

/// The rows between two notes of progress, where no terminal shows a bar.
const NOTE_EVERY: u64 = 10_000;

/// The maximum number of warnings about rows that differ from the execution which already has their key.
const NAMED_MAX: u64 = 10;

struct Batches {
    file: Checked,
    /// The request of each row, without payload and key.
    template: CreateExecutionRequest,
    /// The rows that were read, and that the server has not acknowledged.
    pending: Vec<Row>,
    counts: Counts,
    /// For numbered rows, how many rows at the start of the file are known to have been submitted before.
    taken: Option<u64>,
    /// The local record of this file's last submit. It is updated, and taken from here, once the server accepts a row.
    earlier: Option<Earlier>,
}

#[derive(Default)]
struct Counts {
    created: u64,
    /// The rows that were submitted before.
    existing: u64,
    /// The rows whose key belongs to an execution with another payload or other options.
    different: u64,
    /// True if one of those rows differs in its payload.
    has_other_payload: bool,
    /// The existing rows whose executions retention has removed, so that they cannot be compared.
    removed: u64,
    warnings: Vec<String>,
}

/// Submits all rows, and prints the counts.
pub(super) async fn submit(
    args: &SubmitArgs,
    server: &Server,
    file: Checked,
    template: CreateExecutionRequest,
) -> Result<(), CliError> {
    let template = with_window(template)?;
    // Fail at once if the address is wrong. The loop below would mistake it for a restarting server, and wait.
    server.ask(server.routes().capabilities()).await?;

    let (rows, as_json) = (file.count, args.connection.json);
    let mut counts = Counts::default();
    let earlier = Earlier::of(args, server.urls().min().unwrap_or_default()).filter(|_| rows > 0);
    if let Some(earlier) = &earlier {
        counts.warnings.extend(earlier.compare(args, &file)?);
    }

    // Send one batch after another, and reconnect if the server restarts.
    let is_numbered = args.idempotency_key.is_some() && file.key == RowKey::Number;
    let taken = if is_numbered { Some(taken(server, &file, &template).await?) } else { None };
    let batches = Mutex::new(Batches { file, template, pending: Vec::new(), counts, taken, earlier });
    let shared = &batches;
    let send = |server: Server| async move { shared.lock().await.send(&server, as_json).await };
    let ended = args.reconnect.until(&args.connection, String::new(), send).await;

    // Report the counts, even if the submit has stopped early.
    let Batches { file, template, counts, pending, .. } = batches.into_inner();
    let Counts { created, existing, different, removed, mut warnings, .. } = counts;
    if is_numbered && removed > 0 {
        warnings.push(format!(
            "rows that could not be checked for changes, because their earlier executions were removed: {removed}"
        ));
    }
    if created > 0 && ended.is_ok() {
        warnings.extend(args.warnings(server, &template, true).await);
    }
    if let Some(Row { line, .. }) = pending.first() {
        warnings.push(format!("stopped at line {line}; run the same command again to submit the rest"));
    } else if rows == 0 {
        warnings.push("the file has no rows".to_owned());
    } else if existing == rows {
        warnings.push("all rows were submitted before; use a new --idempotency-key to submit them again".to_owned());
    }

    for warning in warnings.iter().filter(|_| !as_json) {
        output::warn(warning);
    }
    let shown = json!({
        "rows": rows, "created": created, "existing": existing, "different": different, "key_prefix": file.prefix,
        "columns": file.columns, "warnings": warnings,
    });
    output::outcome(&shown, &[&format!("rows: {rows}, created: {created}, submitted before: {existing}")], as_json);

    match ended {
        Err(CliError::EndUnknown { cause, .. }) => Err(cause.into()),
        Ok(()) if different > 0 => Err(CliError::Failed(format!(
            "rows that were not submitted, because their idempotency keys belong to different executions: {different}"
        ))),
        other => other,
    }
}

/// Finds the last row number whose key already exists, by binary search. The result may be too low if retention has
/// removed executions, or if the API key may not read them.
async fn taken(server: &Server, file: &Checked, template: &CreateExecutionRequest) -> Result<u64, CliError> {
    let namespace = template.namespace.as_deref().map(Namespace::try_new).transpose();
    let namespace = namespace.map_err(|error| invalid("--namespace", error.to_string()))?;
    let mut taken = 0;
    let mut free = file.count + 1;
    while taken + 1 < free {
        let middle = u64::midpoint(taken, free);
        let mut args = FindExecution::new(format!("{}:{middle}", file.prefix));
        args.namespace.clone_from(&namespace);
        match server.ask(server.patient().find_execution(args)).await {
            Ok(_) => taken = middle,
            Err(error) if error.is_forbidden() => break,
            Err(error) if error.refusal().is_some_and(|it| it.status == StatusCode::NOT_FOUND) => free = middle,
            Err(error) => return Err(error),
        }
    }
    Ok(taken)
}

/// Sets how long the keys last, unless the policy does. Rejects a policy under which a repeat would run a row again.
fn with_window(request: CreateExecutionRequest) -> Result<CreateExecutionRequest, CliError> {
    let mut policy = json!(tasks::members(request.policy.as_deref().map_or("{}", |json| json.get()).as_bytes())?);
    let window = policy["dedup_window_ms"].as_u64().unwrap_or(WINDOW_MS);
    if window <= 1 || matches!(policy["on_duplicate"].as_str(), Some("replace" | "debounce")) {
        return Err(invalid(
            "--file",
            "with this policy, submitting the file again would run rows twice; \
             remove `dedup_window_ms` and `on_duplicate` from the policy",
        ));
    }
    if !policy["mailbox"].is_null() {
        return Err(invalid("--file", "rows from a file cannot run in order; remove `mailbox` from the policy"));
    }
    policy["dedup_window_ms"] = window.into();
    Ok(CreateExecutionRequest { policy: policy_text(&policy)?, ..request })
}

impl Batches {
    /// Sends the pending rows, or else the next batch. Returns `Some` when no row is left.
    async fn send(&mut self, server: &Server, as_json: bool) -> Result<Option<()>, CliError> {
        if self.pending.is_empty() {
            self.fill()?;
        }
        if self.pending.is_empty() {
            return Ok(Some(()));
        }

        let executions = self.pending.iter().map(|row| CreateExecutionRequest {
            input_payload: Some(Bytes::from(row.payload.clone()).into()),
            idempotency_key: Some(format!("{}:{}", self.file.prefix, row.key)),
            ..self.template.clone()
        });
        let request = CreateExecutionsRequest { executions: executions.collect() };
        let items = server.ask(server.routes().create_executions(&request)).await?.0;
        if items.len() != self.pending.len() {
            return Err(ClientError::Garbled("it does not have one outcome for each row".to_owned()).into());
        }

        // Count the accepted rows. Rejected rows stay pending, and the next call sends them again.
        let (before, mut refusal) = (self.counts.done(), None);
        for (row, item) in std::mem::take(&mut self.pending).into_iter().zip(items) {
            match item {
                CreatedItem::Accepted(answer) => self.counts.add(row.line, answer),
                CreatedItem::Refused { error } => {
                    refusal.get_or_insert(error);
                    self.pending.push(row);
                }
            }
        }

        let (done, all) = (self.counts.done(), self.file.count);
        if let Some(earlier) = self.earlier.take_if(|_| done > 0) {
            self.counts.warnings.extend(earlier.store(&self.file));
        }
        progress::show_share(done, all, "submitted");
        if done / NOTE_EVERY > before / NOTE_EVERY && !as_json && !progress::is_shown() {
            output::note(&format!("submitted {done} of {all} tasks"));
        }

        let busy = refusal.as_ref().filter(|error| error.status == 429);
        if let Some(advice_ms) = busy.and_then(|error| error.envelope.retry_after_ms) {
            crate::time::pause(Duration::from_millis(advice_ms).min(OVERLOAD_MAX)).await;
        }
        // Return an error only if no row got through, because an error counts toward `--reconnect-for`.
        let Some(error) = refusal.filter(|_| done == before) else { return Ok(None) };
        let status = StatusCode::from_u16(error.status).map_err(|error| ClientError::Garbled(error.to_string()))?;
        Err(ClientError::Refused(Box::new(Refusal { status, envelope: json!(error.envelope) })).into())
    }

    /// Returns the maximum size of the next batch. For numbered rows, a batch ends where the known keys end, so that
    /// all earlier rows are compared before a new one is sent.
    fn room(&self) -> Result<usize, CliError> {
        let Some(taken) = self.taken else { return Ok(BULK_MAX) };
        let counts = &self.counts;
        if counts.has_other_payload {
            return Err(CliError::Failed(
                "stopped, because rows have moved or changed since this --idempotency-key was used; \
                 restore them and add new rows at the end, or submit only the new rows with another --idempotency-key"
                    .to_owned(),
            ));
        }
        Ok(match taken.saturating_sub(counts.done()) {
            // `taken` may be too low. Send single rows until one turns out to be new or its execution was removed, so
            // that no new row shares a batch with one that differs.
            0 if counts.created == 0 && counts.removed == 0 => 1,
            0 => BULK_MAX,
            known => known.min(BULK_MAX as u64) as usize,
        })
    }

    fn fill(&mut self) -> Result<(), CliError> {
        let room = self.room()?;
        let (overhead, mut bytes) = (json!(self.template).to_string().len(), 0);
        while self.pending.len() < room && bytes < BATCH_BYTES {
            let Some(row) = self.file.row()? else { break };
            bytes += overhead + row.payload.len();
            self.pending.push(row);
        }
        Ok(())
    }
}

impl Counts {
    const fn done(&self) -> u64 {
        self.created + self.existing + self.different
    }

    fn add(&mut self, line: u64, answer: CreateExecutionAnswer) {
        match answer {
            CreateExecutionAnswer::Created { .. } => self.created += 1,
            CreateExecutionAnswer::Duplicate { differs, .. } if differs.is_empty() || differs == [DIFFERS_UNKNOWN] => {
                self.existing += 1;
                self.removed += u64::from(!differs.is_empty());
            }
            CreateExecutionAnswer::Duplicate { execution, differs } => {
                self.different += 1;
                self.has_other_payload |= differs.iter().any(|part| part == "payload");
                if self.different <= NAMED_MAX {
                    let (id, parts) = (execution.execution_id.plain(), differs.join(", "));
                    self.warnings.push(format!(
                        "line {line}: the row's idempotency key belongs to {id}, which differs in {parts}"
                    ));
                }
            }
        }
    }
}
