//! Implements `evaluate_flow_eligibility` on stored records, without involving the partition's owner.
//!
//! It runs the core's rule as a partition would: the rule names the records that it lacks, and is run again once they
//! are loaded. Nothing is committed.

use crate::engine::EngineHandle;
use leasehold_contract::EngineResult;
use leasehold_core::command::flow::{EvaluateFlowEligibility, FlowEligibility};
use leasehold_core::command::{Operation, Verdict, decide};
use leasehold_core::decision::Context;
use leasehold_core::error::{BugKind, EngineError};
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Blob, BlobKey, Record, RecordKey};
use leasehold_core::view::{Need, Source};
use std::collections::HashMap;
use uuid::Uuid;

/// The records loaded so far.
#[derive(Default)]
struct Read {
    records: HashMap<RecordKey, Option<Record>>,
    blobs: HashMap<BlobKey, Option<Blob>>,
}

impl Source for Read {
    fn find(&self, key: &RecordKey) -> Option<Option<Record>> {
        self.records.get(key).cloned()
    }

    fn find_blob(&self, key: &BlobKey) -> Option<Option<Blob>> {
        self.blobs.get(key).cloned()
    }
}

impl EngineHandle {
    pub(super) async fn eligibility(&self, execution_id: ExecutionId) -> EngineResult<FlowEligibility> {
        let Some(execution) = self.find(EvaluateFlowEligibility::NAME, execution_id).await? else {
            return Ok(FlowEligibility::NotFound);
        };
        // The rule takes the flow from the execution itself, so a placeholder will do for one without a flow.
        let flow_id = execution.flow_id.unwrap_or(FlowId::from_uuid(Uuid::nil()));
        let command = EvaluateFlowEligibility { flow_id, execution_id }.into_command();
        let context = Context { now: self.router.partition_time(), random: 0.0, promised_until: None };

        let mut read = Read::default();
        let mut needs: Vec<Need> = command.keys().into_iter().map(Need::Record).collect();
        loop {
            self.fill(&mut read, execution_id.home(), &needs).await?;
            match decide(&command, &read, &context) {
                Verdict::Needs(more) => needs = more,
                Verdict::Decided(decision) => {
                    return EvaluateFlowEligibility::outcome(decision.outcome?)
                        .map_err(|_| EngineError::bug(BugKind::Panic, "unexpected reply type"));
                }
            }
        }
    }

    async fn fill(&self, read: &mut Read, partition: Partition, needs: &[Need]) -> EngineResult<()> {
        let mut keys = Vec::new();
        let mut blobs = Vec::new();
        for need in needs {
            match need {
                Need::Record(key) => keys.push(key.clone()),
                Need::Blob(key) => blobs.push(*key),
            }
        }
        let loaded = self.env.backend.load(partition, &keys, &blobs).await;
        let loaded = loaded.map_err(self.store_failed(EvaluateFlowEligibility::NAME))?;
        read.records.extend(keys.into_iter().zip(loaded.records));
        read.blobs.extend(blobs.into_iter().zip(loaded.blobs));
        Ok(())
    }
}
