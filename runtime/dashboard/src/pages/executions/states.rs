//! Renders the tabs above the list of executions, with the number of executions in each state.
//!
//! The nodes keep these counts in memory for each lane, so they cost no read of the store. No counts exist for a kind,
//! a tag or any other filter. With such a filter the tabs have no numbers, because they would not match the list.

use super::filter::TERMS;
use crate::pages::overview::facts::{self, in_states};
use crate::prelude::*;
use leasehold_contract::{EngineStats, LaneStats, ReadStats};
use leasehold_core::access::lane_owner;
use leasehold_core::ids::LaneId;
use leasehold_core::search::Filter;

pub(super) struct Tab {
    name: &'static str,
    /// The value of the URL's `state` parameter.
    states: Option<&'static str>,
    /// The text of an empty list.
    pub if_empty: &'static str,
}

const TABS: [Tab; 9] = [
    Tab { name: "All", states: None, if_empty: "No executions yet." },
    Tab { name: "Open", states: Some("open"), if_empty: "No open executions." },
    Tab {
        name: "Waiting",
        states: Some("waiting,resumable,rate_limited,waiting_children"),
        if_empty: "No waiting executions.",
    },
    Tab { name: "Running", states: Some("active"), if_empty: "No running executions." },
    Tab { name: "Delayed", states: Some("delayed"), if_empty: "No delayed executions." },
    Tab { name: "Suspended", states: Some("suspended"), if_empty: "No suspended executions." },
    Tab { name: "Completed", states: Some("completed"), if_empty: "No completed executions." },
    Tab { name: "Failed", states: Some("failed,expired"), if_empty: "Nothing has failed." },
    Tab { name: "Cancelled", states: Some("cancelled,skipped"), if_empty: "No cancelled executions." },
];

impl Tab {
    /// Returns the tab that the URL selects, or `None` if it has another combination of states.
    pub fn current(cx: &Cx) -> Option<&'static Self> {
        TABS.iter().find(|tab| tab.states == cx.query.get("state"))
    }

    fn count(&self, total: &LaneStats) -> u64 {
        match self.states {
            Some(states) => in_states(total, &Filter::parse_states(states).expect("each tab names valid states")),
            None => total.states.values().sum(),
        }
    }
}

/// Returns `None` if there are no counts for the list's filter.
async fn counts(cx: &Cx) -> EngineResult<Option<EngineStats>> {
    let mut parameters = TERMS.iter().map(|(_, parameter, _)| *parameter);
    if parameters.any(|name| !["state", "lane"].contains(&name) && cx.query.get(name).is_some()) {
        return Ok(None);
    }

    let Some(lane) = cx.query.parse::<LaneId>("lane")? else {
        // With a namespace selected, only its private lanes are counted. Without any, zeros would be misleading.
        let stats = facts::stats(cx).await?;
        let has_only_shared_lanes = cx.namespace.is_some() && stats.items.is_empty();
        return Ok((!has_only_shared_lanes).then_some(stats));
    };

    // The counts of a shared lane include the work of other namespaces.
    let is_countable = cx.namespace.as_ref().is_none_or(|name| lane_owner(&lane) == Some(name.as_str()));
    let is_list = lane.as_str().contains(',');
    if !is_countable || is_list {
        return Ok(None);
    }
    cx.engine.read_stats(ReadStats { lane_id: Some(lane), ..ReadStats::default() }).await.map(Some)
}

/// Renders the tabs. Each links to `list` with another state, and keeps the rest of the filter.
pub(super) async fn show(cx: &Cx, list: &Link) -> Html {
    // The list is still useful without counts, and it reports an invalid filter itself.
    let counts = cx.shared_between_polls(Box::pin(counts(cx))).await.ok();
    let stats = counts.as_deref().and_then(Option::as_ref);
    let whole_namespace = cx.namespace.as_ref().filter(|_| cx.query.get("lane").is_none());

    html! {
        div.sieve.states {
            nav #states .tabs aria-label="States" {
                @for tab in &TABS {
                    @let is_current = tab.states == cx.query.get("state");
                    a href=(list.clone().maybe("state", tab.states)) data-soft
                        aria-current=[is_current.then_some("true")] {
                        (tab.name)
                        @if let Some(stats) = stats { " " b { (grouped(tab.count(&stats.total))) } }
                    }
                }
            }
            @if let Some(stats) = stats {
                @if !stats.exact { small { "Still counting. The numbers may be too low." } }
                @if let Some(name) = whole_namespace {
                    small { "The counts cover only the private lanes of " (name) "." }
                }
            }
        }
    }
}
