//! Chooses calls of the derived operations.

use super::Chooser;
use crate::call::Call;
use crate::model::State;
use leasehold_core::ids::{ExecutionId, LaneId};

/// One entry for each row of the table that no other file draws.
///
/// An entry builds the arguments of a call about an execution:
///
/// ```text
/// |draw, execution_id| leasehold_contract::Example { execution_id, reason: draw.text() }.into(),
/// ```
const DRAWS: &[fn(&Chooser<'_>, ExecutionId) -> Call] = &[
    // These times outlast a program. Its runner ends with an act that removes.
    |draw, id| match (draw.dice.below(5), Some(draw.dice.pick(&[30, 1 << 32, u64::MAX]))) {
        (0, _) => leasehold_contract::GetRetention { lane_id: Some(draw.lane_of(id)) }.into(),
        (1, max_age_ms) => leasehold_contract::SetRetention { max_age_ms, ..Default::default() }.into(),
        (2, max_age_ms) => leasehold_contract::SetFlowRetention::new(draw.flow_id(), max_age_ms).into(),
        (3, _) => leasehold_contract::TrimRetention::default().into(),
        _ => leasehold_contract::ReadRemovalHorizon { execution_id: Some(id), flow_id: None }.into(),
    },
    |draw, _| match draw.dice.below(8) {
        0 => leasehold_contract::ReadThroughput::default().into(),
        1 => leasehold_contract::ListErrors::default().into(),
        2 => leasehold_contract::DescribeCluster::default().into(),
        3 => leasehold_contract::ListKinds::default().into(),
        4 => leasehold_contract::ListFindings::default().into(),
        5 => leasehold_contract::DescribeSupervision::default().into(),
        _ => leasehold_contract::ReadStats { wait_ms: Some(1000), ..Default::default() }.into(),
    },
    // The differential test registers the live actor `room`. Elsewhere these calls reach only the refusals.
    |draw, _| match draw.dice.below(5) {
        0 => leasehold_contract::ListLiveActors::default().into(),
        1 => leasehold_contract::DescribeLiveActor::new("room", "lobby").into(),
        2 => leasehold_contract::StopLiveActor::new("room", "lobby").into(),
        3 => leasehold_contract::CallLiveActor::new("room", "", "say").into(),
        _ => leasehold_contract::CallLiveActor::new("room", "lobby", "say")
            .asking(std::time::Duration::from_millis(1))
            .into(),
    },
    |draw, id| leasehold_contract::ReadLaneDemand::new(draw.lane_of(id)).into(),
    |draw, execution_id| leasehold_contract::HoldExecution { execution_id, reason: draw.maybe_text() }.into(),
    |draw, id| {
        use leasehold_contract::{EventCursor, Subscribe};
        let args = Subscribe { execution_id: Some(id), ..Subscribe::after(EventCursor::START) };
        match draw.dice.below(5) {
            0 => Call::SubscribeLeaseHistory(args.into()),
            1 => Call::SubscribeCompletion(args.into()),
            2 => Call::SubscribeSignalDelivery(args.into()),
            3 => Call::SubscribeInstanceTags(args.into()),
            _ => args.into(),
        }
    },
    |draw, _| draw.lane_state(),
    // The rounds of a lane with work depend on a race between its partitions.
    |draw, _| {
        let lane = if draw.profile.batches == super::Batches::Any { draw.lane() } else { LaneId::new("idle") };
        let args = leasehold_contract::SetLaneShares::new(lane);
        if draw.dice.one_in(3) { args.off() } else { args.weight("sim", draw.dice.pick(&[1, 2, 101])) }.into()
    },
    |draw, _| draw.registry(),
    |draw, _| draw.registry(),
    |draw, _| draw.catalogue(),
    |draw, id| draw.looking(id),
    |draw, id| draw.bulk(id),
    |_, execution_id| leasehold_contract::ReleaseHold { execution_id }.into(),
    |draw, id| leasehold_contract::DescribeLane { lane_id: draw.lane_of(id), limit: None, wait_ms: None }.into(),
    |draw, _| leasehold_contract::ReconcileIndex { dry_run: draw.dice.one_in(2), ..Default::default() }.into(),
    |draw, _| leasehold_contract::ReconcileFlowCounters { dry_run: draw.dice.one_in(2), ..Default::default() }.into(),
];

impl Chooser<'_> {
    /// Chooses a derived operation in about one step of sixty for each. They often follow each other on one execution.
    pub(super) fn derived(&mut self) -> Option<Call> {
        let draw = DRAWS.get(self.dice.below(60 + 3 * DRAWS.len() as u64) as usize)?;
        let again = self.dice.recent(&self.model.controlled).filter(|_| self.dice.one_in(2));
        let id = again.copied().unwrap_or_else(|| self.mostly(State::Eligible));
        let call = draw(self, id);
        self.model.controlled.extend(call.command().map(|_| id));
        Some(call)
    }
}
