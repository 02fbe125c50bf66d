//! Tells the owner of the system partition, which deletes old data for the whole cluster, that this node has new work
//! for it.
//!
//! What this code calls a reminder is the time of a `CleanupMarker`, and is unrelated to the reminders of actors.

use super::sweep;
use crate::engine::{EngineHandle, remote_calls};
use leasehold_contract::EngineResult;
use leasehold_core::partition::Partition;
use leasehold_core::retention::Keep;
use leasehold_core::time::TimestampMs;
use serde::{Deserialize, Serialize};

/// The changes on one node since it last sent a report.
#[derive(Serialize, Deserialize)]
pub(crate) struct Report {
    /// The earliest time at which an execution has finished.
    first_end: Option<TimestampMs>,
    /// The earliest new cleanup marker of each partition.
    reminders: Vec<(Partition, TimestampMs)>,
    /// True if the node has taken a partition that had an owner before, whose last reports may be lost.
    inherited: bool,
}

impl Report {
    /// Adds the report to this node's own.
    fn file(self, engine: &EngineHandle) {
        let shared = &engine.env.retention;
        shared.reports.lock().inherited |= self.inherited;
        self.first_end.into_iter().for_each(|at| shared.report_end(at));
        self.reminders.into_iter().for_each(|(partition, at)| shared.report_reminder(partition, at));
    }
}

/// Sends the reports, and returns the rule of the event logs.
pub(super) async fn send(engine: &EngineHandle) -> EngineResult<Keep> {
    // The error for when no peer is known to own the system partition, or the call does not reach its owner.
    let away = crate::write::router::unserved(Partition::SYSTEM);
    let shared = &engine.env.retention;
    // This flag cuts the retention loop's wait short. Clear it, because the response brings the current rule.
    shared.reports.lock().rules_changed = false;
    let peer = engine.router.peer_of(Partition::SYSTEM).ok_or_else(|| away.clone())?;
    let report = {
        let mut reports = shared.reports.lock();
        Report {
            // `true` also clears the time, so that it is reported only once.
            first_end: shared.first_end(true),
            reminders: Vec::from_iter(std::mem::take(&mut reports.reminders)),
            inherited: std::mem::take(&mut reports.inherited),
        }
    };
    let rule = remote_calls::call(&peer, remote_calls::REPORT_ENDS, &report).await;
    rule.map_err(|error| {
        // Keep the report for the next try.
        report.file(engine);
        if crate::cluster::Peer::is_routing_error(&error) { away } else { error }
    })
}

/// Accepts a peer's report, and returns the rule for the event logs.
pub(crate) async fn take_report(engine: &EngineHandle, report: Report) -> EngineResult<Keep> {
    let shared = &engine.env.retention;
    let mut plan = shared.plan.lock().await;
    // Called only for its check that this node owns the system partition.
    engine.router.handle(Partition::SYSTEM)?;
    report.file(engine);
    let rule = sweep::rules(engine, &mut plan).await?.events;
    // With a limit by count, this node trims the peer's logs too. They may have grown, so wake the retention loop as a
    // local commit would.
    if rule.max_count.is_some() {
        shared.report_commit();
    }
    Ok(rule)
}
