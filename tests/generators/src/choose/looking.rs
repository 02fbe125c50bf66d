//! Chooses searches, explanations and bulk jobs.

use super::{Batches, Chooser};
use crate::call::Call;
use leasehold_contract::{
    BulkAction, CancelBulk, DescribeBulk, ExplainExecution, FindExecution, ListApprovals, ListBulks,
    ListExecutionEvents, ReadExecutionPolicy, SearchExecutions, StartBulk,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::search::SearchCursor;
use leasehold_core::time::Rfc3339;

impl Chooser<'_> {
    fn filter(&self, id: ExecutionId, states: &[&str]) -> SearchExecutions {
        let (dice, lately) = (self.dice, self.now.minus(self.dice.pick(&[0, 1000, 60_000])));
        SearchExecutions {
            state: Some(dice.pick(states).to_owned()),
            lane: dice.one_in(3).then(|| self.lane_of(id)),
            error: dice.one_in(8).then(|| self.text()),
            since: dice.one_in(6).then_some(Rfc3339(lately)),
            cursor: dice.one_in(4).then(|| SearchCursor(lately, id).to_string()),
            limit: Some(1 + dice.below(4) as u32),
            ..SearchExecutions::default()
        }
    }

    pub(super) fn looking(&self, id: ExecutionId) -> Call {
        match self.dice.below(3) {
            0 => self.filter(id, &["open,ended", "open", "failed,delayed"]).into(),
            1 => ExplainExecution::new(self.target()).into(),
            _ => ListApprovals::default().into(),
        }
    }

    /// Chooses a create whose key places it, and the reads of one execution.
    pub(super) fn finding(&mut self) -> Vec<Call> {
        let (mut args, key) = (self.creation(), format!("order-{}", self.dice.below(3)));
        args.execution_id = ExecutionId::keyed(&args.namespace, &key, self.dice.uuid(), &self.profile.partitions);
        args.idempotency_key = Some(key.as_str().into());
        self.model.lanes.insert(args.execution_id, args.lane_id.clone());
        let (mut find, id) = (FindExecution::new(key), self.target());
        find.namespace = Some(args.namespace.clone());
        vec![args.into(), find.into(), ReadExecutionPolicy::new(id).into(), ListExecutionEvents::new(id).into()]
    }

    pub(super) fn bulk(&self, id: ExecutionId) -> Call {
        let (bulk_id, action) =
            (uuid::Uuid::from_u128(self.dice.below(4).into()).into(), self.dice.pick(BulkAction::ALL));
        let mut filter = self.filter(id, &["open,ended", "waiting,cancelled"]).bulk_filter();
        if self.profile.batches != Batches::Any {
            // The targets of a turn race, and stores may differ in the winner.
            filter.limit = Some(1);
        }
        let (priority, dry_run) = ((action == BulkAction::Priority).then_some(5), self.dice.one_in(5));
        match self.dice.below(5) {
            0 => DescribeBulk::new(bulk_id).into(),
            1 => CancelBulk::new(bulk_id).into(),
            2 => ListBulks::default().into(),
            _ => StartBulk { action, filter, priority, reason: self.maybe_text(), dry_run, bulk_id: Some(bulk_id) }
                .into(),
        }
    }
}
