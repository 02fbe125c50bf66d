//! Confines the answers that no argument narrows to one namespace: lanes, counts, flows, bulk jobs and explanations.

use super::Checked;
use super::creates::taken;
use leasehold_contract::{
    BulkReport, BulkReports, CancelBulk, DescribeBulk, EngineError, EngineResult, EngineStats, ErrorPage,
    ExecutionEvents, ExplainExecution, Explanation, LaneChange, LanePage, LaneSharesSet, LaneStats, ListBulks,
    ListErrors, ListExecutionEvents, ReadStats, ReadThroughput, RecentFlowPage, SetLaneShares, SetLaneState, StartBulk,
    ThroughputSeries,
};
use leasehold_core::bulk::{self, Order};
use leasehold_core::explain::{Cause, Topic};
use leasehold_core::ids::{BulkId, FlowId, LANE_BYTES_MAX, LaneId, Namespace};
use leasehold_core::state::PublicState;

const PAGE_MAX: u32 = 1000;

/// Checks the length of a page that the engine does not cut.
pub(super) fn page_length(given: Option<u32>, default: u32) -> EngineResult<usize> {
    match given.unwrap_or(default) {
        limit @ 1..=PAGE_MAX => Ok(limit as usize),
        limit => Err(EngineError::invalid_input(format!("limit: must be from 1 to {PAGE_MAX}, but is {limit}"))),
    }
}

