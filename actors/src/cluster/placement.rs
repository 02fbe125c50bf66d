//! Decides which node should own which partition. The algorithm is pure, and every node runs it independently.
//!
//! Each `PartitionFamily` (`Flow` for executions, `Budget`, `Quota` and `System`) is divided separately among the
//! nodes, in proportion to their weights. The number that a node should own is its *share*, and its *room* is how far
//! it is below that. A partition stays where it is unless its owner is above its share. Rendezvous hashing, which gives
//! each pair of node and partition a pseudo-random score, breaks ties. Every move brings both nodes closer to their
//! shares, so rebalancing terminates.
//!
//! A partition without a live owner is free. An operator can pin a partition to a node, or drain a node.

use super::node_info::{NodeInfo, PlacementOverrides};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig, PartitionFamily};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use uuid::Uuid;

/// The version of this algorithm, published in the node info. The lowest version among the live nodes applies.
pub const RULE: u32 = 1;
/// The maximum number of partitions in one move, on a fast store.
pub const MOVE_SIZE_MAX: usize = 8;

const FAMILIES: [PartitionFamily; 4] =
    [PartitionFamily::Flow, PartitionFamily::Budget, PartitionFamily::Quota, PartitionFamily::System];

/// The role of a live node in placement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeRole {
    /// It has a share of this weight, which is above 0.
    Sharing(u32),
    /// It gives everything away.
    Leaving,
    /// It keeps what it owns and gets nothing, because it cannot be reached.
    Fixed,
}

impl NodeRole {
    /// Returns the role of a node that can be reached.
    pub fn of(node: NodeId, info: Option<&NodeInfo>, overrides: &PlacementOverrides) -> Self {
        match info {
            None => Self::Fixed,
            Some(info) if info.leaving || info.stepped_back => Self::Leaving,
            Some(info) if info.weight <= 0.0 || overrides.drained.contains(&node) => Self::Leaving,
            // Weights become integers in thousandths, so that all nodes compute exactly the same shares.
            Some(info) => Self::Sharing(((info.weight * 1000.0).round() as u32).max(1)),
        }
    }
}

/// Which free partitions a node may take. The scope widens the longer they stay free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TakeScope {
    /// Those for which it has the best score among the nodes below their share.
    Own,
    /// Any, up to its share.
    Share,
    /// All.
    All,
}

/// A planned move of partitions to one receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlannedMove {
    /// The receiver.
    pub to: NodeId,
    /// The partitions.
    pub partitions: Vec<Partition>,
    /// False for a move that only balances. The receiver refuses such a move beyond its share.
    pub is_needed: bool,
}

/// A snapshot of the nodes and partition owners, with the shares computed from it.
#[derive(Clone, Debug)]
pub struct PlacementTable {
    roles: BTreeMap<NodeId, NodeRole>,
    /// Every partition, with its owner if that node is live.
    owners: BTreeMap<Partition, Option<NodeId>>,
    /// Pinned partitions do not count toward the shares.
    pins: BTreeMap<Partition, NodeId>,
    /// Each node's share minus the partitions that it owns. Negative if it owns too many.
    room: BTreeMap<(NodeId, PartitionFamily), i64>,
}

/// Returns the rendezvous hash. All nodes must agree on it, so changing it requires a new [`RULE`].
fn score(node: NodeId, number: i32) -> u64 {
    let (high, low) = node.as_uuid().as_u64_pair();
    // The finaliser of SplitMix64.
    let mix = |mut x: u64| {
        x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        x ^ (x >> 31)
    };
    mix(high ^ mix(low ^ mix(number as u64)))
}

/// Resolves the label of each pin to a node that is not leaving. A pin without such a node is ignored.
pub fn pins<'a>(
    overrides: &PlacementOverrides,
    infos: impl Iterator<Item = (NodeId, &'a NodeInfo)> + Clone,
) -> BTreeMap<Partition, NodeId> {
    let resolve = |(number, label): (&i32, &String)| {
        let (node, _) = infos.clone().find(|(_, info)| info.label == *label && !info.leaving)?;
        Some((Partition::from_number((*number).into())?, node))
    };
    overrides.pins.iter().filter_map(resolve).collect()
}

