//! The overview: it says whether all is well, and puts a remedy beside each finding.

mod cards;
pub(super) mod facts;
mod findings;
mod first_steps;
pub(super) mod lane_cells;
pub(super) mod throughput;

use crate::prelude::*;
use facts::Facts;
use leasehold_contract::{DescribeLane, SearchExecutions};
use leasehold_core::ids::LaneId;
use leasehold_core::time::Rfc3339;

pub(super) const ROUTES: &[Route] =
    &[Route::get("/", |cx| Box::pin(show(cx))), Route::get("/oldest", |cx| Box::pin(oldest(cx)))];

async fn show(cx: &Cx) -> Answer {
    let facts = Facts::read(cx).await?;
    if facts.is_new() {
        return Page::new(Section::Overview, "Overview", first_steps::show(cx, &facts)).live().reply();
    }
    let (verdict, summary) = findings::verdict(cx, &facts);
    let is_narrowed = cx.namespace.is_some() && !cx.is_confined();
    let all = html! { @if is_narrowed { (button("Show all namespaces", &cx.links.bare(""))) } };
    let body = html! {
        (title(&verdict, all, html! { (summary) }))
        (findings::show(cx, &facts))
        (cards::counts(cx, &facts))
        div #cards .split {
            div.stack { (throughput::show(cx, &facts.series)) (cards::lanes(cx, &facts)) }
            div.stack { (cards::errors(cx, &facts)) (cards::approvals(cx, &facts)) (cards::schedule(cx, &facts)) }
        }
    };
    Page::new(Section::Overview, "Overview", body).live().reply()
}

/// Redirects to the execution that has waited longest in a lane. Its page explains why it is waiting.
async fn oldest(cx: &Cx) -> Answer {
    let lane_id: LaneId = cx.query.need("lane")?;
    let mut waiting = SearchExecutions {
        state: Some("waiting,resumable".to_owned()),
        lane: Some(lane_id.clone()),
        ..SearchExecutions::default()
    };
    let list = cx.links.search(&waiting);
    let lane = cx.engine.describe_lane(DescribeLane { lane_id, limit: None, wait_ms: None }).await?;
    waiting.until = lane.oldest_ready_at.map(|at| Rfc3339(at.0.plus(1)));
    waiting.limit = Some(1);
    let found = cx.engine.search_executions(waiting).await?;
    Reply::go(found.items.first().map_or(list, |found| cx.links.execution(found.execution_id)))
}
