//! Reads a flow with all its members, and counts them by state.

use super::graph::Graph;
use crate::prelude::*;
use leasehold_contract::FlowSnapshot;
use leasehold_core::flow::StateCounts;
use leasehold_core::ids::{ExecutionId, FlowId};
use leasehold_core::state::PublicState;
use std::sync::Arc;

pub(super) struct Flow {
    /// The flow's own data, such as its state and its counts of members.
    pub header: Arc<FlowSnapshot>,
    pub graph: Arc<Graph>,
}

/// Runs CPU-heavy work on a blocking thread.
pub(super) async fn on_blocking_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> EngineResult<T> {
    let stopped = |error| {
        tracing::error!(%error, "a flow could not be drawn");
        EngineError::Unavailable { op: "draw_flow" }
    };
    tokio::task::spawn_blocking(work).await.map_err(stopped)
}

fn not_found() -> EngineError {
    EngineError::not_found(leasehold_core::error::Entity::Flow)
}

pub(super) fn id(cx: &Cx) -> EngineResult<FlowId> {
    cx.path.get("id").and_then(|text| text.to_lowercase().parse().ok()).ok_or_else(not_found)
}

impl Flow {
    /// Reads the flow. The members are cached until the flow's revision or counts change.
    pub async fn read(cx: &Cx) -> EngineResult<Self> {
        let id = id(cx)?;
        let describe = async {
            let header = cx.engine.describe_flow(id).await?.ok_or_else(not_found)?;
            // Do not cache `edge_groups`, because each member brings its own.
            Ok(FlowSnapshot { edge_groups: Vec::new(), ..header })
        };
        let header = cx.cached(&id.to_string(), 1000, describe).await?;

        let read = async {
            let mut members = Vec::new();
            let mut cursor = None;
            loop {
                let page = cx.engine.list_flow_members(id, cursor, 1000).await?;
                members.extend(page.members);
                cursor = page.next_cursor;
                if cursor.is_none() {
                    return on_blocking_thread(|| Graph::new(members)).await;
                }
            }
        };
        let key = format!("{id} {} {} {:?}", header.graph_revision, header.last_summary_update_at, header.counts);
        Ok(Self { graph: cx.cached(&key, 30_000, read).await?, header })
    }

    /// Returns the index of the member that a query parameter identifies.
    pub fn member(&self, cx: &Cx, parameter: &str) -> Option<usize> {
        let id = cx.query.parse::<ExecutionId>(parameter).ok()??;
        self.graph.members.iter().position(|member| member.execution_id == id)
    }

    /// Returns the number of members that have ended without success.
    pub fn lost(&self) -> u32 {
        self.header.counts.ended() - self.header.counts.of(PublicState::Completed)
    }

    pub fn may_replay(&self, cx: &Cx) -> bool {
        cx.may(Scope::Operate) && self.header.cancelled.is_none()
    }
}

/// Returns the numbers of members that are done, running, failed and so on, without the zeros.
pub(super) fn shares(counts: &StateCounts) -> Vec<(u32, &'static str, Tone)> {
    let running = counts.of(PublicState::Active);
    let mut shares = vec![
        (counts.of(PublicState::Completed), "done", Tone::Good),
        (running, "running", Tone::Run),
        (counts.of(PublicState::Failed) + counts.of(PublicState::Expired), "failed", Tone::Bad),
        (counts.total() - counts.ended() - running, "waiting", Tone::Idle),
        (counts.of(PublicState::Skipped), "skipped", Tone::Idle),
        (counts.of(PublicState::Cancelled), "cancelled", Tone::Idle),
    ];
    shares.retain(|share| share.0 > 0);
    shares
}

/// Formats the shares: `470 done, 8 running, 2 failed`.
pub(super) fn tally(counts: &StateCounts) -> String {
    let words = shares(counts).into_iter().map(|(count, word, _)| format!("{} {word}", grouped(count.into())));
    words.collect::<Vec<_>>().join(", ")
}
