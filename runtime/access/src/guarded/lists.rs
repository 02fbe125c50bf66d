//! Removes other namespaces' data from lists, statistics and explanations.
//!
//! The arguments of these operations cannot restrict the whole response to one namespace. So the response is filtered
//! afterwards for a [confined caller](crate#terms).

use super::Checked;
use leasehold_contract::{
    EngineError, EngineResult, EngineStats, ErrorPage, ExecutionEvents, ExplainExecution, Explanation, LaneChange,
    LanePage, LaneSharesSet, LaneStats, ListErrors, ListExecutionEvents, ReadStats, ReadThroughput, RecentFlowPage,
    SetLaneShares, SetLaneState, ThroughputSeries,
};
use leasehold_core::explain::{Cause, Topic};
use leasehold_core::ids::{FlowId, LANE_BYTES_MAX, LaneId, Namespace};
use leasehold_core::state::PublicState;

const PAGE_MAX: u32 = 1000;

/// Checks the `limit` of a page that this crate assembles, and which the engine therefore does not check.
pub(super) fn page_length(given: Option<u32>, default: u32) -> EngineResult<usize> {
    match given.unwrap_or(default) {
        limit @ 1..=PAGE_MAX => Ok(limit as usize),
        limit => Err(EngineError::invalid_input(format!("limit: must be from 1 to {PAGE_MAX}, but is {limit}"))),
    }
}

/// Returns the cursor at which a namespace's private lanes begin: the last possible name before `NAMESPACE:`.
///
/// That is `NAMESPACE9~~~…`, because `9` directly precedes `:` in ASCII, and `~` is the last printable character.
fn before_lanes(namespace: &Namespace) -> EngineResult<Option<LaneId>> {
    Ok(Some(format!("{:~<LANE_BYTES_MAX$}", format!("{namespace}9")).parse()?))
}

/// Adds up the statistics of several lanes.
fn sum(lanes: &[LaneStats]) -> LaneStats {
    let mut total = LaneStats::default();
    total.states = PublicState::ALL.iter().map(|state| (*state, 0)).collect();
    for lane in lanes {
        for (state, count) in &lane.states {
            *total.states.entry(*state).or_default() += count;
        }
        total.runnable += lane.runnable;
        total.held += lane.held;
        total.oldest_runnable_ms = total.oldest_runnable_ms.max(lane.oldest_runnable_ms);
        total.unreversed += lane.unreversed;
        total.oldest_undo_ms = total.oldest_undo_ms.max(lane.oldest_undo_ms);
        total.last_hour += lane.last_hour;
    }
    total
}

impl Checked {
    /// Lanes are sorted by name, so the private lanes are adjacent. The list ends at the first other lane.
    pub(super) async fn list_lanes(&self, cursor: Option<LaneId>, limit: usize) -> EngineResult<LanePage> {
        let Some(own) = self.caller.confinement() else { return self.engine().list_lanes(cursor, limit).await };
        let mut page = self.engine().list_lanes(cursor.max(before_lanes(own)?), limit).await?;
        page.lanes.retain(|lane| self.caller.owns_lane(lane));
        page.next_cursor.take_if(|last| !self.caller.owns_lane(last));
        Ok(page)
    }

    /// Returns the statistics of a confined caller's private lanes, with a total that covers only those lanes.
    pub(super) async fn read_stats(&self, args: ReadStats) -> EngineResult<EngineStats> {
        let Some(own) = self.caller.confinement() else { return self.watched(self.engine().read_stats(args)).await };
        let limit = page_length(args.limit, 200)?;

        // Read all private lanes, whichever page was requested, because the total needs them.
        let is_own = |lane: &Option<LaneId>| lane.as_ref().is_some_and(|lane| self.caller.owns_lane(lane));
        let mut lanes = Vec::new();
        let mut cursor = before_lanes(own)?;
        let mut is_exact = true;
        let mut stats = loop {
            let page = ReadStats { cursor, limit: Some(PAGE_MAX), ..args.clone() };
            let mut page = self.watched(self.engine().read_stats(page)).await?;
            lanes.extend(page.items.drain(..).filter(|lane| is_own(&lane.lane_id)));
            is_exact &= page.exact;
            cursor = page.next.take();
            if !is_own(&cursor) {
                break page;
            }
        };

        // Replace or remove the parts that describe the whole server.
        stats.total = sum(&lanes);
        stats.exact = is_exact;
        stats.stuck.clear();
        self.hide_nodes(&mut stats.missing_nodes);

        // Cut out the requested page.
        let mut rest = lanes.into_iter().filter(|lane| lane.lane_id > args.cursor);
        stats.items.extend(rest.by_ref().take(limit));
        stats.next = rest.next().and_then(|_| stats.items.last()?.lane_id.clone());
        Ok(stats)
    }

