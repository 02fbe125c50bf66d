//! Builds the entries of the audit log, and looks up the entry of a cancellation.
//!
//! A command that changes many items gets one entry per request, which may cover 1,000 deleted actors or 100 erased
//! executions.
//!
//! Each entry is stored before the call runs, and the outcome is added afterwards. Setting a schedule is recorded
//! afterwards, and only if the definition changed.

use super::subject::Name;
use super::{Checked, Guarded};
use crate::access::OpenAuditEntry;
use leasehold_contract::{AuditView, CommandSource, EngineResult, ListAudit, Reads};
use leasehold_core::ids::ExecutionId;
use leasehold_core::time::{Rfc3339, TimestampMs};
use leasehold_platform::Entropy;
use serde_json::Value;

/// The most by which the clocks of two nodes are taken to differ.
const SKEW_MS: u64 = 1000;

/// Returns `name=value` for each member that is set, and that the target does not show.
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
    /// Stores the entry of a call, with a target and a detail from its names.
    pub(super) async fn begin_audit(
        &self,
        operation: &str,
        names: &mut [Name<'_>],
    ) -> EngineResult<Option<OpenAuditEntry>> {
        let (mut target, mut change, own) = (Vec::new(), None, self.caller.namespace());
        for name in names {
            match name {
                Name::Execution(id) | Name::Task(id) | Name::Input(id) | Name::Output(id) => target.push(id.plain()),
                Name::Flow(id) => target.push(id.to_string()),
                Name::ExistingFlow(id) => target.push(id.to_string()),
                Name::Lane(lane) => target.push(lane.to_string()),
                Name::Namespace(given) => target.extend(given.as_ref().or(own).map(|name| format!("in {name}"))),
                Name::Mailbox(name, key, given) => {
                    target.push(format!("{name}/{key}"));
                    target.extend(given.as_ref().or(own).map(|name| format!("in {name}")));
                }
                Name::Budget(id) => target.push(id.to_string()),
                Name::Quota(id) => target.push(id.to_string()),
                Name::Label(text) => target.push(text.to_string()),
                Name::Job(id) => target.push(id.get_or_insert_with(|| self.access.0.entropy.uuid().into()).to_string()),
                Name::Change(json) => change = Some(&*json),
                Name::Scope(_)
                | Name::Lease(..)
                | Name::Handle(..)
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

    /// Audits a declaration that has changed something. That change stands, so a failure only goes to the log.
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
    /// Returns the name of the key or the person who has cancelled an execution, alone, with its flow or in bulk.
    ///
    /// It needs only `read`. It is none unless that call is among the audit's 1,000 entries before the end.
    pub async fn cancelled_by(&self, id: ExecutionId) -> EngineResult<Option<String>> {
        if !self.0.access.audits(self.caller()) {
            return Ok(None);
        }
        let names = ["cancelled_by", "created_at", "completed_at", "flow_id", "bulk_id"].map(String::from);
        let mut fields = self.read_exec_core_fields(id.home(), id, &names).await?;
        let [source, created, ended, flow, job] = names.map(|name| fields.remove(&name).flatten());
        let [created, ended] = [created, ended].map(|ms| ms?.parse().ok().map(TimestampMs));
        let (Some(source), Some(created), Some(ended)) = (source, created, ended) else { return Ok(None) };
        let mut list = ListAudit::default();
        list.since = Some(Rfc3339(TimestampMs(created.0 - SKEW_MS.cast_signed())));
        (list.until, list.limit) = (Some(Rfc3339(ended.plus(SKEW_MS))), Some(1000));
        let source = CommandSource::parse(&source);
        let (own, job) = (Some(id.plain()), job.map(|job| format!("cancel {job}")));
        let is_cause = |entry: &AuditView| {
            let target = match (entry.call.operation.as_str(), &source) {
                ("cancel_execution", _) if entry.ended_at.is_some_and(|at| ended.since(at.0) <= SKEW_MS) => &own,
                ("cancel_flow" | "cancel_flow_header", CommandSource::FlowCascade) => &flow,
                ("start_bulk", CommandSource::OperatorOverride) => &job,
                _ => return false,
            };
            entry.outcome.as_deref() == Some("ok") && entry.call.target == *target
        };
        // A repeat of a cancel succeeds too, so the oldest counts.
        Ok(self.0.engine().list_audit(list).await?.items.into_iter().rfind(is_cause).map(|entry| entry.call.caller))
    }
}
