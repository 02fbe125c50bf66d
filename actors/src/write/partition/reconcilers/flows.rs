//! Continues changes to flows that do not fit in one commit.
//!
//! Such a change runs in bounded steps. Each step is one `AdvanceFlow` command with its own commit, which also stores
//! the remaining work. The partition finds unfinished flows in its own commits and, during recovery, in the store. It
//! runs one step at a time, so that other commands can run in between.

use crate::env::allowance::ROW;
use crate::write::partition::PartitionMsg;
use crate::write::partition::parked::Tried;
use crate::write::partition::state::State;
use leasehold_core::command::Operation;
use leasehold_core::command::flow::AdvanceFlow;
use leasehold_core::ids::FlowId;
use leasehold_core::record::flow::{FlowKey, FlowRecord};
use leasehold_core::record::{Record, RecordKey};
use leasehold_core::time::TimestampMs;
use leasehold_core::view::Source;

impl State {
    /// Returns the time at which to decide a flow's next step: now, or the deadline that made the flow due if that is
    /// later. The rule thus still sees the flow as due after the clock has jumped back.
    fn time_of_step(&mut self, id: FlowId) -> TimestampMs {
        let now = self.moment().now;
        let due = [
            (&self.generation.flows.due, FlowKey::PendingCancels(id)),
            (&self.generation.flows.given_up, FlowKey::Build(id)),
        ];
        due.into_iter()
            .filter(|(flows, _)| flows.contains(&id))
            .filter_map(|(_, key)| match self.generation.cache.find(&RecordKey::Flow(key))?? {
                Record::Flow(FlowRecord::PendingCancels(pending)) => Some(pending.due_at),
                Record::Flow(FlowRecord::Build(build)) => Some(build.expires_at),
                _ => None,
            })
            .fold(now, TimestampMs::max)
    }

    /// Runs one step of the next flow that has unfinished work.
    pub(crate) fn advance_flows(&mut self) {
        if !self.serves() || self.generation.flows.loading || self.generation.flows.advance_sent {
            return;
        }
        // The next commit is full. This function runs again when a commit finishes.
        if self.commit.slot.rows() >= self.env.options.commit_rows.min(self.env.commit_allowance.size() / ROW) {
            return;
        }
        let Some(flow_id) = self.generation.flows.next() else { return };
        // Without the node's lease, a load may return a new owner's writes. Try again after the next heartbeat.
        if !self.node_lease.holds() {
            return;
        }

        self.generation.flows.last = Some(flow_id);
        self.generation.flows.has_changed = false;
        let now = self.time_of_step(flow_id);
        match self.decide_at(&AdvanceFlow { flow_id }.into_command(), now, self.env.entropy.unit()) {
            Tried::Decided(Ok(_), _) if self.generation.flows.has_changed => {}
            Tried::Decided(Ok(_), _) => {
                // A step that changes nothing would repeat forever. The next recovery finds any remaining work.
                tracing::warn!(
                    %flow_id,
                    "a flow's records are inconsistent; another node may have taken over its partition"
                );
                self.generation.flows.give_up(flow_id);
            }
            Tried::Decided(Err(error), _) => {
                tracing::error!(
                    %flow_id,
                    %error,
                    "could not apply the pending updates of a flow; its members may be stuck until the partition is \
                     reloaded. Run `leasehold doctor --deep`"
                );
                self.generation.flows.give_up(flow_id);
            }
            Tried::Missing => {
                self.generation.flows.loading = true;
                return;
            }
        }

        // Continue through the mailbox, so that other commands run between steps.
        if self.generation.flows.next().is_some() {
            self.generation.flows.advance_sent = self.myself.cast(PartitionMsg::Advance).is_ok();
        }
    }
}
