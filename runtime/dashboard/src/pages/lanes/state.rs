//! Pauses, resumes, drains or disables a lane, after saying how much work that concerns.

use crate::pages::overview::facts::in_states;
use crate::prelude::*;
use leasehold_contract::{ReadStats, SetLaneState};
use leasehold_core::state::LaneState;
use leasehold_core::state::PublicState::{Active, Delayed};

pub(super) const fn meaning(state: LaneState) -> &'static str {
    match state {
        LaneState::Active => "It accepts new work and hands it to workers.",
        LaneState::Paused => "It accepts new work, but does not hand any to workers.",
        LaneState::Draining => "It rejects new work, but still hands existing work to workers.",
        LaneState::Disabled => "It rejects new work and does not hand any to workers.",
    }
}

/// Returns the verb for a change, and its past tense.
const fn verbs(state: LaneState) -> (&'static str, &'static str) {
    match state {
        LaneState::Active => ("Resume", "Resumed"),
        LaneState::Paused => ("Pause", "Paused"),
        LaneState::Draining => ("Drain", "Started draining"),
        LaneState::Disabled => ("Disable", "Disabled"),
    }
}

fn request(cx: &Cx) -> EngineResult<SetLaneState> {
    let word = cx.query.get("to").unwrap_or_default();
    let known = ["active", "paused", "draining", "disabled"];
    let state = LaneState::parse(word).ok_or_else(|| leasehold_input::unknown("state", word, &known))?;
    Ok(SetLaneState { lane_id: cx.query.need("name")?, state, reason: cx.form.get("reason").map(str::to_owned) })
}

pub(super) async fn question(cx: &Cx) -> Answer {
    let SetLaneState { lane_id, state, .. } = request(cx)?;
    let stats = cx.engine.read_stats(ReadStats { lane_id: Some(lane_id.clone()), ..ReadStats::default() }).await?;
    let total = &stats.total;
    let verb = verbs(state).0;
    let waiting =
        format!("{}{}", if stats.exact { "" } else { "at least " }, plural(total.runnable, "waiting execution"));

    let body = html! {
        p {
            @if state.hands_out() {
                "Workers may then take " b { (waiting) } ". "
            } @else {
                "This holds back " b { (waiting) } " until you resume the lane. "
            }
            span.soft { (meaning(state).replacen("It", "The lane then", 1)) }
        }
        @if !state.hands_out() {
            dl.facts {
                dt { "Running" } dd { (count(in_states(total, &[Active]))) span.faint { " · these keep running" } }
                dt { "Delayed" }
                dd { (count(in_states(total, &[Delayed]))) span.faint { " · these also wait once they are due" } }
                dt { "New" }
                dd {
                    (count(total.last_hour.created))
                    span.faint { " submitted in the last " (rough(stats.window_ms.max(1000))) }
                }
            }
        }
        @if state != LaneState::Active {
            (field("Reason", "reason", "", "Optional. Shown on the lane's page."))
        }
    };

    let question = Confirm::new(format!("{verb} the lane {lane_id}?"), verb, cx.links.lane(lane_id.as_str()), body);
    let destroys = matches!(state, LaneState::Draining | LaneState::Disabled);
    Confirm { destroys, ..question }
        .command(command(&["lane", &verb.to_lowercase(), lane_id.as_str()]))
        .reply(cx, Section::Lanes)
}

pub(super) async fn change(cx: &Cx) -> Answer {
    let request = request(cx)?;
    let lane = request.lane_id.clone();
    let state = request.state;
    let change = cx.engine.set_lane_state(request).await?;
    let done = if change.state == state {
        format!("{} the lane {lane}.", verbs(state).1)
    } else {
        format!("Someone else has just changed the lane {lane}: it is now {}.", change.state)
    };
    let said: Vec<_> = [done, change.effect].into_iter().chain(change.warnings).collect();
    Reply::done(cx.back(cx.links.lane(lane.as_str())), said.join(" "))
}
