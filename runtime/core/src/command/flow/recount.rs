//! Checks and repairs a flow's counts by state, by reading every member.

use super::view::missing;
use super::{FlowView, Halt, On};
use crate::command::{PartitionRule, Subject, retention};
use crate::flow::StateCounts;
use crate::ids::FlowId;
use crate::record::RecordKey;
use crate::record::flow::{FlowKey, FlowSummary, PAGE_MEMBERS};
use crate::retention::{CleanupMarker, Reminded};
use crate::view::Need;

/// Compares the counts of a flow with the states of its members. The outcome is true if they were wrong.
///
/// One decision reads all members, so none can change state between the count and the repair.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct RecountFlow {
    /// The flow.
    pub flow_id: FlowId,
    /// True to replace wrong counts with the correct ones. False only reports them.
    pub mends: bool,
}

impl PartitionRule for RecountFlow {
    fn subject(&self) -> Subject {
        Subject::Flow(self.flow_id)
    }

    fn keys(&self) -> Vec<RecordKey> {
        vec![FlowKey::Flow(self.flow_id).into(), FlowKey::Summary(self.flow_id).into()]
    }

    fn decide(&self, view: &mut FlowView<'_>, _: &On<'_>) -> Result<bool, Halt> {
        let flow_id = self.flow_id;
        let Some(flow) = view.find_flow(FlowKey::Flow(flow_id))? else { return Ok(false) };

        // Load the pages that list the members.
        let pages = (0..flow.node_count.div_ceil(PAGE_MEMBERS)).map(|page| FlowKey::MemberPage(flow_id, page));
        view.need(pages.clone().map(Need::flow))?;
        let mut members = Vec::new();
        for key in pages {
            members.extend_from_slice(&view.find_member_page(key)?.ok_or_else(|| missing(key, flow_id))?.members);
        }

        // Count the members by their current state.
        view.need(members.iter().copied().map(Need::execution))?;
        let mut counts = StateCounts::default();
        for id in members {
            counts.moved(None, Some(view.execution(id)?.vector().public_state()));
        }

        let stored = view.summary(flow_id)?;
        let is_wrong = stored.counts != counts;
        if is_wrong && self.mends {
            let summary = FlowSummary { counts, ..(*stored).clone() };
            if summary.ended_at().is_some() {
                // Retention may have skipped the flow because of its wrong counts, so ask it to check the flow again.
                retention::set_marker(&mut view.view, CleanupMarker::at_once(Reminded::FlowAgain(flow_id)));
            }
            view.put(summary);
        }
        Ok(is_wrong)
    }
}
