//! Reports losses: accepted work that did not run, and whose failure no caller would otherwise see.
//!
//! Each `Loss` record counts similar cases, and is listed for a day.

use super::wording::{counted, finding, rough};
use super::{OP, Scope};
use leasehold_backend::PAGE_MAX;
use leasehold_contract::{EngineResult, Finding, FindingPage, Severity};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Loss, LossCause, RecordKind};
use leasehold_core::search::headline;
use leasehold_core::time::TimestampMs;

pub(super) async fn check(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let engine = scope.engine;
    let mut page = FindingPage::default();
    let losses = engine.scan_named::<Loss>(OP, Partition::SYSTEM, RecordKind::Loss.into(), None, PAGE_MAX).await?;
    if losses.len() == PAGE_MAX {
        page.unchecked.push("There are too many kinds of lost work to check them all.".to_owned());
    }
    // The loss of a submit that could not be decoded has no namespace, so only a query for all namespaces shows it.
    let is_own = |loss: &Loss| loss.last.namespace.as_ref().map_or(scope.namespace.is_none(), |own| scope.covers(own));
    page.items.extend(losses.iter().filter(|loss| is_own(loss)).map(|loss| describe(loss, engine.env.time.now())));
    Ok(page)
}

fn describe(Loss { last, count, .. }: &Loss, now: TimestampMs) -> Finding {
    let kind = if last.kind.is_empty() { "an unknown kind" } else { &last.kind };
    let (code, summary) = match last.cause {
        LossCause::Period => (
            "period_lost",
            format!("The periodic reminder {kind} has missed {}.", counted(*count, "period", "periods")),
        ),
        LossCause::Step => (
            "step_refused",
            format!(
                "{} of {kind} could not be stored or started.",
                counted(*count, "child or step", "children or steps")
            ),
        ),
        LossCause::Create => {
            let submits = counted(*count, "submission", "submissions");
            ("create_refused", format!("The engine rejected {submits} of {kind} after the caller had committed."))
        }
    };
    let detail = format!("The most recent was {} ago: {}", rough(now.since(last.at)), headline(&last.reason));
    let mut found = finding(code, Severity::Warning, summary, detail, &["explain", &last.execution_id.plain()]);
    found.count = *count;
    found.execution_id = Some(last.execution_id);
    found.kind = Some(last.kind.clone()).filter(|kind| !kind.is_empty());
    found.namespace.clone_from(&last.namespace);
    found
}
