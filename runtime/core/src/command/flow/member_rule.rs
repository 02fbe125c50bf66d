//! Runs a command on an execution, and keeps the execution's [flow](crate::flow), if it has one, consistent with the
//! result.
//!
//! Before the command, a pending cancellation of the member is applied. After it, the member is blocked again if it
//! must wait for dependencies, and the dependents of every member that finished are resolved.
//!
//! While dependencies block a member, its hold or start date is saved in `beneath`. A member's `inbound` is its join,
//! which has one *slot* for each dependency. A flow is *sealed* once `build_flow` has stored its last part.

use super::build_flow::NOT_SEALED;
use super::cascade::{self, Cascade};
use super::edges::in_edges;
use super::view::{FlowView, Halt};
use super::{On, parking, replay_step};
use crate::command::CommandSource;
use crate::command::execution_rule::{ExecutionRule, InFlow};
use crate::decision::{Context, Rejection};
use crate::error::StateKind;
use crate::flow::{EdgeGroupPolicy, GroupState, NAMES_SHOWN, SlotState, name_list, replay_first};
use crate::ids::{ExecutionId, FlowId};
use crate::record::Execution;
use crate::record::flow::{FlowKey, Member, Work};
use crate::state::{PublicState, TerminalOutcome};
use crate::view::Need;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Decides a command on an execution by its own rule.
pub(in crate::command) fn decide<C: ExecutionRule>(
    command: &C,
    view: &mut FlowView<'_>,
    on: &On<'_>,
) -> Result<C::Outcome, Halt> {
    let id = command.execution_id();
    let before = view.find_execution(id)?;
    let member_of = before.as_ref().and_then(|execution| execution.flow_id);
    if let (Some(execution), Some(flow_id)) = (&before, member_of) {
        cancel_first(view, on, execution, flow_id)?;
    }

    let mut result = command.decide(&mut view.view, on.context);
    // Some commands need more work on a member, as their `IN_FLOW` says. `state` returns the reply's state field, so
    // that the reply shows a member that is blocked again.
    if let (Ok(reply), Some(execution), Some(flow_id)) = (&mut result, &before, member_of) {
        match C::IN_FLOW {
            Some(InFlow::AwaitDependencies(state)) => wait_for_dependencies(view, on, flow_id, id, state(reply))?,
            Some(InFlow::Replay(state)) => replay(view, on, execution, flow_id, state(reply))?,
            Some(InFlow::Beneath(rule))
                if view.execution(id)?.vector().public_state() == PublicState::WaitingChildren =>
            {
                // The member is blocked by dependencies, so apply the command to its saved hold or delay.
                let member = view.member(flow_id, id)?;
                let mut beneath = member.beneath.clone();
                *reply = rule(command, &mut beneath);
                if beneath != member.beneath {
                    view.put(Member { beneath, ..(*member).clone() });
                }
            }
            _ => {}
        }
    }

    // Some refusals still commit their changes, which may have finished a member.
    if result.as_ref().is_ok() || result.as_ref().is_err_and(|rejection| rejection.keeps_changes) {
        follow_ends(view, on)?;
    }
    result.map_err(|rejection: Rejection| rejection.into())
}

/// Applies a member's pending cancellation before any other command, so it cannot continue in a cancelled flow.
fn cancel_first(view: &mut FlowView<'_>, on: &On<'_>, execution: &Execution, flow_id: FlowId) -> Result<(), Halt> {
    if !view.summary(flow_id)?.cancels_pending {
        return Ok(());
    }
    let flow = view.flow(flow_id)?;
    let Some(pending) = view.find_pending_cancels(FlowKey::PendingCancels(flow_id))? else { return Ok(()) };
    let ordinal = view.member(flow_id, execution.id)?.ordinal;
    if !pending.members.contains(ordinal) {
        return Ok(());
    }

    if !execution.vector().is_terminal() {
        let reason = flow.cancelled.as_ref().map_or("flow_cancelled", |cancelled| &cancelled.reason);
        cascade::cancel_member(view, on.context, execution.id, reason, CommandSource::FlowCascade)?;
    }
    let mut cascade = Cascade::open(view, on.context, on.limits, flow_id, Vec::new())?;
    cascade.acknowledge(ordinal);
    cascade.close().map(drop)
}

