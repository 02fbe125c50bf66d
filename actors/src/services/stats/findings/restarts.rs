//! Reports the components of a node's supervision tree that keep failing and being restarted, as findings.

use super::Scope;
use super::wording::{finding, rough};
use crate::services::stats::describe_supervision;
use crate::supervision::{RECENT, Role};
use leasehold_contract::{DescribeSupervision, EngineResult, FindingPage, Severity};

/// A component is reported once it has restarted this often recently.
const REPEATED: u64 = 3;

pub(super) async fn check(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let mut page = FindingPage::default();
    if scope.namespace.is_some() {
        return Ok(page);
    }
    let tree = describe_supervision(scope.engine, DescribeSupervision::default()).await?;
    // Expired leases count as restarts of attempts, but one killed worker causes many, and needs no operator.
    for row in tree.items.into_iter().filter(|row| row.recent >= REPEATED && row.kind != Role::Attempt.path()) {
        let summary = format!("{} has failed {} times in {}.", row.kind, row.recent, rough(RECENT.as_millis() as u64));
        let detail = format!("The last failure: {}.", row.last_failure.unwrap_or_default());
        let mut found = finding("restarts_repeat", Severity::Warning, summary, detail, &["supervision"]);
        found.count = row.recent;
        found.subject = Some(row.kind);
        page.items.push(found);
    }
    Ok(page)
}
