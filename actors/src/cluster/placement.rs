//! Decides which node is to own which partition. The rule is pure, and every node applies it for itself.
//!
//! Each family of partitions is shared out alone, by weight, in whole numbers. A partition stays where it is
//! unless its owner is above its share. A rendezvous score breaks all ties. Every move brings giver and
//! receiver closer to their shares, so the moves end.

use super::card::{Card, Wishes};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig, PartitionFamily};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The number of this rule. Of several rules, the lowest that a live node names applies.
pub const RULE: u32 = 1;
/// The most partitions that leave a node at once, on a fast store.
pub const LEAVING_MAX: usize = 8;

const FAMILIES: [PartitionFamily; 4] =
    [PartitionFamily::Flow, PartitionFamily::Budget, PartitionFamily::Quota, PartitionFamily::System];

/// The part that a live node has in placement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Seat {
    /// It has a share of this weight, which is above 0.
    Sharing(u32),
    /// It gives everything away.
    Leaving,
    /// It keeps what it owns and gets nothing, because it cannot be reached.
    Fixed,
}

impl Seat {
    /// Returns the seat of a node that can be reached.
    pub fn of(node: NodeId, card: Option<&Card>, wishes: &Wishes) -> Self {
        match card {
            None => Self::Fixed,
            Some(card) if card.leaving || card.weight <= 0.0 || wishes.drained.contains(&node) => Self::Leaving,
            Some(card) => Self::Sharing(((card.weight * 1000.0).round() as u32).max(1)),
        }
    }
}

/// The claim of a node on free partitions, which grows while they stay free.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    /// Those for which it has the best score among the nodes below their share.
    Own,
    /// Any, up to its share.
    Share,
    /// All.
    All,
}

/// Partitions that are to go to one receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gift {
    /// The receiver.
    pub to: NodeId,
    /// The partitions.
    pub partitions: Vec<Partition>,
    /// False for a move that only balances. The receiver refuses such a move beyond its share.
    pub is_needed: bool,
}

/// The nodes and owners of one moment, with the shares that follow.
#[derive(Clone, Debug)]
pub struct Table {
    seats: BTreeMap<NodeId, Seat>,
    /// Every partition, with its owner if that has a seat.
    owners: BTreeMap<Partition, Option<NodeId>>,
    /// Pinned partitions are outside the shares.
    pins: BTreeMap<Partition, NodeId>,
    /// The share less the partitions owned.
    room: BTreeMap<(NodeId, PartitionFamily), i64>,
}

/// Returns the rendezvous score. It is part of the rule, so it never changes under one [`RULE`].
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

/// Resolves the pins of the wishes among nodes with their cards. A label that no node has pins nothing.
pub fn pins<'a>(
    wishes: &Wishes,
    cards: impl Iterator<Item = (NodeId, &'a Card)> + Clone,
) -> BTreeMap<Partition, NodeId> {
    let resolve = |(number, label): (&i32, &String)| {
        let (node, _) = cards.clone().find(|(_, card)| card.label == *label && !card.leaving)?;
        Some((Partition::from_number((*number).into())?, node))
    };
    wishes.pins.iter().filter_map(resolve).collect()
}

impl Table {
    /// Computes the shares. A partition whose owner has no seat is free.
    pub fn new(
        config: &PartitionConfig,
        seats: BTreeMap<NodeId, Seat>,
        owner_of: impl Fn(Partition) -> Option<NodeId>,
        mut pins: BTreeMap<Partition, NodeId>,
    ) -> Self {
        let owners = config.all().map(|at| (at, owner_of(at).filter(|node| seats.contains_key(node)))).collect();
        pins.retain(|at, node| config.contains(*at) && matches!(seats.get(node), Some(Seat::Sharing(_))));
        let mut table = Self { seats, owners, pins, room: BTreeMap::new() };
        for (number, family) in (1..).zip(FAMILIES) {
            table.share_out(config, family, -number);
        }
        table
    }

