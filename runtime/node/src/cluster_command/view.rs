//! Reads the state of a cluster at one moment, for the subcommands of `leasehold cluster`.
//!
//! The store supplies the partitions' owners and the *roster*: the registered nodes and the operator's placement
//! overrides. Each live node can also be asked for its own report.

use super::CommandError;
use super::access::{Access, in_time, link, report};
use leasehold::cluster::ClusterReport;
use leasehold_actors::cluster::placement::{self, NodeRole, PlacementTable};
use leasehold_actors::cluster::{NodeInfo, PlacementOverrides};
use leasehold_backend::Owner;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::time::TimestampMs;
use leasehold_link::Endpoint;
use std::collections::BTreeMap;
use std::time::Duration;

/// The time between the two reports that give a node's rates.
const RATE_WINDOW: Duration = Duration::from_millis(500);

/// The digits of a node's id that are shown.
const SHORT_DIGITS: usize = 8;

/// The data that a view requests from the nodes, in addition to reading the store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Asking {
    /// Nothing. Only the store is read.
    Nobody,
    /// One report from each node.
    Reports,
    /// Two reports from each node, from which its throughput is computed.
    Rates,
}

/// A node that is registered in the store, and has not been marked as dead.
pub struct Member {
    pub node: NodeId,
    /// The addresses, weight and versions that the node has published, or `None` if it runs outside the cluster.
    pub card: Option<NodeInfo>,
    /// The rest of its lease; 0 once that has lapsed.
    pub lease_ms: u64,
    pub report: Option<ClusterReport>,
    /// The cause if it was asked and has not answered.
    pub silence: Option<String>,
    /// Its committed rows and forwarded commands per second.
    pub rates: Option<Rates>,
}

/// A node's throughput per second.
#[derive(Clone, Copy)]
pub struct Rates {
    pub rows: u64,
    pub forwarded: u64,
}

/// A cluster at one moment.
pub struct View {
    pub now: TimestampMs,
    pub config: PartitionConfig,
    /// The oldest first.
    pub members: Vec<Member>,
    pub owners: BTreeMap<Partition, Owner>,
    /// The operator's pins, drains and hold.
    pub wishes: PlacementOverrides,
    /// The store's format.
    pub format: u32,
    /// The placement among the live members.
    pub table: PlacementTable,
}

pub fn short(node: NodeId) -> String {
    node.to_string().chars().take(SHORT_DIGITS).collect()
}

/// Formats a partition as the command line accepts it: its family's prefix, a colon and its index.
pub fn spelled(partition: Partition) -> String {
    format!("{}:{}", partition.family.prefix(), partition.index)
}

/// Divides by 1000 and formats the result with one decimal. For example, 1500 with the unit `s` gives `1.5 s`.
pub fn tenths(thousandths: u64, unit: &str) -> String {
    format!("{}.{} {unit}", thousandths / 1000, thousandths % 1000 / 100)
}

impl Member {
    /// Returns its node info while its lease holds.
    pub fn live_info(&self) -> Option<&NodeInfo> {
        self.card.as_ref().filter(|_| self.lease_ms > 0)
    }

    /// Returns its name in a sentence.
    pub fn name(&self) -> String {
        let id = short(self.node);
        self.card.as_ref().map_or_else(|| format!("node {id}"), |info| format!("node {id} ({})", info.label))
    }

    /// Asks a live node for its report. For rates, it asks twice and compares the counters.
    async fn ask(&mut self, endpoint: &Endpoint, asking: Asking) {
        let Some(info) = self.live_info() else { return };
        let (link, clock) = (link(endpoint, self.node, &info.address), &endpoint.clock);
        let mut answer = report(&link).await;
        if let (Ok(first), Asking::Rates) = (answer.clone(), asking) {
            let began = clock.monotonic();
            clock.sleep(RATE_WINDOW).await;
            answer = report(&link).await;
            let ms = (clock.monotonic().saturating_sub(began).as_millis() as u64).max(1);
            let rate = |from: u64, to: u64| to.saturating_sub(from) * 1000 / ms;
            let rates = |last: &ClusterReport| Rates {
                rows: rate(first.rows, last.rows),
                forwarded: rate(first.forwarded, last.forwarded),
            };
            self.rates = answer.as_ref().ok().map(rates);
        }

        self.silence = answer.as_ref().err().cloned();
        self.report = answer.ok();
    }
}

