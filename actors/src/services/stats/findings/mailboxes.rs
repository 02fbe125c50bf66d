//! Finds the mailboxes that are paused, or whose front does not end.

use super::words::{counted, finding, rough};
use super::{OP, Scope, records};
use leasehold_contract::{EngineResult, Finding, FindingPage, Severity};
use leasehold_core::explain::{Cause, mailbox_pause};
use leasehold_core::format::Format;
use leasehold_core::ids::ExecutionId;
use leasehold_core::mailbox::{Mailbox, StuckMailbox};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, KeptKind, Record, RecordKey};
use leasehold_core::search::{headline, shown_error};
use leasehold_core::time::TimestampMs;

pub(super) async fn check(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let engine = scope.engine;
    if engine.env.format.in_force() < Format::FIVE {
        return Ok(FindingPage::default());
    }
    let (parts, mut page) = records::scan::<StuckMailbox>(scope, KeptKind::StuckMailbox, "stuck mailboxes").await?;
    for (index, stuck) in (0..engine.partition_count()).zip(parts) {
        let own = stuck.iter().filter(|one| scope.covers(&one.address.namespace));
        let keys: Vec<_> = own.map(|one| one.address.record_key(KeptKind::Mailbox)).collect();
        let records = engine.read(OP, Partition::flow(index), &keys).await?;
        let mailboxes: Vec<_> = records.iter().flatten().filter_map(Record::named::<Mailbox>).collect();
        let keys: Vec<_> =
            mailboxes.iter().filter_map(|one| Some(RecordKey::Execution(culprit(one)?.uuid()))).collect();
        let mut records = engine.read(OP, Partition::flow(index), &keys).await?.into_iter();
        for mailbox in mailboxes {
            let record = culprit(&mailbox).and_then(|_| records.next()?);
            let message = record.as_ref().and_then(Record::as_execution).map(|message| &**message);
            page.items.extend(judge(&mailbox, message, engine.env.time.now()));
        }
    }
    Ok(page)
}

/// Returns the message that holds the others up.
fn culprit(mailbox: &Mailbox) -> Option<ExecutionId> {
    mailbox.poison().or_else(|| mailbox.front())
}

/// Returns nothing for a mailbox that has moved on since its list was read.
fn judge(mailbox: &Mailbox, message: Option<&Execution>, now: TimestampMs) -> Option<Finding> {
    let (address, age) = (&mailbox.address, rough(now.since(mailbox.stuck_since?)));
    let held = format!("It holds {}.", counted(mailbox.count, "message", "messages"));
    let error =
        message.and_then(shown_error).map(|error| format!(" Last error: {}", headline(error))).unwrap_or_default();
    let mut found = if let Some(pause) = mailbox_pause(mailbox) {
        let (severity, by) = match mailbox.poison() {
            Some(_) => (Severity::Failure, "A failed message"),
            None => (Severity::Warning, "An operator"),
        };
        let mut found = Finding::new(&pause.cause, severity, format!("{by} has paused the mailbox {address}."));
        (found.detail, found.command) = (format!("{held}{error}"), pause.command);
        found
    } else {
        let front = message?;
        let state = Cause::of(front).map_or(front.vector().public_state().as_str(), Cause::as_str).replace('_', " ");
        let summary = format!("The mailbox {address} has been stuck for {age}.");
        let detail = format!("{held} Its front is {} ({state}).{error}", front.spec.kind);
        finding("mailbox_stuck", Severity::Warning, summary, detail, &["explain", &front.id.plain()])
    };
    (found.namespace, found.subject) = (Some(address.namespace.clone()), Some(address.to_string()));
    found.execution_id = culprit(mailbox);
    Some(found)
}
