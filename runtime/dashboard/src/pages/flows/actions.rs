//! Confirms and performs the replay or cancellation of a flow.

use super::members::name;
use super::read::{Flow, id};
use crate::fields::refused;
use crate::prelude::*;
use leasehold_contract::{CancelFlow, CancelWait, ReadExecutionPolicy, ReplayFlow};
use leasehold_core::error::StateKind;
use leasehold_core::record::flow::CancellationPolicy;
use leasehold_core::search::is_end;
use leasehold_core::state::PublicState;
use std::collections::{HashMap, HashSet};

fn reason_field() -> Html {
    field("Reason", "reason", "", "Optional. Stored with the members.")
}

/// Counts the members that depend on a member, directly or indirectly.
fn followers(flow: &Flow, from: usize) -> u64 {
    let mut downstreams = HashMap::<_, Vec<_>>::new();
    for member in &flow.graph.members {
        for edge in &member.inbound {
            downstreams.entry(edge.upstream_execution_id).or_default().push(member.execution_id);
        }
    }
    let mut open = vec![flow.graph.members[from].execution_id];
    let mut seen = HashSet::new();
    while let Some(id) = open.pop() {
        open.extend(downstreams.remove(&id).into_iter().flatten().filter(|next| seen.insert(*next)));
    }
    seen.len() as u64
}

pub(super) async fn ask_replay(cx: &Cx) -> Answer {
    let flow = Flow::read(cx).await?;
    let header = &flow.header;
    let id = flow.header.flow_id.to_string();
    let called = format!("{} {id}", header.flow_kind);

    let (question, text, line) = match (cx.query.get("member"), flow.member(cx, "member")) {
        (Some(_), None) => return Err(refused("member", &"the flow has no such member")),
        (_, Some(at)) => {
            let member = &flow.graph.members[at];
            let from = format!("--from={}", member.name.clone().unwrap_or_else(|| member.execution_id.plain()));
            let text = match followers(&flow, at) {
                0 => "Only this member runs again, whatever its outcome. No other member depends on it.".to_owned(),
                count => format!(
                    "This member runs again, whatever its outcome, with up to {} after it.",
                    plural(count, "member")
                ),
            };
            (format!("Replay {called} from {}?", name(member)), text, command(&["flow", "replay", &id, &from]))
        }
        (None, None) => {
            let text = format!(
                "{} did not succeed. Those that the flow needs run again, along with the members that depend on them.",
                plural(flow.lost().into(), "member"),
            );
            (format!("Replay {called}?"), text, command(&["flow", "replay", &id]))
        }
    };

    // For a replay from one member, the form carries that member's replay count, so that it cannot replay a later
    // outcome.
    let mut replays = None;
    if let Some(at) = flow.member(cx, "member") {
        let member = flow.graph.members[at].execution_id;
        replays = Some(cx.engine.read_execution_policy(ReadExecutionPolicy::new(member)).await?.replays);
        // The count identifies an outcome only once that run has finished.
        if !cx.engine.read_execution_state(member).await?.is_some_and(is_end) {
            return Err(StateKind::ExecutionNotTerminal.into());
        }
    }

    let body = html! { p { (text) } (reason_field()) input type="hidden" name="replays" value=[replays]; };
    Confirm::new(question, "Replay", cx.links.flow(header.flow_id), body).command(line).reply(cx, Section::Flows)
}

pub(super) async fn replay(cx: &Cx) -> Answer {
    let flow_id = id(cx)?;
    let from = cx.query.parse("member")?;
    let reason = cx.form.parse("reason")?;
    let requested_by = Some(cx.caller.name().to_owned());
    let if_replays = cx.form.parse("replays")?;
    let args = ReplayFlow { from, requested_by, reason, if_replays, ..ReplayFlow::new(flow_id) };
    let done = match cx.engine.replay_flow(args).await?.len() {
        0 => "No member had to run again.".to_owned(),
        count => format!("Replayed {}.", plural(count as u64, "member")),
    };
    Reply::done(cx.back(cx.links.flow(flow_id)), done)
}

pub(super) async fn ask_cancel(cx: &Cx) -> Answer {
    let flow = Flow::read(cx).await?;
    let header = &flow.header;
    let counts = &flow.header.counts;
    let open = u64::from(counts.total() - counts.ended());
    let begun = u64::from(counts.of(PublicState::Active) + counts.of(PublicState::Suspended));
    let body = html! {
        p { "This cancels " (plural(open, "open member")) ". A cancelled flow cannot be replayed." }
        @if begun > 0 {
            (checkbox("spare", &format!("Let {} finish", plural(begun, "running or suspended member"))))
        }
        (reason_field())
    };
    let question = format!("Cancel {} {}?", header.flow_kind, header.flow_id);
    let confirm = Confirm::new(question, "Cancel the flow", cx.links.flow(header.flow_id), body).destroys();
    confirm.command(command(&["flow", "cancel", &header.flow_id.to_string()])).reply(cx, Section::Flows)
}

pub(super) async fn cancel(cx: &Cx) -> Answer {
    let flow_id = id(cx)?;
    let reason = cx.form.parse("reason")?.unwrap_or_default();
    let spares = cx.form.get("spare").is_some();
    let cancellation_policy = if spares { CancellationPolicy::CancelPending } else { CancellationPolicy::CancelAll };
    cx.engine
        .cancel_flow(CancelFlow { flow_id, reason, cancellation_policy, if_open: true }, CancelWait::NoWait)
        .await?;
    Reply::done(cx.back(cx.links.flow(flow_id)), "Cancelled the flow.")
}
