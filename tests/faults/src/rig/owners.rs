//! Reads the owners of the partitions from the store, and finds partitions that move back and forth.

use crate::Fallible;
use leasehold_actors::cluster::NodeInfo;
use leasehold_backend::{Backend, Owner};
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig, PartitionFamily};
use std::collections::BTreeMap;

/// The unburied nodes. Each has its seat, unless it is leaving or has no node info yet.
type Members = BTreeMap<NodeId, Option<usize>>;

/// The members and the owners at one moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Owners {
    members: Members,
    owners: BTreeMap<Partition, Owner>,
}

impl Owners {
    /// Reads the owners between two equal readings of the members.
    pub async fn read(store: &dyn Backend) -> Fallible<Self> {
        let membership = store.membership().ok_or("the store serves no cluster")?;
        let (mut before, mut owners) = (None, BTreeMap::new());
        loop {
            let roster = membership.roster().await?;
            let members: Members = roster.members.iter().map(|one| (one.row.node, seat(one.card.as_deref()))).collect();
            if before.as_ref() == Some(&members) {
                return Ok(Self { members, owners });
            }
            before = Some(members);
            owners = membership.owners().await?.into_iter().map(|owner| (owner.partition, owner)).collect();
        }
    }

    /// Returns the seat of a partition's owner.
    pub fn seat_of(&self, partition: Partition) -> Option<usize> {
        *self.members.get(&self.owners.get(&partition)?.node)?
    }

    /// Returns the partitions that a seat owns.
    pub fn of_seat(&self, seat: usize) -> impl Iterator<Item = Partition> {
        self.owners.keys().copied().filter(move |partition| self.seat_of(*partition) == Some(seat))
    }

    /// Returns true if so many seats own everything, and their shares of each family differ by at most one.
    pub fn is_balanced(&self, seats: usize, config: PartitionConfig) -> bool {
        let is_even = |family| {
            let counts = || (0..seats).map(|seat| self.of_seat(seat).filter(|at| at.family == family).count());
            counts().max() <= counts().min().map(|least| least + 1)
        };
        self.members.len() == seats
            && self.members.values().all(Option::is_some)
            && config.all().all(|partition| self.seat_of(partition).is_some())
            && [PartitionFamily::Flow, PartitionFamily::Budget, PartitionFamily::Quota].into_iter().all(is_even)
    }
}

fn seat(card: Option<&[u8]>) -> Option<usize> {
    NodeInfo::decode(card?).filter(|card| !card.leaving)?.label.strip_prefix("seat-")?.parse().ok()
}

/// Follows the owners of each partition for as long as the members stay the same.
#[derive(Debug, Default)]
pub struct Trails {
    members: Members,
    trails: BTreeMap<Partition, Vec<NodeId>>,
    /// The partitions that went back to an earlier owner.
    pub returned: Vec<Partition>,
}

impl Trails {
    /// Takes in the next reading.
    pub fn add(&mut self, now: &Owners) {
        for (partition, owner) in &now.owners {
            let trail = self.trails.entry(*partition).or_default();
            let has_moved = trail.last().is_some_and(|last| *last != owner.node);
            if now.members != self.members {
                trail.clear();
            }
            if has_moved && trail.contains(&owner.node) {
                self.returned.push(*partition);
            }
            if trail.last() != Some(&owner.node) {
                trail.push(owner.node);
            }
        }
        self.members.clone_from(&now.members);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    fn reading(members: &[u128], owner: u128) -> Owners {
        let (node, partition) = (|number| NodeId::from(Uuid::from_u128(number)), Partition::flow(0));
        Owners {
            members: members.iter().map(|number| (node(*number), Some(*number as usize))).collect(),
            owners: BTreeMap::from([(partition, Owner { partition, node: node(owner), epoch: 1 })]),
        }
    }

    #[test]
    fn a_return_counts_only_among_the_same_members() {
        let mut trails = Trails::default();
        for (members, owner) in [(&[1, 2][..], 1), (&[1, 2], 2), (&[1, 2, 3], 1), (&[1, 2, 3], 3)] {
            trails.add(&reading(members, owner));
        }
        assert_eq!(trails.returned, []);
        trails.add(&reading(&[1, 2, 3], 1));
        assert_eq!(trails.returned, [Partition::flow(0)]);
    }
}
