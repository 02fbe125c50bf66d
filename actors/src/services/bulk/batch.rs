//! Finds the targets of a bulk job's next turn, and the order in which to change them.
//!
//! Each [turn](super) changes one batch of executions, its *targets*.
//!
//! Targets are changed in numbered *waves*, and each wave finishes before the next starts. When the search meets a
//! member of a flow, the job takes all matches in that flow, and the flow's dependencies give the waves:
//!
//! * A replay changes each member's dependencies before the member, so that it can wait for the replayed ones. A member
//!   that needs only some of its dependencies does not wait if enough have already succeeded.
//! * A cancel changes each member before its dependencies, so that no cancellation lets another target start. A member
//!   that runs whatever its dependencies' outcome can still start, unless it matches too.
//!
//! A replay takes the messages of mailboxes separately, oldest first. See `messages.rs`.
//!
//! A stopped job first finishes its current batch: up to 256 executions, and any other matches in their flows.

use super::messages::Messages;
use super::unless_transient;
use crate::engine::EngineHandle;
use crate::services::search::scan;
use futures::future::OptionFuture;
use futures::{StreamExt, stream};
use leasehold_contract::{BulkAction, BulkState, EngineError, EngineResult};
use leasehold_core::bulk::{BulkJob, Target};
use leasehold_core::flow::Graph;
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_core::mailbox::{MailboxAddress, MessageOrder};
use leasehold_core::record::{Execution, RecordKey};
use leasehold_core::search::{Filter, SearchCursor};
use std::collections::{BTreeMap, BTreeSet};

const OP: &str = "act_in_bulk";

/// The targets after which a turn takes no further ones: a quarter of a partition's default permits.
pub(super) const TURN: usize = 256;

/// The flows or records that are read at once.
const AT_ONCE: usize = 8;

/// The targets of one turn. Their waves are not stored.
#[derive(Default)]
pub(super) struct Batch {
    pub targets: Vec<Target>,
    /// The position at which the search continues after these targets, or `None` at its end.
    pub next: Option<SearchCursor>,
    /// The flows that will still be incomplete, because the replay leaves out an unsuccessful member that they need.
    pub incomplete: Vec<FlowId>,
    /// The last message that the job has taken, with these targets.
    pub last_message: Option<MessageOrder>,
    /// The wave of each member and message. Other targets are in the first.
    waves: BTreeMap<ExecutionId, u32>,
    /// The flows whose matches are already targets, each with the search position of its oldest match.
    ///
    /// A member whose change was rejected still matches, so the search meets its flow again, and must skip it.
    taken: BTreeMap<FlowId, SearchCursor>,
}

/// An execution that the search has found.
struct Match {
    target: Target,
    place: SearchCursor,
    flow_id: Option<FlowId>,
    is_message: bool,
}

/// Returns the execution's flow, unless the job only changes priorities, for which order does not matter.
fn flow_of(job: &BulkJob, execution: &Execution) -> Option<FlowId> {
    execution.flow_id.filter(|_| job.order.action != BulkAction::Priority)
}

fn is_replayed_message(job: &BulkJob, execution: &Execution) -> bool {
    job.order.action == BulkAction::Replay && execution.is_message()
}

/// Returns each member of a flow with its wave.
fn waves_of<'g>(job: &BulkJob, graph: &'g Graph) -> impl Iterator<Item = (&'g Execution, u32)> {
    graph.distances(job.order.action == BulkAction::Replay)
}

/// Converts a permanent error to `None`, because one damaged flow must not stop a job.
fn readable<T>(read: EngineResult<T>) -> EngineResult<Option<T>> {
    let note = |error: &EngineError| {
        tracing::warn!(
            %error,
            "a bulk job could not read a flow, so the job will ignore the dependency order of the flow's members"
        );
    };
    Ok(unless_transient(read)?.inspect_err(note).ok())
}

impl Batch {
    /// Rebuilds the waves for a job's stored targets, after a failure or on another node.
    pub async fn recover(engine: &EngineHandle, job: &BulkJob) -> EngineResult<Self> {
        let mut batch = Self { targets: job.targets.clone(), ..Self::default() };
        batch.read_waves(engine, job).await?;
        Ok(batch)
    }

    /// Assigns the waves. Each replayed message of a mailbox gets its own, so that a failed write cannot reorder them.
    async fn read_waves(&mut self, engine: &EngineHandle, job: &BulkJob) -> EngineResult<()> {
        let mut next_waves = BTreeMap::<MailboxAddress, u32>::new();
        let ids: Vec<_> = self.targets.iter().map(|target| target.execution_id).collect();
        let read = |id: ExecutionId| engine.read_one::<Execution>(OP, id.home(), RecordKey::Execution(id.uuid()));
        for ids in ids.chunks(AT_ONCE) {
            let unplaced = ids.iter().copied().filter(|id| !self.waves.contains_key(id));
            for execution in futures::future::join_all(unplaced.map(read).collect::<Vec<_>>()).await {
                // An earlier member of the same flow may have given it a wave since the read began.
                let execution = readable(execution)?.flatten().filter(|found| !self.waves.contains_key(&found.id));
                let Some(execution) = execution else { continue };
                if is_replayed_message(job, &execution)
                    && let Some(message) = readable(execution.message())?.flatten()
                {
                    let wave = next_waves.entry(message.address).or_default();
                    self.waves.insert(execution.id, *wave);
                    *wave += 1;
                }

                let Some(flow_id) = flow_of(job, &execution) else { continue };
                if let Some(graph) = readable(engine.graph(OP, flow_id).await)? {
                    self.waves.extend(waves_of(job, &graph).map(|(member, wave)| (member.id, wave)));
                }
            }
        }
        Ok(())
    }

