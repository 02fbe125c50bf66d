//! Renders the cells that a lane's row has both in the overview and in the list of lanes.

use super::facts::{Facts, Lane, in_states};
use crate::prelude::*;
use leasehold_core::state::PublicState;

/// The maximum number of points in a trend.
const POINTS_MAX: usize = 20;

/// Renders how many slots of the lane's workers are busy. Work of another lane can occupy them too.
pub(crate) fn busy_slots(facts: &Facts, lane: &Lane) -> Html {
    let busy = in_states(&lane.stats, &[PublicState::Active]).max(lane.slots.map_or(0, |slots| slots.shared_busy));
    html! {
        (gauge(busy, lane.slots.map_or(busy, |slots| slots.all), Tone::Run))
        @match lane.slots {
            Some(slots) if slots.is_known => { (grouped(busy)) span.faint { " of " (grouped(slots.all)) } },
            None if busy == 0 && facts.workers.is_ok() => span.faint { "none" },
            _ => (count(busy)),
        }
    }
}

/// Renders the completions of the last hour as a line.
pub(crate) fn trend(facts: &Facts, lane: &Lane, tone: Tone) -> Html {
    let points = facts.series.iter().find_map(|all| {
        let minutes = &all.items.iter().find(|item| item.lane_id == lane.id)?.minutes;
        // The current minute is incomplete, and would look like a drop.
        let known = minutes.get(all.unknown_minutes()..minutes.len().saturating_sub(1))?;
        // Sum the minutes in groups of equal size. If some minutes are left over, the oldest are dropped.
        let parts = known.rchunks_exact(known.len() / POINTS_MAX + 1).rev();
        Some(parts.map(|part| part.iter().map(|minute| minute.completed).sum()).collect::<Vec<u64>>())
    });
    or_dash(points.filter(|points| points.len() > 1).map(|points| spark(&points, tone)))
}
