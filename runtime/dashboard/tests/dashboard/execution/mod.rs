//! Reads the page of one execution, and uses its buttons.

mod actions;
mod retries;
mod timeline;
mod undos;
mod values;

use crate::site::{Seen, Site};
use leasehold_contract::{ClaimPolicy, FailureReason, Handle, Leases, ListSteps, Reads, StepPark, Streams, WriteSteps};
use leasehold_core::backoff::FailureClass;
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{ExecutionId, LeaseFence, WorkerId, WorkerInstanceId};
use leasehold_core::steps::{STEPS_2_CAPABILITY, STEPS_CAPABILITY};
use serde_json::Value;

/// A text that would be an element if a page did not escape it.
pub const MARKUP: &str = "<x-y z=\"'\">&amp;";

/// Returns `full` under `LEASEHOLD_TEST_FULL_SIZE`, and otherwise `small`.
fn size(small: usize, full: usize) -> usize {
    if std::env::var_os("LEASEHOLD_TEST_FULL_SIZE").is_some() { full } else { small }
}

fn path(id: ExecutionId) -> String {
    format!("/executions/{}", id.plain())
}

/// Returns the text of each row of the timeline.
fn rows(page: &Seen) -> Vec<String> {
    page.all(".trace tbody tr")
}

/// A run of a handler with steps, whose entries a test writes itself.
struct Run<'a> {
    site: &'a Site,
    id: ExecutionId,
    handle: Handle,
    fence: LeaseFence,
    writes: u64,
    /// The waits that its park names.
    waits_for: Vec<leasehold_contract::Awaited>,
}

impl<'a> Run<'a> {
    /// Submits an execution to the lane `work`, and claims it.
    async fn new(site: &'a Site, kind: &str) -> Self {
        Self::claim(site, "work", site.submit(site.client.submit(kind, "{}").lane("work")).await).await
    }

    /// Claims an execution, which must be the next of its lane.
    async fn claim(site: &'a Site, lane: &str, id: ExecutionId) -> Self {
        let policy = ClaimPolicy {
            worker_id: WorkerId::new("pay-1"),
            worker_instance_id: WorkerInstanceId::new("pay-1-a"),
            lease_ttl_ms: 86_400_000,
            max_wait_ms: Some(1000),
            request_id: None,
        };
        let offered = CapabilitySet::parse_offered([STEPS_CAPABILITY, STEPS_2_CAPABILITY]).unwrap();
        let handle = site.engine.claim(&lane.parse().unwrap(), &offered, &policy).await.unwrap().unwrap();
        let snapshot = site.engine.describe_execution(id).await.unwrap().unwrap();
        let (lease, attempt_id) = (snapshot.current_lease.unwrap(), snapshot.current_attempt.unwrap().attempt_id);
        let fence = LeaseFence { lease_id: lease.lease_id, lease_epoch: lease.lease_epoch, attempt_id };
        Self { site, id, handle, fence, writes: 0, waits_for: Vec::new() }
    }

    /// Appends entries, and returns the children that they have spawned.
    async fn write(&mut self, entries: Value) -> Vec<ExecutionId> {
        self.append(entries, None).await
    }

    /// Appends entries, and parks until `more` further ones have come.
    async fn append(&mut self, entries: Value, more: Option<u64>) -> Vec<ExecutionId> {
        let mut head = ListSteps::new(self.id);
        head.limit = Some(1);
        let seen = self.site.engine.list_steps(head).await.unwrap().length;
        self.writes += 1;
        let mut write = WriteSteps::new(self.id, self.fence, self.writes, seen);
        write.entries = serde_json::from_str(&entries.to_string()).unwrap();
        write.park = more.map(|more| StepPark::new(seen + write.entries.len() as u64 + more));
        if let Some(park) = &mut write.park {
            park.waits_for.clone_from(&self.waits_for);
        }
        let written = self.site.engine.write_steps(write).await.unwrap();
        written.items.iter().filter_map(|entry| entry.child_id).collect()
    }

    async fn fail(self, reason: &str, class: FailureClass) {
        let reason = FailureReason { message: reason.to_owned(), detail: None };
        self.site.engine.fail(&self.handle, reason, class).await.unwrap();
    }

    async fn complete(self, result: &str) {
        self.site.engine.complete(&self.handle, Some(result.to_owned().into())).await.unwrap();
    }
}
