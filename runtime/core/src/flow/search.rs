//! Searches a flow's graph for a path between two members. Before a dependency is added, this shows whether it would
//! close a cycle, in which the members would wait for each other for ever.

use std::collections::HashSet;
use std::hash::Hash;

/// The maximum number of nodes that the cycle search visits for a new dependency.
///
/// The search of a growing graph reads stored records, so this limit bounds the work of one command. A graph that is
/// submitted as a whole is checked by [`super::Shape::check`], which needs no limit.
pub const CYCLE_SEARCH_NODES_MAX: usize = 1000;

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// A path leads there.
    Reached,
    /// No path leads there.
    Unreached,
    /// The search reached its limit of nodes before it had an answer.
    TooFar,
}

/// Searches for a path from one node to another. Calls `successors` for a whole layer at a time and visits at most
/// `nodes_max` nodes.
///
/// # Errors
///
/// Those of `successors`.
pub fn reaches<N, E>(
    from: N,
    to: N,
    nodes_max: usize,
    mut successors: impl FnMut(&[N]) -> Result<Vec<N>, E>,
) -> Result<Reach, E>
where
    N: Copy + Eq + Hash,
{
    if from == to {
        return Ok(Reach::Reached);
    }
    let mut visited = HashSet::from([from]);
    let mut layer = vec![from];
    while !layer.is_empty() {
        let mut next = Vec::new();
        for node in successors(&layer)? {
            if node == to {
                return Ok(Reach::Reached);
            }
            if visited.insert(node) {
                if visited.len() > nodes_max {
                    return Ok(Reach::TooFar);
                }
                next.push(node);
            }
        }
        layer = next;
    }
    Ok(Reach::Unreached)
}
