//! Turns the members of a flow into boxes and arrows, and chooses the boxes that a page shows.
//!
//! Four or more members with the same kind and dependencies share one box. If a graph would exceed 300 boxes or 2,000
//! arrows, the page shows only the part around the failures, or around the selected member.
//!
//! In this file a *node* is such a box, not a running engine. An *upstream* is a member that another depends on, and a
//! member's *join policy* says how many of its upstreams must succeed.

use leasehold_contract::FlowMember;
use leasehold_core::flow::{GroupState, SlotState, StateCounts};
use leasehold_core::state::PublicState;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};

/// The maximum number of boxes of a page.
pub(super) const BOXES_MAX: usize = 300;

/// The minimum number of similar members that are stacked into one box.
const STACK_MIN: usize = 4;

/// One member, or a stack of members of one kind with equal upstreams.
pub(super) struct Node {
    /// Indexes into [`Graph::members`], ascending.
    pub members: Vec<usize>,
    /// The length of the longest path that leads here.
    pub depth: usize,
    pub counts: StateCounts,
}

impl Node {
    pub fn has_failed(&self) -> bool {
        self.counts.of(PublicState::Failed) + self.counts.of(PublicState::Expired) > 0
    }
}

/// The state of the dependencies between two boxes. An arrow shows the greatest state among them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Arrow {
    /// The downstream member no longer needs this dependency.
    Spare,
    Met,
    Open,
    /// An upstream did not succeed.
    Broken,
}

pub(super) struct Graph {
    pub members: Vec<FlowMember>,
    /// Ordered by depth. Only a new revision of the flow changes their order or their members.
    pub nodes: Vec<Node>,
    /// The node of each member.
    pub node_of: Vec<usize>,
    /// Keyed by the indexes of the upstream and the downstream node.
    pub arrows: BTreeMap<(usize, usize), Arrow>,
}

impl Graph {
    pub fn new(members: Vec<FlowMember>) -> Self {
        // Members are identified by their index. `inbound` returns a member's upstreams, each with the state of that
        // dependency.
        let places: HashMap<_, _> = members.iter().enumerate().map(|(at, it)| (it.execution_id, at)).collect();
        let inbound = |at: usize| {
            let edges = members[at].inbound.iter();
            edges.filter_map(|edge| Some((*places.get(&edge.upstream_execution_id)?, edge.state)))
        };

        // This is a topological sort, one depth at a time. A member is ready once all its upstreams have a node.
        let (mut unplaced_upstreams, mut downstreams) = (vec![0_usize; members.len()], vec![Vec::new(); members.len()]);
        for (at, unplaced) in unplaced_upstreams.iter_mut().enumerate() {
            for (upstream, _) in inbound(at) {
                *unplaced += 1;
                downstreams[upstream].push(at);
            }
        }

        let (mut nodes, mut node_of, mut arrows) = (Vec::new(), vec![0; members.len()], BTreeMap::new());
        let mut level = (0..members.len()).filter(|at| unplaced_upstreams[*at] == 0).collect::<Vec<_>>();
        let mut depth = 0;
        while !level.is_empty() {
            // Stack the members that have the same kind, join policy and upstream nodes.
            let mut equals = HashMap::<_, Vec<usize>>::new();
            for &at in &level {
                let member = &members[at];
                let upstreams: BTreeSet<_> = inbound(at).map(|(upstream, _)| node_of[upstream]).collect();
                let join = member.edge_group.as_ref().map(|join| join.policy);
                equals.entry((&member.execution_kind, join, upstreams)).or_default().push(at);
            }
            // Too few similar members get one box each.
            let split = |all: Vec<usize>| match all.len() {
                STACK_MIN.. => vec![all],
                _ => all.into_iter().map(|at| vec![at]).collect(),
            };
            let mut boxes: Vec<_> = equals.into_values().flat_map(split).collect();
            boxes.sort_unstable();

            // Add each box with the arrows that lead to it, and collect the members that become ready for the next
            // depth.
            level.clear();
            for own in boxes {
                let mut counts = StateCounts::default();
                for &at in &own {
                    node_of[at] = nodes.len();
                    counts.moved(None, Some(members[at].public_state));
                    for (upstream, state) in inbound(at) {
                        let arrow = arrows.entry((node_of[upstream], nodes.len())).or_insert(Arrow::Spare);
                        *arrow = (*arrow).max(Arrow::of(state, has_fired(&members[at])));
                    }
                    for &next in &downstreams[at] {
                        unplaced_upstreams[next] -= 1;
                        level.extend((unplaced_upstreams[next] == 0).then_some(next));
                    }
                }
                nodes.push(Node { members: own, depth, counts });
            }
            level.sort_unstable();
            depth += 1;
        }

        Self { members, nodes, node_of, arrows }
    }

    /// Returns the failed node that matters most: one that stops others, if there is any.
    pub fn culprit(&self) -> Option<usize> {
        let stopping = self.arrows.iter().filter(|(_, state)| **state == Arrow::Broken).map(|((from, _), _)| *from);
        stopping.chain(0..self.nodes.len()).find(|at| self.nodes[*at].has_failed())
    }

    /// Returns at most [`BOXES_MAX`] nodes, ascending: those nearest to the chosen one, a failure or the open work.
    pub fn shown(&self, chosen: Option<usize>) -> Vec<usize> {
        let all = 0..self.nodes.len();
        if all.len() <= BOXES_MAX {
            return all.collect();
        }

        let mut neighbours = vec![Vec::new(); all.len()];
        for &(upstream, downstream) in self.arrows.keys() {
            neighbours[upstream].push(downstream);
            neighbours[downstream].push(upstream);
        }

        // Search breadth-first from the selected node, or else from the failures.
        let failed = all.clone().filter(|at| self.nodes[*at].has_failed()).take(BOXES_MAX / 10).chain(self.culprit());
        let mut queue: VecDeque<_> = chosen.map_or_else(|| failed.collect(), |chosen| [chosen].into());
        // When that search runs out, fill the page with the nodes from the first unfinished one on. Rounding its index
        // down to a hundred keeps the picture from shifting each time a member finishes.
        let open = self.nodes.iter().position(|node| node.counts.ended() < node.counts.total()).unwrap_or(0);
        let mut others = (open / 100 * 100..all.len()).chain(all);

        let mut shown = BTreeSet::new();
        while shown.len() < BOXES_MAX
            && let Some(at) = queue.pop_front().or_else(|| others.next())
        {
            if shown.insert(at) {
                queue.extend(&neighbours[at]);
            }
        }
        shown.into_iter().collect()
    }
}

/// Returns true if enough of the member's upstreams have succeeded, so that it no longer waits for the others.
fn has_fired(member: &FlowMember) -> bool {
    member.edge_group.as_ref().is_some_and(|join| join.group_state == GroupState::Satisfied)
}

impl Arrow {
    fn of(state: SlotState, has_fired: bool) -> Self {
        match state {
            SlotState::Satisfied => Self::Met,
            _ if has_fired => Self::Spare,
            SlotState::Staged | SlotState::Unsatisfied => Self::Open,
            SlotState::Impossible => Self::Broken,
        }
    }
}
