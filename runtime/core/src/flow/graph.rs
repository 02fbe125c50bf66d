//! Holds a whole stored flow in memory, to find out whether it has failed.
//!
//! A [member](crate::flow) that finished without success is *missing*, and fails the flow, unless the flow no longer
//! wants it. That is the case if everything that depends on it leads to an `any_of` or `quorum` join that other members
//! have satisfied, as for the loser of a race. An `always` join neither wants nor excuses its upstreams.
//!
//! None of this is stored. It is derived from the members on each read.

use super::{EdgeGroupPolicy, GroupState, PublicFlowState, Shape, ShapeEdge, SlotState, StateCounts};
use crate::error::EngineError;
use crate::record::Execution;
use crate::record::flow::{InEdge, Member};
use crate::state::TerminalOutcome;
use std::collections::HashMap;
use std::sync::Arc;

/// The most members that a message names.
pub const NAMES_SHOWN: usize = 5;

/// Joins the first names of `total` members for a message.
pub fn name_list(names: impl IntoIterator<Item = String>, total: usize) -> String {
    let shown = names.into_iter().take(NAMES_SHOWN).collect::<Vec<_>>().join(", ");
    if total > NAMES_SHOWN { format!("{shown} and {} more", total - NAMES_SHOWN) } else { shown }
}

/// One member of the flow.
#[derive(Debug)]
pub(super) struct Node {
    pub member: Arc<Member>,
    pub execution: Arc<Execution>,
    /// The upstreams of its applied dependencies, as indexes into `Graph::nodes`.
    pub upstreams: Vec<usize>,
}

impl Node {
    pub fn has_ended(&self) -> bool {
        self.execution.vector().is_terminal()
    }

    pub fn succeeded(&self) -> bool {
        self.execution.vector().terminal_outcome() == TerminalOutcome::Success
    }

    /// Returns true if the member has finished without success.
    pub fn is_lost(&self) -> bool {
        self.has_ended() && !self.succeeded()
    }

    /// Returns true if enough of the member's upstreams have finished in the way that its join requires.
    pub fn is_satisfied(&self) -> bool {
        self.member.inbound.state == GroupState::Satisfied
    }
}

/// All members of a flow with their executions and dependencies.
#[derive(Debug)]
pub struct Graph {
    pub(super) nodes: Vec<Node>,
    /// The indexes of the nodes, with each upstream before its downstreams.
    pub(super) order: Vec<usize>,
}

impl Graph {
    /// Builds the graph from each member, its execution and its inbound dependencies by slot.
    ///
    /// Ignores a dependency on a member that joined after the list was read.
    ///
    /// # Errors
    ///
    /// Those of [`Shape::check`], which a sound store never causes.
    pub fn new(members: Vec<(Arc<Member>, Arc<Execution>, Vec<InEdge>)>) -> Result<Self, EngineError> {
        let places: HashMap<_, usize> = members.iter().map(|(member, ..)| member.execution_id).zip(0..).collect();
        let mut shape = Shape::default();
        let mut nodes = Vec::with_capacity(members.len());
        for (downstream, (member, execution, edges)) in (0..).zip(members) {
            let upstreams: Vec<usize> = (0..)
                .zip(edges)
                .filter(|(slot, _)| member.inbound.slot(*slot).is_some_and(|state| state != SlotState::Staged))
                .filter_map(|(_, edge)| places.get(&edge.upstream).copied())
                .collect();
            shape.policies.push(member.inbound.policy());
            shape.edges.extend(upstreams.iter().map(|place| ShapeEdge { upstream: *place as u32, downstream }));
            nodes.push(Node { member, execution, upstreams });
        }
        Ok(Self { nodes, order: shape.check()?.into_iter().map(|place| place as usize).collect() })
    }

    /// Returns the state of the flow, unless it was cancelled.
    pub fn state(&self) -> PublicFlowState {
        let mut counts = StateCounts::default();
        for node in &self.nodes {
            counts.moved(None, Some(node.execution.vector().public_state()));
        }
        match counts.public_flow_state() {
            PublicFlowState::Failed if !self.missing().contains(&true) => PublicFlowState::Completed,
            state => state,
        }
    }

    /// Returns each execution with the length of the longest path that leads to it if `from_upstream`, and otherwise of
    /// the longest path that starts at it.
    pub fn distances(&self, from_upstream: bool) -> impl Iterator<Item = (&Execution, u32)> {
        let mut distances = vec![0; self.nodes.len()];
        if from_upstream {
            for &place in &self.order {
                distances[place] = self.nodes[place].upstreams.iter().map(|up| distances[*up] + 1).max().unwrap_or(0);
            }
        } else {
            for &place in self.order.iter().rev() {
                for &up in &self.nodes[place].upstreams {
                    distances[up] = distances[up].max(distances[place] + 1);
                }
            }
        }
        self.nodes.iter().map(|node| &*node.execution).zip(distances)
    }

    /// Returns the executions of the missing members.
    pub fn missing_members(&self) -> impl Iterator<Item = &Execution> {
        self.nodes.iter().zip(self.missing()).filter(|(_, is_missing)| *is_missing).map(|(node, _)| &*node.execution)
    }

    /// Returns for each node whether it is missing.
    pub(super) fn missing(&self) -> Vec<bool> {
        // Walk from the last downstreams back. A member stays `None` if no downstream cares, and is then wanted for
        // itself.
        let mut wanted: Vec<Option<bool>> = vec![None; self.nodes.len()];
        for place in self.order.iter().rev() {
            let node = &self.nodes[*place];
            let wants = match node.member.inbound.policy() {
                EdgeGroupPolicy::Always => continue,
                EdgeGroupPolicy::AnyOf { .. } | EdgeGroupPolicy::Quorum { .. } if node.is_satisfied() => false,
                _ => wanted[*place].unwrap_or(true),
            };
            for upstream in &node.upstreams {
                *wanted[*upstream].get_or_insert(false) |= wants;
            }
        }
        self.nodes.iter().zip(wanted).map(|(node, wanted)| node.is_lost() && wanted.unwrap_or(true)).collect()
    }
}