    /// Uses the method of Sainte-Laguë, under which no share shrinks when a node goes.
    fn share_out(&mut self, config: &PartitionConfig, family: PartitionFamily, tie: i32) {
        let mut shares: Vec<_> = self.sharing().map(|(node, weight)| (node, u64::from(weight), 0)).collect();
        shares.sort_by_key(|(node, ..)| score(*node, tie));
        for partition in config.of_family(family).filter(|at| !self.pins.contains_key(at)) {
            if let Some(owner) = self.owners[&partition] {
                if self.seats[&owner] == Seat::Fixed {
                    continue;
                }
                *self.room.entry((owner, family)).or_default() -= 1;
            }
            let next = shares.iter_mut().max_by(|a, b| (a.1 * (2 * b.2 + 1)).cmp(&(b.1 * (2 * a.2 + 1))));
            if let Some((node, _, share)) = next {
                *share += 1;
                *self.room.entry((*node, family)).or_default() += 1;
            }
        }
    }

    fn sharing(&self) -> impl Iterator<Item = (NodeId, u32)> + '_ {
        self.seats.iter().filter_map(|(node, seat)| match seat {
            Seat::Sharing(weight) => Some((*node, *weight)),
            _ => None,
        })
    }

    /// Returns the seat of a node.
    pub fn seat(&self, node: NodeId) -> Option<Seat> {
        self.seats.get(&node).copied()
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

    /// Returns the free partitions that a node takes.
    pub fn to_take(&self, node: NodeId, turn: Turn) -> Vec<Partition> {
        if !matches!(self.seat(node), Some(Seat::Sharing(_))) {
            return Vec::new();
        }
        let mut room = self.room.clone();
        let mut is_taken = |at: &Partition| {
            if let Some(pinned) = self.pins.get(at) {
                return *pinned == node;
            }
            let rivals = self.sharing().map(|(rival, _)| rival).filter(|rival| turn == Turn::Own || *rival == node);
            let below = rivals.filter(|rival| room.get(&(*rival, at.family)).is_some_and(|room| *room > 0));
            let Some(best) = below.max_by_key(|rival| score(*rival, at.number())) else { return false };
            *room.entry((best, at.family)).or_default() -= 1;
            best == node
        };
        self.free().filter(|at| turn == Turn::All || is_taken(at)).collect()
    }

    /// Returns the next move of a node. It balances only if `balances` is true and nothing is free.
    pub fn to_give(&self, node: NodeId, balances: bool, receives: impl Fn(NodeId) -> bool) -> Option<Gift> {
        self.to_give_up_to(LEAVING_MAX, node, balances, receives)
    }

    /// Acts as [`Self::to_give`] for a move of up to `most` partitions. One above the usual size spans families.
    pub fn to_give_up_to(
        &self,
        most: usize,
        node: NodeId,
        balances: bool,
        receives: impl Fn(NodeId) -> bool,
    ) -> Option<Gift> {
        let is_leaving = match self.seat(node)? {
            Seat::Fixed => return None,
            seat => seat == Seat::Leaving,
        };
        let pinned_to = |at: &Partition| self.pins.get(at).copied().filter(|to| *to == node || receives(*to));
        if let Some(to) = self.owned(node).filter_map(|at| pinned_to(&at)).find(|to| *to != node) {
            let partitions = self.owned(node).filter(|at| pinned_to(at) == Some(to)).take(most).collect();
            return Some(Gift { to, partitions, is_needed: true });
        }
        if !is_leaving && (!balances || self.free().next().is_some()) {
            return None;
        }
        let mut gifts = FAMILIES.into_iter().filter_map(|family| {
            let others = self.sharing().map(|(other, _)| other).filter(|other| *other != node && receives(*other));
            let to = others.max_by_key(|other| (self.room(*other, family), Reverse(*other)))?;
            let (room, excess) = (self.room(to, family), -self.room(node, family));
            let count = match (is_leaving, room > 0) {
                (true, true) => room,
                (true, false) => LEAVING_MAX as i64,
                (false, _) => room.min(excess).max(0),
            };
            let goes = |at: &Partition| at.family == family && (is_leaving || !self.pins.contains_key(at));
            let mut partitions: Vec<_> = self.owned(node).filter(goes).collect();
            partitions.sort_by_key(|at| score(node, at.number()));
            partitions.truncate(count as usize);
            (!partitions.is_empty()).then_some(Gift { to, partitions, is_needed: is_leaving })
        });
        let mut gift = gifts.next()?;
        if most > LEAVING_MAX {
            gift.partitions.extend(gifts.filter(|next| next.to == gift.to).flat_map(|next| next.partitions));
        }
        gift.partitions.truncate(most);
        Some(gift)
    }
}

#[cfg(test)]
mod tests;