    pub(super) async fn read_throughput(&self, args: ReadThroughput) -> EngineResult<ThroughputSeries> {
        let mut series = self.engine().read_throughput(args).await?;
        self.hide_nodes(&mut series.missing_nodes);
        Ok(series)
    }

    pub(super) async fn list_errors(&self, args: ListErrors) -> EngineResult<ErrorPage> {
        let mut page = self.engine().list_errors(args).await?;
        self.hide_nodes(&mut page.missing_nodes);
        if self.caller.confinement().is_some() {
            // This counts the failures whose error groups a node has dropped. A confined caller is not shown it.
            page.ungrouped = 0;
        }
        Ok(page)
    }

    /// Filters by namespace, because the log may have events of an earlier, foreign execution with the same id.
    pub(super) async fn list_execution_events(&self, args: ListExecutionEvents) -> EngineResult<ExecutionEvents> {
        let mut page = self.engine().list_execution_events(args).await?;
        page.items.retain(|event| self.is_own(event.labels.as_ref().map(|labels| &labels.namespace)));
        Ok(page)
    }

    /// Hides the addresses of unreachable nodes from a confined caller. It still sees that counts are missing.
    fn hide_nodes(&self, nodes: &mut [String]) {
        if self.caller.confinement().is_some() {
            nodes.fill("a node".to_owned());
        }
    }

    /// Replaces the warning about a new lane, which may suggest a similar lane of another namespace.
    fn hide_similar(&self, lane: &LaneId, warnings: &mut [String]) {
        if self.caller.confinement().is_some() {
            warnings.fill(format!("the lane {lane} is new; check its spelling"));
        }
    }

    pub(super) async fn set_lane_state(&self, args: SetLaneState) -> EngineResult<LaneChange> {
        let lane = args.lane_id.clone();
        let mut change = self.engine().set_lane_state(args).await?;
        self.hide_similar(&lane, &mut change.warnings);
        Ok(change)
    }

    pub(super) async fn set_lane_shares(&self, args: SetLaneShares) -> EngineResult<LaneSharesSet> {
        let lane = args.lane_id.clone();
        let mut set = self.engine().set_lane_shares(args).await?;
        self.hide_similar(&lane, &mut set.warnings);
        Ok(set)
    }

    pub(super) async fn list_recent_flows(&self, cursor: Option<FlowId>, limit: usize) -> EngineResult<RecentFlowPage> {
        match self.caller.confinement() {
            Some(own) => self.engine().list_recent_flows_of(own, cursor, limit).await,
            None => self.engine().list_recent_flows(cursor, limit).await,
        }
    }

    /// A foreign namespace looks empty.
    pub(super) async fn list_recent_flows_of(
        &self,
        namespace: &Namespace,
        cursor: Option<FlowId>,
        limit: usize,
    ) -> EngineResult<RecentFlowPage> {
        if !self.is_own(Some(namespace)) {
            return Ok(RecentFlowPage::default());
        }
        self.engine().list_recent_flows_of(namespace, cursor, limit).await
    }

    /// Hides the details of blockers and limits outside the caller's namespace. The caller still sees each cause.
    pub(super) async fn explain_execution(&self, args: ExplainExecution) -> EngineResult<Explanation> {
        let mut explanation = self.engine().explain_execution(args).await?;
        if let Some(approval) = explanation.approval.as_mut().filter(|_| self.redacts()) {
            approval.subject = None;
        }
        if self.caller.confinement().is_none() {
            return Ok(explanation);
        }

        // The execution's lane and flow may belong to somebody else, although the execution is the caller's.
        let execution = self.engine().read_execution_info(explanation.execution_id).await?;
        let execution = execution.filter(|one| self.caller.sees(one)).ok_or_else(EngineError::execution_not_found)?;
        let has_own_flow = match execution.flow_id {
            Some(flow_id) => self.flow_ownership(flow_id).await?.is_own(),
            None => true,
        };

        // Hide the names of the budgets and quotas that are not the caller's.
        let limits = self.caller.limits();
        for foreign in explanation.limits.iter_mut().filter(|limit| !limits.contains(&limit.id)) {
            foreign.name = None;
        }

        // A blocker keeps its details only if the lane, limit or flow that it concerns is the caller's.
        for blocker in explanation.blockers.iter_mut().chain(&mut explanation.warnings) {
            let is_own = match Cause::parse(&blocker.cause).map(Cause::topic) {
                Some(Topic::Own) => true,
                Some(Topic::Lane) => self.caller.owns_lane(&execution.lane_id),
                Some(Topic::Limit) => blocker.limit_id.as_ref().is_some_and(|id| limits.contains(id)),
                Some(Topic::Flow) => has_own_flow,
                None => false,
            };
            if !is_own {
                "the cause is outside this namespace; ask an operator of the server for details"
                    .clone_into(&mut blocker.detail);
                blocker.command = None;
                blocker.changes_at = None;
                blocker.ahead = None;
                blocker.limit_id = None;
            }
        }
        Ok(explanation)
    }
}