/// Blocks an attempt that asked to wait for its children, if any dependency is still unresolved.
fn wait_for_dependencies(
    view: &mut FlowView<'_>,
    on: &On<'_>,
    flow_id: FlowId,
    id: ExecutionId,
    state: &mut PublicState,
) -> Result<(), Halt> {
    if !view.member(flow_id, id)?.inbound.is_waiting() {
        return Ok(());
    }
    let execution = view.execution(id)?;
    let detail = "waiting for child executions to complete".to_owned();
    parking::block(view, &execution, detail, on.context)?;
    *state = PublicState::WaitingChildren;
    Ok(())
}

/// Blocks a replayed member again if its join is not satisfied, or if the flow is not sealed yet.
///
/// Upstreams that have finished in the meantime are rechecked by the flow's next cascade.
fn replay(
    view: &mut FlowView<'_>,
    on: &On<'_>,
    before: &Execution,
    flow_id: FlowId,
    state: &mut PublicState,
) -> Result<(), Halt> {
    let flow = view.flow(flow_id)?;
    if flow.cancelled.is_some() {
        return Err(StateKind::FlowAlreadyTerminal.into());
    }

    let member = view.member(flow_id, before.id)?;
    if !flow.sealed {
        let execution = view.execution(before.id)?;
        let beneath = parking::block(view, &execution, NOT_SEALED.to_owned(), on.context)?;
        view.put(Member { beneath, ..(*member).clone() });
        *state = PublicState::WaitingChildren;
        return Ok(());
    }
    // A member without dependencies, or whose join is satisfied, can run at once.
    if member.inbound.applied == 0 || member.inbound.state == GroupState::Satisfied {
        return Ok(());
    }

    // Reopen the join, and block the member while any of its dependencies is unresolved.
    check_upstreams(view, &member)?;
    let mut member = (*view.member(flow_id, before.id)?).clone();
    let reopened = member.inbound.reopen(on.context.now);
    let running = member.inbound.running();
    member.last_dependency_update_at = on.context.now;
    if running > 0 {
        let execution = view.execution(before.id)?;
        let detail = format!("{running} dep(s) unsatisfied after replay");
        member.beneath = parking::block(view, &execution, detail, on.context)?;
        *state = PublicState::WaitingChildren;
    }
    view.put(member);

    if let Some(next) = reopened.first() {
        let work = vec![Work::Recheck { downstream: before.id, next: *next }];
        // Only store the work. A member must not be replayed and end again in one change set.
        Cascade::open(view, on.context, on.limits, flow_id, work)?.close()?;
    }
    Ok(())
}

/// Makes a replayed member wait again if an upstream whose outcome it already has is being replayed too.
///
/// A join that needs only some upstreams stays as it is, because firing again could cancel the others.
///
/// `runs_again` says whether an upstream is part of the same replay.
pub(in crate::command) fn follow_upstreams(
    view: &mut FlowView<'_>,
    on: &On<'_>,
    id: ExecutionId,
    runs_again: &dyn Fn(&Execution) -> bool,
) -> Result<(), Halt> {
    let Some(flow_id) = view.execution(id)?.flow_id else { return Ok(()) };
    let member = view.member(flow_id, id)?;
    if !matches!(member.inbound.policy(), EdgeGroupPolicy::AllOf | EdgeGroupPolicy::Always) {
        return Ok(());
    }

    // Load the upstreams whose outcomes the join has already counted.
    let is_counted = |slot| matches!(member.inbound.slot(slot), Some(SlotState::Satisfied | SlotState::Impossible));
    let counted = (0..).zip(in_edges(view, &member)?).filter(|(slot, _)| is_counted(*slot));
    let counted: Vec<_> = counted.map(|(_, edge)| edge.upstream).collect();
    view.need(counted.iter().copied().map(Need::execution))?;
    let counted = counted.into_iter().map(|id| view.execution(id)).collect::<Result<Vec<_>, _>>()?;

    // If one of them runs again, start the join over. Those that are still finished must then be counted again.
    if counted.iter().any(|upstream| runs_again(upstream)) {
        replay_step::reset_join(view, on.context, &member)?;
        if counted.iter().any(|upstream| upstream.vector().is_terminal()) {
            let work = vec![Work::Recheck { downstream: id, next: 0 }];
            Cascade::open(view, on.context, on.limits, flow_id, work)?.close()?;
        }
    }
    Ok(())
}

