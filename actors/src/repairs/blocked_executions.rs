//! Requeues the executions that nodes of formats 1 and 2 blocked for a missing capability.
//!
//! Those nodes blocked every execution that was offered to a worker without the capability, and never unblocked it.
//! No index covers them, so all executions are read once, a page at a time. The first worker that offers a capability
//! starts the search.

use super::predates_format_3;
use crate::engine::EngineHandle;
use crate::supervision::Role;
use leasehold_backend::StoreError;
use leasehold_contract::{EngineResult, Leases, UnblockExecution};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::error::{ContentionKind, EngineError};
use leasehold_core::partition::Partition;
use leasehold_core::state::BlockingReason;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;
use uuid::Uuid;

/// The detail that marks such a block. Blocks that callers asked for stay.
const DETAIL: &str = "no connected worker satisfies required_capabilities";

/// Executions read at once; few, so that no caller waits long for a connection.
const PAGE: usize = 128;

/// The pause before a partition that failed, or belongs to another node, is tried again.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

impl EngineHandle {
    /// Starts the search in the background, once.
    pub(crate) fn requeue_stranded(&self, offered: &CapabilitySet) {
        if offered.is_empty() || !predates_format_3(&self.env) || self.stranded.swap(true, Ordering::Relaxed) {
            return;
        }
        let engine = self.clone();
        self.env.tasks.spawn(Role::Request, async move {
            let mut left: BTreeMap<Partition, Option<Uuid>> =
                engine.env.options.partitions.flows().map(|index| (index, None)).collect();
            loop {
                for (partition, mut after) in std::mem::take(&mut left) {
                    if let Err(error) = engine.requeue_in(partition, &mut after).await {
                        tracing::debug!(%partition, %error, "postponed the search for blocked executions");
                        left.insert(partition, after);
                    }
                }
                if left.is_empty() || !engine.runs() {
                    return;
                }
                engine.env.clock.sleep(RETRY_PAUSE).await;
            }
        });
    }

    /// Searches one partition, moving `after` along.
    async fn requeue_in(&self, partition: Partition, after: &mut Option<Uuid>) -> EngineResult<()> {
        let reason = BlockingReason::WaitingForCapableWorker;
        while self.runs() {
            let read = self.env.tasks.guard(Role::Request, self.env.backend.list_executions(partition, *after, PAGE));
            let page = self.env.read_order.partition_scans.run(read).await;
            if let Err(error @ StoreError::Corrupt(_)) = &page {
                tracing::warn!(
                    %partition,
                    %error,
                    "the search for blocked executions stopped at a damaged record; some may stay blocked. Run \
                     `leasehold doctor --deep`"
                );
                break;
            }
            let page = page.map_err(self.store_failed("unblock_execution"))?;

            for execution in &page {
                if execution.vector().blocking_reason() == reason
                    && execution.blocking_detail.as_deref() == Some(DETAIL)
                {
                    let unblock = UnblockExecution { execution_id: execution.id, expected_reason: Some(reason) };
                    match self.unblock_execution(unblock).await {
                        Ok(_) | Err(EngineError::Contention { kind: ContentionKind::ExecutionNotEligible }) => {}
                        Err(error) => return Err(error),
                    }
                }
                *after = Some(execution.id.uuid());
            }

            if page.len() < PAGE {
                break;
            }
        }
        Ok(())
    }
}
