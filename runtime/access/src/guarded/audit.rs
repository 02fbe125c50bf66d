//! Builds the entries of the audit log, and searches that log for the caller who cancelled an execution.
//!
//! A command that changes many items gets one entry per request, which may cover 1,000 deleted actors or 100 erased
//! executions.
//!
//! Each entry is stored before the call runs, and the outcome is added afterwards. Setting a schedule is recorded
//! afterwards, and only if the definition changed.

use super::subject::Name;
use super::{Checked, Guarded};
use crate::access::OpenAuditEntry;
use leasehold_contract::{AuditView, CommandSource, EngineResult, GetApiKey, ListAudit, Reads};
use leasehold_core::ids::ExecutionId;
use leasehold_core::time::{Rfc3339, TimestampMs};
use leasehold_platform::Entropy;
use serde_json::Value;

/// The largest difference between two nodes' clocks that the search for an entry allows for.
const SKEW_MS: u64 = 1000;

/// Formats a change as `name=value` pairs. Leaves out empty fields, and ids that the entry's target already shows.
fn words(change: &Value, target: &[String]) -> Vec<String> {
    let word = |(name, value): (&String, &Value)| match value {
        Value::Null => None,
        Value::String(text) if text.is_empty() || name.ends_with("_id") && target.contains(text) => None,
        Value::String(text) if text.chars().all(|one| one.is_alphanumeric() || "_-.:,".contains(one)) => {
            Some(format!("{name}={text}"))
        }
        Value::Object(_) => Some(format!("{name}=({})", words(value, &[]).join(" "))),
        other => Some(format!("{name}={other}")),
    };
    change.as_object().into_iter().flatten().filter_map(word).collect()
}

impl Checked {
    /// Stores the audit entry of a call. `names` are the ids, lanes and other parts of its arguments. They supply the
    /// entry's *target*, which says what the call acts on, and its detail.
    pub(super) async fn begin_audit(
        &self,
        operation: &str,
        names: &mut [Name<'_>],
    ) -> EngineResult<Option<OpenAuditEntry>> {
        // Collect the words of the target. A namespace that the call leaves out is the caller's own.
        let mut target = Vec::new();
        let mut change = None;
        let own = self.caller.namespace();
        for name in names {
            match name {
                Name::Execution(id) | Name::Task(id) | Name::Input(id) | Name::Output(id) => target.push(id.plain()),
                Name::Flow(id) => target.push(id.to_string()),
                Name::ExistingFlow(id) => target.push(id.to_string()),
                Name::Lane(lane) => target.push(lane.to_string()),
                Name::Namespace(given) => target.extend(given.as_ref().or(own).map(|name| format!("in {name}"))),
                Name::Mailbox { name, key, namespace: given } => {
                    target.push(format!("{name}/{key}"));
                    target.extend(given.as_ref().or(own).map(|name| format!("in {name}")));
                }
                Name::Budget(id) => target.push(id.to_string()),
                Name::Quota(id) => target.push(id.to_string()),
                Name::Label(text) => target.push(text.to_string()),
                Name::ApiKey(given) => {
                    target.extend(self.name_of_key(given).await?);
                    target.push((*given).to_owned());
                }
                Name::Job(id) => target.push(id.get_or_insert_with(|| self.access.0.entropy.uuid().into()).to_string()),
                Name::Change(json) => change = Some(&*json),
                Name::Scope(_)
                | Name::Lease { .. }
                | Name::Handle { .. }
                | Name::State(_)
                | Name::Priority(_)
                | Name::Retention(_)
                | Name::Everything(_) => {}
            }
        }

        let detail = match change {
            Some(Ok(change)) => words(change, &target).join(" "),
            Some(Err(error)) => error.to_string(),
            None => String::new(),
        };
        self.access.begin_audit(&self.caller, operation, target.join(" "), &detail).await
    }

    /// Returns the name of an API key that a call gives by its id, so that the name finds all entries about the key.
    async fn name_of_key(&self, given: &str) -> EngineResult<Option<String>> {
        match self.engine().get_api_key(GetApiKey::new(given)).await {
            Ok(key) => Ok(Some(key.name).filter(|name| name != given)),
            // There is no such key, which the call itself will report.
            Err(error) if error.root().code() == "invalid_input" => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Audits a change of schedules after it was made. The change cannot be undone, so a failure is only logged.
    pub(super) async fn audit_declared(&self, operation: &str, names: &mut [Name<'_>]) {
        match self.begin_audit(operation, names).await {
            Ok(Some(begun)) => begun.end(None).await,
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(
                    %error,
                    caller = self.caller.name(),
                    operation,
                    "failed to write an audit log entry; the change took effect, but is missing from the audit log"
                );
            }
        }
    }
}

impl Guarded {
    /// Returns the name of the API key or person that cancelled an execution, directly, with its flow or in a bulk job.
    ///
    /// It needs only the scope `read`. Commands do not record their caller, so this searches the last 1,000 audit
    /// entries before the execution finished. It returns `None` if the cancel is not among them.
    pub async fn cancelled_by(&self, id: ExecutionId) -> EngineResult<Option<String>> {
        if !self.0.access.audits(self.caller()) {
            return Ok(None);
        }

        // Read the source of the cancel, the execution's times, and the flow or bulk job that may have caused it.
        let names = ["cancelled_by", "created_at", "completed_at", "flow_id", "bulk_id"].map(String::from);
        let mut fields = self.read_exec_core_fields(id.home(), id, &names).await?;
        let [source, created, ended, flow, job] = names.map(|name| fields.remove(&name).flatten());
        let [created, ended] = [created, ended].map(|ms| ms?.parse().ok().map(TimestampMs));
        let (Some(source), Some(created), Some(ended)) = (source, created, ended) else { return Ok(None) };

        let mut list = ListAudit::default();
        list.since = Some(Rfc3339(TimestampMs(created.0 - SKEW_MS.cast_signed())));
        list.until = Some(Rfc3339(ended.plus(SKEW_MS)));
        list.limit = Some(1000);

        // The source of the cancel says which operation to look for, and the entry's target must match.
        let source = CommandSource::parse(&source);
        let own = Some(id.plain());
        let job = job.map(|job| format!("cancel {job}"));
        let is_cause = |entry: &AuditView| {
            let target = match (entry.call.operation.as_str(), &source) {
                // A direct cancel is the cause only if it did not end well before the execution did.
                ("cancel_execution", _) if entry.ended_at.is_some_and(|at| ended.since(at.0) <= SKEW_MS) => &own,
                ("cancel_flow" | "cancel_flow_header", CommandSource::FlowCascade) => &flow,
                ("start_bulk", CommandSource::OperatorOverride) => &job,
                _ => return false,
            };
            entry.outcome.as_deref() == Some("ok") && entry.call.target == *target
        };

        // A repeated cancel succeeds too, so take the oldest entry. The list has the newest first.
        Ok(self.0.engine().list_audit(list).await?.items.into_iter().rfind(is_cause).map(|entry| entry.call.caller))
    }
}