impl PlacementTable {
    /// Computes the shares. A partition whose owner has no role is free.
    ///
    /// `process_of` returns a node's [`NodeInfo::process`], which breaks ties between equal shares. So a node keeps its
    /// share when it registers under a new id.
    pub fn new(
        config: &PartitionConfig,
        roles: BTreeMap<NodeId, NodeRole>,
        owner_of: impl Fn(Partition) -> Option<NodeId>,
        process_of: impl Fn(NodeId) -> Option<Uuid>,
        mut pins: BTreeMap<Partition, NodeId>,
    ) -> Self {
        let owners = config.all().map(|at| (at, owner_of(at).filter(|node| roles.contains_key(node)))).collect();
        pins.retain(|at, node| config.contains(*at) && matches!(roles.get(node), Some(NodeRole::Sharing(_))));

        let mut table = Self { roles, owners, pins, room: BTreeMap::new() };
        // Each family breaks ties with its own seed, so that the remainders do not all go to the same node.
        // The seed takes the place of a partition number in the hash.
        for (number, family) in (1..).zip(FAMILIES) {
            table.share_out(config, family, |node| score(process_of(node).map_or(node, NodeId::from_uuid), -number));
        }
        table
    }

    /// Computes `room` for one family with the Sainte-Laguë method, under which no share shrinks when a node leaves.
    fn share_out(&mut self, config: &PartitionConfig, family: PartitionFamily, rank: impl Fn(NodeId) -> u64) {
        let mut shares: Vec<_> = self.sharing().map(|(node, weight)| (node, u64::from(weight), 0_u64)).collect();
        shares.sort_by_key(|(node, ..)| rank(*node));

        for partition in config.of_family(family).filter(|at| !self.pins.contains_key(at)) {
            if let Some(owner) = self.owners[&partition] {
                // An unreachable node keeps its partitions, so they are not part of the division.
                if self.roles[&owner] == NodeRole::Fixed {
                    continue;
                }
                *self.room.entry((owner, family)).or_default() -= 1;
            }

            // The highest `weight / (2 * share + 1)` gets the next unit. Cross-multiplying avoids the division.
            let next = shares.iter_mut().max_by(|(_, weight_a, share_a), (_, weight_b, share_b)| {
                (*weight_a * (2 * *share_b + 1)).cmp(&(*weight_b * (2 * *share_a + 1)))
            });
            if let Some((node, _, share)) = next {
                *share += 1;
                *self.room.entry((*node, family)).or_default() += 1;
            }
        }
    }

