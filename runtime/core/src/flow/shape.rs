//! Validates the graph of a flow that is submitted as a whole, before any of it is stored. The graph's nodes are the
//! flow's executions, and its edges are their dependencies.

use super::policy::EdgeGroupPolicy;
use super::{check_edges, check_nodes, results};
use crate::error::{ConflictKind, EngineError, RefusalCause};

/// One dependency of a declared graph; nodes are numbered from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ShapeEdge {
    /// The member that must succeed.
    pub upstream: u32,
    /// The member that waits for the upstream.
    pub downstream: u32,
}

/// A declared graph: the policy of every node's join, and the dependencies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shape {
    /// One policy per node.
    pub policies: Vec<EdgeGroupPolicy>,
    /// The dependencies. Two of them may connect the same nodes.
    pub edges: Vec<ShapeEdge>,
}

impl Shape {
    /// Refuses a node that waits for all its upstreams and takes the results of several, because each result would
    /// replace the previous one as its payload.
    ///
    /// `references` has the `data_passing_ref` of each edge, and `node` returns a node's name and payload encoding. Call
    /// [`Self::check`] first.
    ///
    /// # Errors
    ///
    /// `invalid_input`.
    pub fn check_taken_results<'a>(
        &self,
        references: impl IntoIterator<Item = Option<&'a str>>,
        node: impl Fn(usize) -> (&'a str, Option<&'a str>),
    ) -> Result<(), EngineError> {
        let mut taken = vec![None; self.policies.len()];
        let edges = self.edges.iter().zip(references);
        for (edge, _) in edges.filter(|(_, reference)| reference.is_some_and(|text| !text.is_empty())) {
            let at = edge.downstream as usize;
            let first = *taken[at].get_or_insert(edge.upstream);
            let (name, encoding) = node(at);
            let waits_for_all = matches!(self.policies[at], EdgeGroupPolicy::AllOf | EdgeGroupPolicy::Always);
            let gets_all = encoding == Some(results::ENCODING);
            if first != edge.upstream && waits_for_all && !gets_all {
                let (one, other) = (node(first as usize).0, node(edge.upstream as usize).0);
                return Err(EngineError::invalid_input(format!(
                    "the member {name} takes the results of {one} and {other}, but would get only one of them; \
                     set `results` to get them all, or take one and list the others in `after`"
                )));
            }
        }
        Ok(())
    }

    /// Checks the sizes, the ends of each dependency and the absence of cycles, in time proportional to the graph.
    ///
    /// Returns the nodes in an order in which each follows all its upstreams: layer by layer, and by number within a
    /// layer.
    ///
    /// # Errors
    ///
    /// `invalid_input` for a size over the limit or an end that is no node,
    /// `self_referencing_edge` and `cycle_detected`, in this order.
    pub fn check(&self) -> Result<Vec<u32>, EngineError> {
        check_nodes(self.policies.len())?;
        check_edges(self.edges.len())?;
        for (index, edge) in self.edges.iter().enumerate() {
            if let Some(end) = [edge.upstream, edge.downstream].into_iter().find(|end| !self.has(*end)) {
                return Err(RefusalCause::UnknownMember
                    .of("edges")
                    .error(format!("edges[{index}]: there is no node {end}")));
            }
        }
        if self.edges.iter().any(|edge| edge.upstream == edge.downstream) {
            return Err(ConflictKind::SelfReferencingEdge.into());
        }
        self.order().ok_or_else(|| ConflictKind::CycleDetected.into())
    }

    fn has(&self, node: u32) -> bool {
        (node as usize) < self.policies.len()
    }

    /// The dependencies that leave each node, by their place in `edges`.
    pub fn outbound(&self) -> Vec<Vec<u32>> {
        let mut outbound = vec![Vec::new(); self.policies.len()];
        for (index, edge) in self.edges.iter().enumerate() {
            outbound[edge.upstream as usize].push(index as u32);
        }
        outbound
    }

    /// Returns the number of inbound dependencies of each node.
    pub fn inbound_counts(&self) -> Vec<u32> {
        let mut inbound = vec![0; self.policies.len()];
        for edge in &self.edges {
            inbound[edge.downstream as usize] += 1;
        }
        inbound
    }

    /// Sorts the nodes topologically (Kahn's algorithm). Returns `None` if a cycle keeps some nodes from being reached.
    fn order(&self) -> Option<Vec<u32>> {
        let outbound = self.outbound();
        let mut waiting = self.inbound_counts();
        let mut layer: Vec<u32> = (0..self.policies.len() as u32).filter(|node| waiting[*node as usize] == 0).collect();
        let mut order = Vec::with_capacity(self.policies.len());
        while !layer.is_empty() {
            let mut next = Vec::new();
            for node in &layer {
                for edge in &outbound[*node as usize] {
                    let downstream = self.edges[*edge as usize].downstream;
                    waiting[downstream as usize] -= 1;
                    if waiting[downstream as usize] == 0 {
                        next.push(downstream);
                    }
                }
            }
            order.append(&mut layer);
            next.sort_unstable();
            layer = next;
        }
        (order.len() == self.policies.len()).then_some(order)
    }
}