/// Returns the last name before those of a namespace's private lanes. `9` precedes the colon, and `~` ends ASCII.
fn before_lanes(namespace: &Namespace) -> EngineResult<Option<LaneId>> {
    Ok(Some(format!("{:~<LANE_BYTES_MAX$}", format!("{namespace}9")).parse()?))
}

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
    pub(super) async fn list_lanes(&self, cursor: Option<LaneId>, limit: usize) -> EngineResult<LanePage> {
        let Some(own) = self.caller.confinement() else { return self.engine().list_lanes(cursor, limit).await };
        let mut page = self.engine().list_lanes(cursor.max(before_lanes(own)?), limit).await?;
        page.lanes.retain(|lane| self.caller.owns_lane(lane));
        page.next_cursor.take_if(|last| !self.caller.owns_lane(last));
        Ok(page)
    }

    pub(super) async fn read_stats(&self, args: ReadStats) -> EngineResult<EngineStats> {
        let Some(own) = self.caller.confinement() else { return self.watched(self.engine().read_stats(args)).await };
        let limit = page_length(args.limit, 200)?;
        let is_own = |lane: &Option<LaneId>| lane.as_ref().is_some_and(|lane| self.caller.owns_lane(lane));
        let (mut lanes, mut cursor, mut is_exact) = (Vec::new(), before_lanes(own)?, true);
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
        (stats.total, stats.exact) = (sum(&lanes), is_exact);
        stats.stuck.clear();
        self.hide_nodes(&mut stats.missing_nodes);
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
            page.ungrouped = 0;
        }
        Ok(page)
    }

    /// The log may hold events of a foreign execution that had the same id.
    pub(super) async fn list_execution_events(&self, args: ListExecutionEvents) -> EngineResult<ExecutionEvents> {
        let mut page = self.engine().list_execution_events(args).await?;
        page.items.retain(|event| self.is_own(event.labels.as_ref().map(|labels| &labels.namespace)));
        Ok(page)
    }

    /// Keeps the fact that counts are missing, without the addresses of the nodes.
    fn hide_nodes(&self, nodes: &mut [String]) {
        if self.caller.confinement().is_some() {
            nodes.fill("a node".to_owned());
        }
    }

    /// The warning about a new lane suggests a similar one, of any namespace.
    fn hide_similar(&self, lane: &LaneId, warnings: &mut [String]) {
        if self.caller.confinement().is_some() {
            warnings.fill(format!("the lane {lane} is new; check its spelling"));
        }
    }

    pub(super) async fn set_lane_state(&self, args: SetLaneState) -> EngineResult<LaneChange> {
        let (lane, mut change) = (args.lane_id.clone(), self.engine().set_lane_state(args).await?);
        self.hide_similar(&lane, &mut change.warnings);
        Ok(change)
    }

    pub(super) async fn set_lane_shares(&self, args: SetLaneShares) -> EngineResult<LaneSharesSet> {
        let (lane, mut set) = (args.lane_id.clone(), self.engine().set_lane_shares(args).await?);
        self.hide_similar(&lane, &mut set.warnings);
        Ok(set)
    }

    pub(super) async fn list_recent_flows(&self, cursor: Option<FlowId>, limit: usize) -> EngineResult<RecentFlowPage> {
        match self.caller.confinement() {
            Some(own) => self.engine().list_recent_flows_of(own, cursor, limit).await,
            None => self.engine().list_recent_flows(cursor, limit).await,
        }
    }

    /// Keeps the cause of a blocker that lies outside the namespace, and drops its detail.
    pub(super) async fn explain_execution(&self, args: ExplainExecution) -> EngineResult<Explanation> {
        let mut explanation = self.engine().explain_execution(args).await?;
        if let Some(approval) = explanation.approval.as_mut().filter(|_| self.redacts()) {
            approval.subject = None;
        }
        if self.caller.confinement().is_none() {
            return Ok(explanation);
        }
        let execution = self.engine().read_execution_info(explanation.execution_id).await?;
        let execution = execution.filter(|one| self.caller.sees(one)).ok_or_else(EngineError::execution_not_found)?;
        let has_own_flow = match execution.flow_id {
            Some(flow_id) => self.sees_flow(flow_id).await? == Some(true),
            None => true,
        };
        let limits = self.caller.limits();
        for foreign in explanation.limits.iter_mut().filter(|limit| !limits.contains(&limit.id)) {
            foreign.name = None;
        }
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
                (blocker.command, blocker.changes_at, blocker.ahead, blocker.limit_id) = (None, None, None, None);
            }
        }
        Ok(explanation)
    }

    fn owns_job(&self, report: &BulkReport) -> bool {
        self.is_own(report.filter.namespace.as_ref())
    }

    /// Returns whether a job is the caller's; none if it is unknown.
    async fn sees_job(&self, bulk_id: BulkId) -> EngineResult<Option<bool>> {
        match self.engine().describe_bulk(DescribeBulk::new(bulk_id)).await {
            Err(error) if error == bulk::unknown(bulk_id) => Ok(None),
            report => Ok(Some(self.owns_job(&report?))),
        }
    }

    async fn check_job(&self, bulk_id: BulkId) -> EngineResult<()> {
        if self.caller.confinement().is_some() && self.sees_job(bulk_id).await? != Some(true) {
            return Err(bulk::unknown(bulk_id));
        }
        Ok(())
    }

    pub(super) async fn start_bulk(&self, mut args: StartBulk) -> EngineResult<BulkReport> {
        if self.caller.confinement().is_some() {
            // The forced namespace must not make an empty filter pass.
            let StartBulk { action, filter, priority, reason, .. } = args.clone();
            Order { action, filter: filter.filter()?, limit: filter.limit, priority, reason }.checked()?;
            self.force_namespace(&mut args.filter.namespace)?;
            if let Some(bulk_id) = args.bulk_id
                && self.sees_job(bulk_id).await? == Some(false)
            {
                return Err(taken("bulk_id", &bulk_id));
            }
        }
        self.engine().start_bulk(args).await
    }

    pub(super) async fn describe_bulk(&self, args: DescribeBulk) -> EngineResult<BulkReport> {
        let bulk_id = args.bulk_id;
        self.check_job(bulk_id).await?;
        let report = self.watched(self.engine().describe_bulk(args)).await?;
        Some(report).filter(|report| self.owns_job(report)).ok_or_else(|| bulk::unknown(bulk_id))
    }

    pub(super) async fn cancel_bulk(&self, args: CancelBulk) -> EngineResult<BulkReport> {
        self.check_job(args.bulk_id).await?;
        self.engine().cancel_bulk(args).await
    }

    pub(super) async fn list_bulks(&self, args: ListBulks) -> EngineResult<BulkReports> {
        let mut reports = self.engine().list_bulks(args).await?;
        reports.items.retain(|report| self.owns_job(report));
        Ok(reports)
    }
}