    /// Iterates over the nodes that get a share, with their weights.
    fn sharing(&self) -> impl Iterator<Item = (NodeId, u32)> + '_ {
        self.roles.iter().filter_map(|(node, role)| match role {
            NodeRole::Sharing(weight) => Some((*node, *weight)),
            _ => None,
        })
    }

    /// Returns the role of a node.
    pub fn role(&self, node: NodeId) -> Option<NodeRole> {
        self.roles.get(&node).copied()
    }

    /// Returns the number of partitions of a family by which a node is below its share.
    pub fn room(&self, node: NodeId, family: PartitionFamily) -> i64 {
        self.room.get(&(node, family)).copied().unwrap_or(0)
    }

    /// Lists the partitions of a node.
    pub fn owned(&self, node: NodeId) -> impl Iterator<Item = Partition> + '_ {
        self.owners.iter().filter(move |(_, owner)| **owner == Some(node)).map(|(at, _)| *at)
    }

    /// Lists the partitions without a live owner.
    pub fn free(&self) -> impl Iterator<Item = Partition> + '_ {
        self.owners.iter().filter(|(_, owner)| owner.is_none()).map(|(at, _)| *at)
    }

    /// Returns the number of partitions that a node owns once all is balanced.
    pub fn share(&self, node: NodeId) -> usize {
        let unpinned = self.owned(node).filter(|at| !self.pins.contains_key(at)).count() as i64;
        let room: i64 = FAMILIES.into_iter().map(|family| self.room(node, family)).sum();
        (unpinned + room) as usize + self.pins.values().filter(|pinned| **pinned == node).count()
    }

    /// Returns true if every node has exactly its share.
    pub fn is_balanced(&self) -> bool {
        self.room.values().all(|room| *room == 0) && self.pins.iter().all(|(at, node)| self.owners[at] == Some(*node))
    }

    /// Returns the free partitions that `node` should acquire.
    pub fn to_take(&self, node: NodeId, scope: TakeScope) -> Vec<Partition> {
        if !matches!(self.role(node), Some(NodeRole::Sharing(_))) {
            return Vec::new();
        }

        // At first every node simulates the same assignment and takes only its own part, so they do not compete.
        let mut room = self.room.clone();
        let mut is_taken = |at: &Partition| {
            if let Some(pinned) = self.pins.get(at) {
                return *pinned == node;
            }
            let rivals =
                self.sharing().map(|(rival, _)| rival).filter(|rival| scope == TakeScope::Own || *rival == node);
            let below = rivals.filter(|rival| room.get(&(*rival, at.family)).is_some_and(|room| *room > 0));
            let Some(best) = below.max_by_key(|rival| score(*rival, at.number())) else { return false };
            *room.entry((best, at.family)).or_default() -= 1;
            best == node
        };

        self.free().filter(|at| scope == TakeScope::All || is_taken(at)).collect()
    }

    /// Plans the next move from `node` to a peer for which `receives` is true.
    ///
    /// Pinned partitions and those of a leaving node always move. Others move only if `balances` is true and no
    /// partition is free.
    ///
    /// The move has up to `most` partitions. On a slow store, `most` exceeds [`MOVE_SIZE_MAX`], and a
    /// move may then mix families.
    pub fn to_give(
        &self,
        most: usize,
        node: NodeId,
        balances: bool,
        receives: impl Fn(NodeId) -> bool,
    ) -> Option<PlannedMove> {
        let is_leaving = match self.role(node)? {
            NodeRole::Fixed => return None,
            role => role == NodeRole::Leaving,
        };

        // Partitions that are pinned to another node move first.
        let pinned_to = |at: &Partition| self.pins.get(at).copied().filter(|to| *to == node || receives(*to));
        if let Some(to) = self.owned(node).filter_map(|at| pinned_to(&at)).find(|to| *to != node) {
            let partitions = self.owned(node).filter(|at| pinned_to(at) == Some(to)).take(most).collect();
            return Some(PlannedMove { to, partitions, is_needed: true });
        }

        if !is_leaving && (!balances || self.free().next().is_some()) {
            return None;
        }

        // In each family, the receiver is the node that is furthest below its share.
        let mut planned_moves = FAMILIES.into_iter().filter_map(|family| {
            let others = self.sharing().map(|(other, _)| other).filter(|other| *other != node && receives(*other));
            let to = others.max_by_key(|other| (self.room(*other, family), Reverse(*other)))?;
            let room = self.room(to, family);
            let excess = -self.room(node, family);
            let count = match (is_leaving, room > 0) {
                (true, true) => room,
                // A leaving node must give its partitions away even if that puts the receiver above its share.
                // The constant keeps that excess small, however large `most` is.
                (true, false) => MOVE_SIZE_MAX as i64,
                (false, _) => room.min(excess).max(0),
            };

            let can_move = |at: &Partition| at.family == family && (is_leaving || !self.pins.contains_key(at));
            let mut partitions: Vec<_> = self.owned(node).filter(can_move).collect();
            // Give away the partitions for which this node has the lowest score.
            partitions.sort_by_key(|at| score(node, at.number()));
            partitions.truncate(count as usize);
            (!partitions.is_empty()).then_some(PlannedMove { to, partitions, is_needed: is_leaving })
        });

        let mut planned_move = planned_moves.next()?;
        if most > MOVE_SIZE_MAX {
            planned_move
                .partitions
                .extend(planned_moves.filter(|next| next.to == planned_move.to).flat_map(|next| next.partitions));
        }
        planned_move.partitions.truncate(most);
        Some(planned_move)
    }
}

#[cfg(test)]
mod tests;
