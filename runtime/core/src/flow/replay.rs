//! Plans the replay of a flow: which members run again, and in which order.
//!
//! The replay starts at one named member, or at all members whose failure has failed the flow (`graph.rs` calls them
//! missing). It then spreads to the members that depend on those and need the new results.
//!
//! A member is *lost* if it has finished without success. [`crate::flow`] explains joins.

use super::EdgeGroupPolicy;
use super::graph::{Graph, Node, name_list};
use crate::error::{EngineError, StateKind, ValidationKind};
use crate::ids::ExecutionId;
use crate::record::flow::{Member, ReplayStep};

/// Returns the error for a member that would be skipped again at once, because the upstreams in `lost` did not succeed.
pub(crate) fn replay_first(member: &Member, lost: &str) -> EngineError {
    let detail =
        format!("{} needs {lost}; replay that first, or replay the whole flow {}", member.label(), member.flow_id);
    EngineError::validation(ValidationKind::InvalidDependency, detail)
}

impl Graph {
    /// Plans the replay of the missing members, or of the member `from`, and of what follows from them.
    ///
    /// Leaves out a downstream that also needs a lost member outside the replay.
    pub fn plan_replay(&self, from: Option<&str>) -> Result<Vec<ReplayStep>, EngineError> {
        self.nodes.iter().try_for_each(|node| node.execution.check_unwound())?;
        let starts = match from {
            Some(name) => self.named(name)?,
            None => self.missing(),
        };

        // `reached` marks the members that the replay affects, and `replayed` those of them that run again. Upstreams
        // come first in `order`, so both are known for a member's upstreams.
        let mut reached = starts.clone();
        let mut replayed = vec![false; self.nodes.len()];
        let mut steps = Vec::new();
        for index in self.order.iter().copied() {
            let node = &self.nodes[index];
            let join = &node.member.inbound;
            let follows_upstream =
                node.upstreams.iter().any(|up| reached[*up] && must_follow(node, &self.nodes[*up], from.is_some()));
            // Without `from`, every lost member that the flow needs is a start. Any other lost member need not run
            // again.
            let unwanted = from.is_none() && node.is_lost();
            if !starts[index] && (!follows_upstream || unwanted) {
                continue;
            }
            reached[index] = true;

            // The join is evaluated again, and must be satisfiable with the upstreams that keep their outcome.
            let resets_join = follows_upstream || (join.applied > 0 && !node.is_satisfied());
            let kept = || node.upstreams.iter().filter(|up| !replayed[**up]).map(|up| &self.nodes[*up]);
            if resets_join && let Err(refusal) = check_join(node, kept()) {
                if starts[index] {
                    return Err(refusal);
                }
                continue;
            }

            check_member(node, starts[index])?;
            steps.push(ReplayStep {
                execution_id: node.execution.id,
                replay_count: node.has_ended().then_some(node.execution.replay_count),
                resets_join,
                rechecks: resets_join && kept().any(Node::has_ended),
            });
            replayed[index] = node.has_ended();
        }
        Ok(steps)
    }

    /// Marks the member with this name or id.
    fn named(&self, name: &str) -> Result<Vec<bool>, EngineError> {
        let id = ExecutionId::parse(name).ok();
        let is_named = |node: &Node| node.member.name.as_deref() == Some(name) || Some(node.execution.id) == id;
        if !self.nodes.iter().any(is_named) {
            let known = name_list(self.nodes.iter().map(|node| node.member.label()), self.nodes.len());
            return Err(EngineError::invalid_input(format!("from: the flow has no member {name:?}; it has {known}")));
        }
        Ok(self.nodes.iter().map(is_named).collect())
    }
}

/// Returns true if a new run of `upstream` requires a new run of `node`. `by_name` is true for a replay with `from`.
fn must_follow(node: &Node, upstream: &Node, by_name: bool) -> bool {
    // These joins run again even if they were satisfied without this upstream.
    let regardless = match node.member.inbound.policy() {
        EdgeGroupPolicy::Always => true,
        EdgeGroupPolicy::AllOf => by_name,
        EdgeGroupPolicy::AnyOf { .. } | EdgeGroupPolicy::Quorum { .. } => false,
    };
    regardless || !node.is_satisfied() || upstream.succeeded()
}

/// Refuses a join that cannot be satisfied while the `kept` upstreams stay as they are.
fn check_join<'g>(node: &Node, kept: impl Iterator<Item = &'g Node>) -> Result<(), EngineError> {
    let join = &node.member.inbound;
    let lost: Vec<_> = kept.filter(|upstream| upstream.is_lost()).collect();
    if lost.len() > join.policy().tolerates(join.staged()) as usize {
        let names = name_list(lost.iter().map(|upstream| upstream.member.label()), lost.len());
        return Err(replay_first(&node.member, &names));
    }
    if join.is_complete() && join.is_out_of_reach() {
        let name = node.member.label();
        let detail = format!(
            "the quorum of {name} exceeds its number of dependencies; replay that member alone to run it anyway"
        );
        return Err(EngineError::validation(ValidationKind::InvalidDependency, detail));
    }
    Ok(())
}

/// Rejects a member that can neither be replayed nor be made to wait. `is_start` is true if the replay starts at it.
fn check_member(node: &Node, is_start: bool) -> Result<(), EngineError> {
    let execution = &node.execution;
    let (kind, why) = if node.has_ended() {
        execution.check_not_erased()?;
        if execution.replay_count < execution.replay_cap() {
            return execution.check_replay();
        }
        (StateKind::MaxReplaysExhausted, "has reached its max_replay_count; submit a new flow")
    } else {
        let not_begun = execution.vector().is_runnable() && execution.current_attempt_id().is_none();
        if !is_start && (not_begun || node.member.inbound.is_waiting()) {
            return Ok(());
        }
        (StateKind::ExecutionNotTerminal, "has not ended; wait for it or cancel it, then replay the flow")
    };
    Err(EngineError::Contextual { source: Box::new(kind.into()), context: format!("{} {why}", node.member.label()) })
}