impl View {
    pub async fn read(access: &Access, asking: Asking) -> Result<Self, CommandError> {
        // Read the owners first. An owner that the roster lacks has then really gone, and has not just joined.
        let owners = in_time(access.store().owners()).await?;
        let roster = in_time(access.store().roster()).await?;
        let format = access.format().await?;
        let owners: BTreeMap<_, _> = owners.into_iter().map(|owner| (owner.partition, owner)).collect();
        // The nodes ignore unreadable placement overrides too, and the next change replaces them.
        let overrides = PlacementOverrides::decode(roster.wishes.as_deref()).unwrap_or_default();

        let member = |one: &leasehold_backend::Member| Member {
            node: one.row.node,
            card: one.card.as_deref().and_then(NodeInfo::decode),
            lease_ms: one.row.expires_at.since(roster.now),
            report: None,
            silence: None,
            rates: None,
        };
        let mut members: Vec<_> = roster.members.iter().map(member).collect();

        // Compute each live node's share of the partitions, with the placement code that the nodes use.
        let live = members.iter().filter(|one| one.lease_ms > 0);
        let roles = live.map(|one| (one.node, NodeRole::of(one.node, one.card.as_ref(), &overrides))).collect();
        let pins = placement::pins(&overrides, members.iter().filter_map(|one| Some((one.node, one.live_info()?))));
        let owner_of = |at| owners.get(&at).map(|owner| owner.node);
        let process_of = |node| Some(members.iter().find(|one| one.node == node)?.card.as_ref()?.process);
        let table = PlacementTable::new(&access.partitions, roles, owner_of, process_of, pins);

        members.sort_by_key(|one| one.card.as_ref().map(|info| info.started_at));
        if asking != Asking::Nobody {
            let endpoint = access.endpoint().await?;
            futures::future::join_all(members.iter_mut().map(|one| one.ask(&endpoint, asking))).await;
        }
        Ok(Self { now: roster.now, config: access.partitions, members, owners, wishes: overrides, format, table })
    }

    pub fn member(&self, node: NodeId) -> Option<&Member> {
        self.members.iter().find(|one| one.node == node)
    }

    /// Counts the partitions that the store lists for a node.
    pub fn owned(&self, node: NodeId) -> usize {
        self.owners.values().filter(|owner| owner.node == node).count()
    }

    /// Returns true if the placement gives this node a share of the partitions.
    pub fn is_sharing(&self, node: NodeId) -> bool {
        matches!(self.table.role(node), Some(NodeRole::Sharing(_)))
    }

    /// Returns true if there are members with a weight above 0, and all their leases have expired.
    pub fn has_lapsed(&self) -> bool {
        let weighs = |one: &&Member| one.card.as_ref().is_some_and(|info| info.weight > 0.0);
        self.members.iter().filter(weighs).map(|one| one.lease_ms).max() == Some(0)
    }

    pub fn reports(&self) -> impl Iterator<Item = &ClusterReport> {
        self.members.iter().filter_map(|one| one.report.as_ref())
    }

    /// Returns the word for a member's state.
    pub fn state(&self, member: &Member) -> &'static str {
        let is_drained = self.wishes.drained.contains(&member.node);
        match &member.card {
            _ if member.lease_ms == 0 => "lapsed",
            None => "outside",
            Some(info) if info.leaving => "leaving",
            Some(_) if is_drained && self.owned(member.node) > 0 => "draining",
            Some(_) if is_drained => "drained",
            Some(_) if member.silence.is_some() => "silent",
            Some(info) if info.weight <= 0.0 => "forwarding",
            Some(_) => "serving",
        }
    }

    /// Finds the live member with this label, address or start of an id.
    pub fn find(&self, name: &str) -> Result<(&Member, &NodeInfo), CommandError> {
        let live = self.members.iter().filter_map(|one| Some((one, one.live_info()?)));
        let (name, start) = (name.trim(), name.trim().to_ascii_lowercase());
        let mut found: Vec<_> = live.clone().filter(|(_, info)| info.label == name || info.address == name).collect();
        if found.is_empty() && !start.is_empty() {
            found.extend(live.filter(|(one, _)| one.node.to_string().starts_with(&start)));
        }
        match found[..] {
            [one] => Ok(one),
            [] => Err(CommandError::Refused(format!(
                "no live node has the label, address or id {name:?}; `leasehold cluster` lists them"
            ))),
            _ => {
                let ids: Vec<_> = found.iter().map(|(one, _)| short(one.node)).collect();
                Err(CommandError::Refused(format!(
                    "{name:?} matches several nodes; use one of these ids: {}",
                    ids.join(", ")
                )))
            }
        }
    }
}
