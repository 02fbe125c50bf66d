//! Tests placement on a simulated cluster, with fixed examples and with seeded random membership changes.

use super::*;
use leasehold_backend::{Entropy, SeededEntropy};

struct World {
    config: PartitionConfig,
    roles: BTreeMap<NodeId, NodeRole>,
    owners: BTreeMap<Partition, NodeId>,
    pins: BTreeMap<Partition, NodeId>,
    entropy: SeededEntropy,
}

impl World {
    fn new(seed: u64, config: PartitionConfig) -> Self {
        let (roles, owners, pins) = Default::default();
        Self { config, roles, owners, pins, entropy: SeededEntropy::new(seed) }
    }

    fn random_below(&self, bound: usize) -> usize {
        (self.entropy.next_u64() % bound as u64) as usize
    }

    fn join(&mut self, weight: u32) -> NodeId {
        let node = NodeId::from_uuid(self.entropy.uuid());
        self.roles.insert(node, NodeRole::Sharing(weight));
        node
    }

    fn table(&self) -> PlacementTable {
        let owner_of = |at| self.owners.get(&at).copied();
        PlacementTable::new(&self.config, self.roles.clone(), owner_of, |_| None, self.pins.clone())
    }

    /// Lets the nodes act in random order until none has anything to take or give. Returns the partitions that moved.
    fn converge(&mut self, balances: bool) -> Vec<Partition> {
        let mut moved = Vec::new();
        loop {
            let table = self.table();
            let mut steps = Vec::new();
            for &node in self.roles.keys() {
                steps.push((node, table.to_take(node, TakeScope::Own), false));
                steps.extend(
                    table
                        .to_give(MOVE_SIZE_MAX, node, balances, |_| true)
                        .map(|planned_move| (planned_move.to, planned_move.partitions, true)),
                );
            }
            steps.retain(|(_, partitions, _)| !partitions.is_empty());
            if steps.is_empty() {
                return moved;
            }

            let (to, partitions, is_move) = steps.swap_remove(self.random_below(steps.len()));
            assert!(!is_move || partitions.len() <= MOVE_SIZE_MAX);
            moved.extend(partitions.iter().filter(|_| is_move));
            assert!(moved.len() <= self.config.all().count(), "the moves do not end");
            self.owners.extend(partitions.into_iter().map(|at| (at, to)));
        }
    }

    fn flows(&self) -> Vec<usize> {
        let table = self.table();
        let count = |node: &NodeId| table.owned(*node).filter(|at| at.holds_executions()).count();
        let mut counts: Vec<_> = self.roles.keys().map(count).collect();
        counts.sort_unstable();
        counts
    }
}

fn three_nodes() -> (World, [NodeId; 3]) {
    let mut world = World::new(1, PartitionConfig::default());
    let nodes = [(); 3].map(|()| world.join(1000));
    world.converge(false);
    (world, nodes)
}

#[test]
fn a_fourth_node_gets_a_quarter_and_only_once_the_cluster_has_settled() {
    let (mut world, _) = three_nodes();
    assert_eq!(world.flows(), [85, 85, 86]);
    world.join(1000);
    assert_eq!(world.converge(false), []);
    assert_eq!(world.converge(true).iter().filter(|at| at.holds_executions()).count(), 64);
    assert_eq!(world.flows(), [64; 4]);
}

#[test]
fn shares_follow_the_weights() {
    let mut world = World::new(1, PartitionConfig::default());
    for weight in [500, 1500, 2000] {
        world.join(weight);
    }
    world.converge(false);
    assert_eq!(world.flows(), [32, 96, 128]);
}

#[test]
fn a_node_out_of_reach_keeps_its_partitions_and_gets_none() {
    let (mut world, [fixed, leaving, _]) = three_nodes();
    let before: Vec<_> = world.table().owned(fixed).collect();
    world.roles.extend([(fixed, NodeRole::Fixed), (leaving, NodeRole::Leaving)]);
    world.converge(true);
    assert_eq!(world.table().owned(fixed).collect::<Vec<_>>(), before);
    assert_eq!(world.table().owned(leaving).count(), 0);
}

#[test]
fn the_claim_on_free_partitions_grows_with_each_turn() {
    let (mut world, [dead, node, _]) = three_nodes();
    world.roles.remove(&dead);
    let table = world.table();
    let [own, share, all] = [TakeScope::Own, TakeScope::Share, TakeScope::All].map(|scope| table.to_take(node, scope));
    assert_eq!(own.len(), table.share(node) - table.owned(node).count());
    assert!(share.len() == own.len() && share != own);
    assert_eq!(all, table.free().collect::<Vec<_>>());
}

#[test]
fn a_pinned_partition_moves_at_once_and_leaves_with_its_node() {
    let (mut world, [one, two, _]) = three_nodes();
    let partition = world.table().owned(one).next().unwrap();
    world.pins.insert(partition, two);
    assert_eq!(world.converge(false), [partition]);
    world.converge(true);
    assert_eq!(world.owners[&partition], two);
    world.roles.insert(two, NodeRole::Leaving);
    world.converge(false);
    assert_ne!(world.owners[&partition], two);
}

#[test]
fn any_change_of_members_ends_in_balance_with_each_partition_moved_at_most_once() {
    for seed in 0..60 {
        let mut world = World::new(seed, PartitionConfig::default());
        let [flow, budget, quota] = [70, 6, 6].map(|most| 1 + world.random_below(most) as u16);
        world.config =
            PartitionConfig { num_flow_partitions: flow, num_budget_partitions: budget, num_quota_partitions: quota };
        for _ in 0..12 {
            let node = world.roles.keys().nth(world.random_below(8)).copied().filter(|_| world.roles.len() > 1);
            let before = world.owners.clone();
            let leaves = world.random_below(2) == 0;
            match node {
                Some(node) if leaves => drop(world.roles.insert(node, NodeRole::Leaving)),
                Some(node) => drop(world.roles.remove(&node)),
                None => drop(world.join(1 + 700 * world.random_below(4) as u32)),
            }

            let mut moved = world.converge(true);
            let count = moved.len();
            moved.sort_unstable();
            moved.dedup();
            assert_eq!(moved.len(), count, "seed {seed}");
            assert!(world.table().is_balanced() && world.table().free().next().is_none(), "seed {seed}");

            if let Some(gone) = node {
                let stayed = |(at, owner): (&Partition, &NodeId)| *owner == gone || world.owners[at] == *owner;
                assert!(before.iter().all(stayed), "seed {seed}: a partition of a staying node has moved");
                world.roles.remove(&gone);
            }
        }
    }
}
