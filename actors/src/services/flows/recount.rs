//! Implements `reconcile_flow_counters`, which has the partitions count the members of their flows again.

use super::reads::header;
use crate::engine::EngineHandle;
use crate::services::limits::pages::{page_cursor, page_limit};
use leasehold_contract::{CountersReconciled, EngineResult, ReconcileFlowCounters};
use leasehold_core::command::RecountFlow;
use leasehold_core::ids::FlowId;
use leasehold_core::partition::Partition;
use leasehold_core::record::flow::FlowKey;
use leasehold_core::record::{RecordKey, RecordKind};

const OP: &str = "reconcile_flow_counters";

/// A page ends once its flows have this many members.
const MEMBERS_MAX: u32 = 10_000;

pub(crate) async fn reconcile_flow_counters(
    engine: &EngineHandle,
    args: ReconcileFlowCounters,
) -> EngineResult<CountersReconciled> {
    let mut left = page_limit(args.limit)?;
    let cursor = page_cursor(args.cursor.as_deref())?.map(FlowId::from_uuid);
    let mut after = cursor.map(|last| RecordKey::from(FlowKey::Flow(last)));
    let mut counts = CountersReconciled::default();
    let mut members = 0;

    for index in cursor.map_or(0, |last| engine.flow_home(last).index)..engine.partition_count() {
        let home = Partition::flow(index);
        let after = after.take();
        let page = engine.env.backend.scan_kept(home, RecordKind::Flow.into(), after.as_ref(), left as usize).await;
        for record in page.map_err(engine.store_failed(OP))? {
            let flow = header(record)?;
            match engine.router.submit(RecountFlow { flow_id: flow.flow_id, mends: !args.dry_run }).await {
                Ok(is_wrong) => {
                    if is_wrong {
                        tracing::warn!(
                            flow = %flow.flow_id,
                            mended = !args.dry_run,
                            "a flow's member counts are wrong"
                        );
                    }
                    counts.processed += 1;
                    counts.wrong += u32::from(is_wrong);
                }
                Err(error) => {
                    tracing::warn!(
                        flow = %flow.flow_id,
                        %error,
                        "a flow could not be recounted; it was skipped, so run the check again"
                    );
                    counts.errors += 1;
                }
            }

            left -= 1;
            members += flow.node_count;
            if left == 0 || members >= MEMBERS_MAX {
                counts.next = Some(flow.flow_id.to_string());
                return Ok(counts);
            }
        }
    }
    Ok(counts)
}