    /// Returns the indexes of the targets, grouped by wave, in the order in which they must be changed.
    pub fn waves(&self) -> Vec<Vec<usize>> {
        let mut waves = BTreeMap::<_, Vec<_>>::new();
        for (place, target) in self.targets.iter().enumerate() {
            waves.entry(self.waves.get(&target.execution_id).copied().unwrap_or(0)).or_default().push(place);
        }
        waves.into_values().collect()
    }

    /// Finds the targets of the next turn.
    pub async fn next_batch(self, engine: &EngineHandle, job: &BulkJob, messages: &mut Messages) -> EngineResult<Self> {
        let mut batch = Self { next: job.next, taken: self.taken, ..Self::default() };
        if job.next.is_none() || job.state == BulkState::Stopping {
            return Ok(batch);
        }

        // The search runs newest first. Forget the flows whose matches it has all passed.
        batch.taken.retain(|_, last| Some(*last) < job.next);
        let limit = job.room().min(TURN as u64) as usize;
        messages.advance(job)?;
        batch.last_message = messages.last;
        if messages.is_active() {
            return batch.take_messages(engine, job, messages, limit).await;
        }

        // Search for the next matches. As soon as a replay finds a mailbox message, `messages` takes over, and hands
        // out all of them oldest first. After that, the search skips messages.
        let convert = |found: &Execution| {
            let is_message = is_replayed_message(job, found);
            let target = job.target(found).filter(|_| !(is_message && messages.is_done()))?;
            Some(Match { target, place: SearchCursor::of(found), flow_id: flow_of(job, found), is_message })
        };
        let found = scan(engine, &job.order.filter, Filter::matches, job.next, limit, convert).await?;
        if found.items.iter().any(|item| item.is_message) {
            return batch.take_messages(engine, job, messages, limit).await;
        }

        // Read each new flow's graph once, ahead of its use. The stream has one item for each match.
        let mut asked: BTreeSet<_> = batch.taken.keys().copied().collect();
        let first_met = found.items.iter().map(|item| item.flow_id.filter(|flow_id| asked.insert(*flow_id)));
        let graphs = first_met.map(|flow_id| OptionFuture::from(flow_id.map(|flow_id| engine.graph(OP, flow_id))));
        let mut graphs = stream::iter(graphs.collect::<Vec<_>>()).buffered(AT_ONCE);

        // Turn the matches into targets. The first match of a flow brings all other matches of that flow with it.
        for Match { target, place, flow_id, .. } in found.items {
            if batch.targets.len() >= limit {
                return Ok(batch);
            }
            let graph = graphs.next().await.flatten().map(readable).transpose()?.flatten();
            match (flow_id, graph) {
                (Some(flow_id), Some(graph)) => batch.take_flow(job, flow_id, &graph, place),
                // This match was already taken with its flow.
                (Some(flow_id), None) if batch.taken.contains_key(&flow_id) => {}
                // It has no flow whose order matters, or the flow is unreadable.
                _ => batch.targets.push(target),
            }
            batch.next = Some(place);
        }
        batch.next = found.next;
        Ok(batch)
    }

    /// Takes the next messages, and leaves the cursor of the search unchanged.
    async fn take_messages(
        mut self,
        engine: &EngineHandle,
        job: &BulkJob,
        messages: &mut Messages,
        limit: usize,
    ) -> EngineResult<Self> {
        let next = messages.next(engine, job, limit).await?;
        self.last_message = next.last().map(|(order, _)| *order).or(messages.last);
        self.targets = next.into_iter().map(|(_, target)| target).collect();
        self.read_waves(engine, job).await?;
        Ok(self)
    }

    /// Adds all remaining matches of a flow, whose first match the search has met at `met_at`.
    fn take_flow(&mut self, job: &BulkJob, flow_id: FlowId, graph: &Graph, met_at: SearchCursor) {
        let is_match =
            |member: &Execution| job.order.filter.matches(member) && Some(SearchCursor::of(member)) < job.next;
        let mut matches: Vec<_> = waves_of(job, graph).filter(|(member, _)| is_match(member)).collect();
        self.taken.insert(
            flow_id,
            matches.iter().map(|(member, _)| SearchCursor::of(member)).fold(met_at, SearchCursor::min),
        );

        // An earlier turn has already taken this flow. Its members may match only because of that turn's changes.
        if waves_of(job, graph).any(|(member, _)| job.has_changed(member)) {
            return;
        }

        matches.sort_by_key(|(_, wave)| *wave);
        matches.truncate(usize::try_from(job.room()).unwrap_or(usize::MAX) - self.targets.len());
        self.targets.extend(matches.iter().filter_map(|(member, _)| job.target(member)));
        self.waves.extend(matches.iter().map(|(member, wave)| (member.id, *wave)));

        let is_replayed = |member: &Execution| self.waves.contains_key(&member.id);
        if job.order.action == BulkAction::Replay && !graph.missing_members().all(is_replayed) {
            self.incomplete.push(flow_id);
        }
    }
}