/// Refuses the replay of a member that would be skipped again at once.
fn check_upstreams(view: &mut FlowView<'_>, member: &Member) -> Result<(), Halt> {
    let join = &member.inbound;
    let edges = (0..).zip(in_edges(view, member)?);
    let unmet =
        edges.filter(|(slot, _)| matches!(join.slot(*slot), Some(SlotState::Impossible | SlotState::Unsatisfied)));
    let unmet: Vec<_> = unmet.map(|(_, edge)| edge.upstream).collect();
    view.need(unmet.iter().copied().map(Need::execution))?;

    let mut lost = Vec::new();
    for id in unmet {
        if !matches!(view.execution(id)?.vector().terminal_outcome(), TerminalOutcome::None | TerminalOutcome::Success)
        {
            lost.push(id);
        }
    }
    // An any-of or quorum join can do without some upstreams.
    if lost.len() <= join.policy().tolerates(join.staged()) as usize {
        return Ok(());
    }

    let names = lost.iter().take(NAMES_SHOWN).map(|id| Ok(view.member(member.flow_id, *id)?.label()));
    let names = names.collect::<Result<Vec<_>, Halt>>()?;
    Err(replay_first(member, &name_list(names, lost.len())).into())
}

/// Returns true if a finished member's dependents must not be resolved until the flow is sealed.
///
/// The joins of an unsealed flow may still get more dependencies, so a join could be found impossible too early.
/// Sealing the flow resolves these members instead. A member that has succeeded or failed has run, which shows that its
/// flow is sealed.
fn waits_for_seal(view: &mut FlowView<'_>, flow_id: FlowId, outcome: TerminalOutcome) -> Result<bool, Halt> {
    if matches!(outcome, TerminalOutcome::Success | TerminalOutcome::Failed) {
        return Ok(false);
    }
    let flow = view.flow(flow_id)?;
    Ok(!flow.sealed && flow.cancelled.is_none())
}

/// Resolves the dependents of the members that finished in this decision.
fn follow_ends(view: &mut FlowView<'_>, on: &On<'_>) -> Result<(), Halt> {
    let mut ended: BTreeMap<FlowId, Vec<(ExecutionId, TerminalOutcome)>> = BTreeMap::new();
    for (old, new) in view.changed_executions() {
        let was_terminal = old.is_some_and(|old| old.vector().is_terminal());
        if let Some(flow_id) = new.flow_id.filter(|_| new.vector().is_terminal() && !was_terminal) {
            ended.entry(flow_id).or_default().push((new.id, new.vector().terminal_outcome()));
        }
    }

    for (flow_id, members) in ended {
        let mut work = Vec::new();
        for (upstream, outcome) in members {
            if view.member(flow_id, upstream)?.out_edges > 0 && !waits_for_seal(view, flow_id, outcome)? {
                work.push(Work::Resolve { upstream, next: 0, outcome });
            }
        }
        if !work.is_empty() {
            Cascade::open(view, on.context, on.limits, flow_id, work)?.run()?;
        }
    }
    Ok(())
}

/// Updates each flow's counts by state for the members that changed state.
pub(in crate::command) fn count(view: &mut FlowView<'_>, context: &Context) -> Result<(), Halt> {
    let mut moves: BTreeMap<FlowId, Vec<(Option<PublicState>, PublicState)>> = BTreeMap::new();
    for (old, new) in view.changed_executions() {
        let state_of = |execution: &Arc<Execution>| execution.vector().public_state();
        let Some(flow_id) = new.flow_id else { continue };
        // An execution that has just joined the flow was not counted before.
        let from = old.filter(|old| old.flow_id.is_some()).map(state_of);
        let to = state_of(new);
        if from != Some(to) {
            moves.entry(flow_id).or_default().push((from, to));
        }
    }

    for (flow_id, moves) in moves {
        let mut next = (*view.summary(flow_id)?).clone();
        for (from, to) in moves {
            next.counts.moved(from, Some(to));
        }
        next.last_summary_update_at = context.now;
        view.put(next);
    }
    Ok(())
}
