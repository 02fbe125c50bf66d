//! The rebalancer: keeps the directory current, removes dead nodes, acquires free partitions and starts moves.
//!
//! Every node runs this loop. The roster, which is the store's list of nodes, normally arrives with the heartbeat. A
//! round reads the store itself only after a change, or when another task suspects stale data (`refresh_roster`,
//! `refresh_owners`). An idle cluster therefore sends the store nothing but heartbeats.
//!
//! The loop writes the members and owners to the [`Directory`](super::directory::Directory), and
//! [`placement`](super::placement) decides which partitions to take or give away. A node is dead once its
//! [lease](crate::node::lease) has expired, and `bury_node` records that in the store. The store's API calls `NodeInfo`
//! a `card`, and `PlacementOverrides` `wishes`.

mod step_back;
mod takeover;

use super::directory::Moving;
use super::member::Member;
use super::node_info::{NodeInfo, PlacementOverrides};
use super::peer::Peer;
use super::placement::{self, NodeRole, PlacementTable};
use super::{moves, peer_status, timeouts};
use crate::supervision::{Role, Task};
use leasehold_backend::{NodeRow, Roster, StoreError, StoreResult, StretchedLeases};
use leasehold_core::ids::NodeId;
use leasehold_link::Link;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use takeover::Takeover;

/// The time that a new node has to publish its info.
const PUBLISH_WITHIN: Duration = Duration::from_secs(2);
/// The delay after a failed round, and the minimum interval between requested reads of the owners.
const PAUSE: Duration = Duration::from_millis(100);
/// The interval at which the roster is read while an unreachable peer owns partitions.
const ROSTER_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The state of the loop for one incarnation. All times are monotonic.
pub(super) struct Rebalancer {
    member: Arc<Member>,
    takeover: Takeover,
    /// The node info that was last written to the store.
    published: Option<NodeInfo>,
    /// Recognises dead nodes whose leases end far in the future, because the store's clock was set back.
    stretched_leases: StretchedLeases,
    /// When the request for the last applied roster was sent. Older rosters are ignored.
    roster_sent: Duration,
    /// When the partition owners were last read. `None` forces a read.
    owners_read: Option<Duration>,
    /// The earliest time at which another node's lease can expire. The roster is read again then.
    next_expiry: Option<Duration>,
    /// The time since which every peer has been unreachable.
    alone_since: Option<Duration>,
    /// The earliest time of the next attempt to acquire partitions.
    takes_again_at: Duration,
    /// The time of the next round.
    alarm: Option<Duration>,
    /// The members' roles in the last round, to detect a change.
    roles: BTreeMap<NodeId, NodeRole>,
    /// When each member without node info was first seen, or `None` once the warning is logged.
    without_info: BTreeMap<NodeId, Option<Duration>>,
    /// For each peer, the task that stays connected to it. Dropping the task stops it.
    listeners: BTreeMap<NodeId, Task>,
    move_runner: Arc<moves::MoveRunner>,
}

impl Rebalancer {
    /// `former_ids` are the node ids of this process's earlier incarnations.
    pub fn new(member: Arc<Member>, former_ids: BTreeSet<NodeId>) -> Self {
        let began = member.now();
        Self {
            takeover: Takeover::new(&member, former_ids),
            member,
            published: None,
            stretched_leases: StretchedLeases::default(),
            roster_sent: began,
            owners_read: None,
            next_expiry: Some(began),
            alone_since: None,
            takes_again_at: began,
            alarm: None,
            roles: BTreeMap::new(),
            without_info: BTreeMap::new(),
            listeners: BTreeMap::new(),
            move_runner: Arc::default(),
        }
    }

    /// Runs a round whenever the rebalancer is woken or its alarm is due. Never returns.
    pub async fn run(mut self) {
        let member = self.member.clone();
        let cluster = &member.cluster;
        let clock = &member.env().clock;
        loop {
            self.alarm = None;
            let round = self.round().await;
            cluster.has_begun.cancel();

            if let Err(error) = round {
                member.env().store_health.note(&error);
                // The failed call may have taken effect, so read the roster and the owners again.
                self.next_expiry = Some(member.now());
                self.owners_read = None;
                clock.sleep(PAUSE).await;
                continue;
            }

            tokio::select! {
                biased;
                () = cluster.wake.notified() => {}
                Some(()) = futures::future::OptionFuture::from(self.alarm.map(|at| clock.sleep_until(at))) => {}
            }
        }
    }

    /// Returns true if `at` has passed. Otherwise schedules a round for that time at the latest.
    fn is_due(&mut self, at: Duration) -> bool {
        let is_due = at <= self.member.now();
        if !is_due {
            self.alarm = Some(self.alarm.map_or(at, |alarm| alarm.min(at)));
        }
        is_due
    }

    /// Refreshes what may be stale, acquires free partitions, and starts at most one move.
    async fn round(&mut self) -> StoreResult<()> {
        let member = self.member.clone();
        let cluster = &*member.cluster;
        self.publish().await?;
        self.read_roster().await?;

        let may_be_stale = cluster.doubts_owners.load(Ordering::Acquire);
        if self.owners_read.is_none_or(|at| may_be_stale && self.is_due(at + PAUSE)) {
            cluster.doubts_owners.store(false, Ordering::Release);
            cluster.learn(member.store().owners().await?);
            self.owners_read = Some(member.now());
            cluster.knows_owners.store(true, Ordering::Release);
        }

        self.step_back_or_return();
        let table = self.table();
        self.take(&table).await?;
        self.give(&table);
        Ok(())
    }

    /// Writes this node's info to the store: at the start, and again when its state changes.
    async fn publish(&mut self) -> StoreResult<()> {
        let cluster = &self.member.cluster;
        let env = self.member.env();
        let leaving = cluster.is_leaving();
        let stepped_back = cluster.has_stepped_back();
        let unreachable = cluster.directory().unreachable_peers();
        let is_current = |info: &NodeInfo| {
            info.leaving == leaving && info.stepped_back == stepped_back && info.unreachable == unreachable
        };
        if self.published.as_ref().is_some_and(is_current) {
            return Ok(());
        }

        let options = &cluster.options;
        let up = self.member.now().saturating_sub(env.meters.started.0);
        let info = NodeInfo {
            process: cluster.process,
            started_at: env.time.now().minus(up.as_millis() as u64),
            address: options.address.clone(),
            http_address: options.http_address.clone(),
            label: options.label.clone(),
            zone: options.zone.clone(),
            weight: options.weight,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            protocol: leasehold_core::wire::PROTOCOL,
            rule: placement::RULE,
            record: leasehold_core::codec::RECORD_VERSION,
            writes: leasehold_core::codec::RECORD_VERSION,
            leaving,
            unreachable,
            stepped_back,
        };

        self.member.store().publish_card(self.member.incarnation.node, &info.encode()).await?;
        cluster.directory().members.insert(self.member.incarnation.node, Some(info.clone()));
        self.published = Some(info);
        Ok(())
    }

    /// Applies the roster from the last heartbeat, and reads a newer one if needed.
    async fn read_roster(&mut self) -> StoreResult<()> {
        let member = self.member.clone();
        let cluster = &*member.cluster;

        let from_heartbeat = cluster.heard.lock().take();
        if let Some((roster, sent, received)) = from_heartbeat {
            self.takeover.note_heartbeat(&member, sent, received);
            if sent > self.roster_sent && self.apply_roster(roster, sent, received).await? {
                self.takeover.confirm_departures(&member);
            }
        }

        let has_unreachable_owner = {
            let directory = cluster.directory();
            directory.unreachable_peers().into_iter().any(|node| directory.owned(node).next().is_some())
        };
        // Requested roster reads are not throttled, because a new peer's partitions must be reachable immediately.
        if cluster.doubts_roster.swap(false, Ordering::AcqRel)
            || self.next_expiry.is_some_and(|at| self.is_due(at))
            || has_unreachable_owner && self.is_due(self.roster_sent + ROSTER_POLL_INTERVAL)
        {
            let sent = member.now();
            let number = cluster.begin_roster();
            let roster = member.store().roster().await?;
            // Use the store's time in the roster to correct this node's own.
            member.env().time.measured(sent, roster.now);
            if self.apply_roster(roster, sent, member.now()).await? {
                self.takeover.note_departure(&member);
            }
            cluster.finish_roster(number);
            // The next round sets the alarms that follow from this roster.
            cluster.wake();
        }
        Ok(())
    }

    /// Removes the nodes whose lease has expired from the store, and puts the others into the directory. Returns
    /// true if a member has gone.
    async fn apply_roster(&mut self, roster: Roster, sent: Duration, received: Duration) -> StoreResult<bool> {
        let member = self.member.clone();
        let env = member.env();
        let own = member.incarnation.node;
        if !roster.members.iter().any(|one| one.row.node == own && one.row.lives_at(roster.now)) {
            // Our own lease has expired, so the next heartbeat ends this incarnation. Until then it must not remove
            // nodes or acquire partitions.
            member.engine.node.lease.iter().for_each(|lease| lease.doubted.notify_waiters());
            return Err(StoreError::busy("the node's lease has expired"));
        }

        let rows: Vec<NodeRow> = roster.members.iter().map(|one| one.row.clone()).collect();
        // These nodes have stopped their heartbeats, but look alive because the store's clock has jumped back.
        let silent = self.stretched_leases.dead(&rows, roster.now, sent, env.options.node_lease);
        let mut members = BTreeMap::from([(own, self.published.clone())]);
        let mut next_expiry = None::<Duration>;
        for one in roster.members.into_iter().filter(|one| one.row.node != own) {
            let node = one.row.node;
            let is_silent = silent.contains(&one.row.node);
            if (is_silent || !one.row.lives_at(roster.now)) && env.backend.bury_node(node, is_silent).await? {
                tracing::warn!(%node, "another node's lease has expired; its partitions can be taken over");
                continue;
            }

            // Convert the lease's expiry from the store's clock to this node's monotonic time.
            let at = received + Duration::from_millis(one.row.expires_at.since(roster.now) + 1);
            next_expiry = Some(next_expiry.map_or(at, |first| first.min(at)));
            members.insert(node, one.card.as_deref().and_then(NodeInfo::decode));
        }
        self.roster_sent = sent;
        self.next_expiry = next_expiry;

        // Unreadable overrides are reported, and then ignored so that they cannot stop the cluster.
        let overrides =
            PlacementOverrides::decode(roster.wishes.as_deref()).inspect_err(|error| env.store_health.note(error));
        self.warn_of_missing_info(&members);
        let has_departure = member.cluster.directory().members.keys().any(|node| !members.contains_key(node));
        self.update_members(members, overrides.unwrap_or_default());
        Ok(has_departure)
    }

    /// Warns once about each node that uses the store but has not joined the cluster.
    fn warn_of_missing_info(&mut self, members: &BTreeMap<NodeId, Option<NodeInfo>>) {
        let now = self.member.now();
        self.without_info.retain(|node, _| members.get(node) == Some(&None));
        for (node, _) in members.iter().filter(|(_, info)| info.is_none()) {
            // Allow some time, because a new node publishes its info just after it registers.
            let first_seen = self.without_info.entry(*node).or_insert(Some(now));
            if first_seen.take_if(|since| now >= *since + PUBLISH_WITHIN).is_some() {
                tracing::warn!(
                    %node,
                    "a node on this store is outside the cluster, so its partitions cannot be reached from here; it \
                     has no cluster.listen. Stop it, and start it as part of the cluster"
                );
            }
        }
    }

    /// Replaces the members, and keeps one listener for each peer.
    fn update_members(&mut self, members: BTreeMap<NodeId, Option<NodeInfo>>, overrides: PlacementOverrides) {
        let member = &self.member;
        let mut directory = member.cluster.directory();
        // A node has joined or left, so partitions have probably changed owner.
        if !directory.members.keys().eq(members.keys()) {
            self.owners_read = None;
        }

        let gone: Vec<_> = directory.peers.extract_if(.., |node, _| !members.contains_key(node)).collect();
        let has_gone = |previous_owner: &NodeId| gone.iter().any(|(node, _)| node == previous_owner);
        directory
            .moving
            .retain(|_, stage| !matches!(stage, Moving::Awaited { previous_owner, .. } if has_gone(previous_owner)));

        for (node, info) in &members {
            let is_new = *node != member.incarnation.node && !directory.peers.contains_key(node);
            let Some(info) = info.as_ref().filter(|_| is_new) else { continue };
            let link =
                Link::new(member.endpoint.clone(), *node, info.address.clone(), member.env().options.permit_wait);
            let is_other_zone = info.zone != member.cluster.options.zone;
            let peer = Arc::new(Peer::new(*node, info, is_other_zone, link));
            directory.peers.insert(*node, peer.clone());
            self.listeners
                .insert(*node, member.incarnation.tasks.hold(Role::Peer, peer_status::listen(member.clone(), peer)));
        }

        // Compare the newest record version in use before and after the update, so that the error is logged once.
        let before = directory.written().max(leasehold_core::codec::RECORD_VERSION);
        let former = std::mem::replace(&mut directory.members, members);
        directory.overrides = overrides;
        // This node has just read the roster with a valid lease, so it reaches the store.
        directory.is_shut_out = false;
        if directory.written() > before {
            tracing::error!(
                "another node writes records that this version cannot read, so this node is releasing its partitions; \
                 upgrade this node"
            );
        }
        drop(directory);

        for (node, peer) in gone {
            if let Some(Some(info)) = former.get(&node) {
                member.cluster.note_gone(member.env(), &peer, info);
            }
            self.listeners.remove(&node);
            peer.link.renew();
            member.dispatcher.forget_needs(node);
            member.cluster.changed.notify_waiters();
        }
        member.cluster.forget_returned();
    }

    /// Builds the current placement table. Any change of the members or their roles postpones rebalancing.
    fn table(&mut self) -> PlacementTable {
        let cluster = &self.member.cluster;
        let now = self.member.now();
        let mut directory = cluster.directory();
        directory.moving.retain(|_, stage| !matches!(stage, Moving::Awaited { until, .. } if *until <= now));
        directory.ownerless_since = (!directory.reaches_an_owner()).then(|| directory.ownerless_since.unwrap_or(now));
        let is_owner = directory.owned(self.member.incarnation.node).any(|owner| owner.partition.holds_executions());
        directory.owner_since = is_owner.then(|| directory.owner_since.unwrap_or(now));

        let roles = directory.roles();
        if roles != self.roles {
            self.roles = roles;
            directory.settles_at = now + cluster.options.settle;
            cluster.changed.notify_waiters();
        }
        directory.table(&self.member.env().options.partitions)
    }

    /// Acquires free partitions. Also re-acquires this node's own that have no actor, for example after a failed move.
    async fn take(&mut self, table: &PlacementTable) -> StoreResult<()> {
        let member = self.member.clone();
        let cluster = &*member.cluster;
        let env = member.env();
        let node = member.incarnation.node;

        let mut wanted = self.free_to_take(table);
        wanted.extend(table.owned(node).filter(|at| member.engine.router.routes().get(*at).is_none()));
        {
            // A move may have ended since the table was made.
            let directory = cluster.directory();
            let is_of_peer =
                |at| directory.owners.get(at).is_some_and(|owner| directory.peers.contains_key(&owner.node));
            wanted = wanted.iter().filter(|at| !directory.is_moving(**at) && !is_of_peer(*at)).copied().collect();
        }
        if wanted.is_empty() || !self.is_due(self.takes_again_at) {
            return Ok(());
        }

        // The new epoch is at least the current time in milliseconds.
        let epoch_floor = u64::try_from(env.time.now().0).unwrap_or(0);
        let taken = env.backend.take_partitions(node, member.incarnation.nonce, &wanted, epoch_floor).await?;
        member.note_taken(&taken).await;
        let (own, free): (Vec<_>, Vec<_>) = taken.iter().partition(|one| one.previous_owner == Some(node));
        member.serve(&own, "again").await;
        member.serve(&free, "free").await;

        // The delay also throttles the retries of a partition that fails to load.
        if taken.len() < wanted.len() || !own.is_empty() {
            self.takes_again_at = member.now() + PAUSE;
        }
        // Another node was faster, or this node's view is stale.
        if taken.len() < wanted.len() {
            self.owners_read = None;
            cluster.refresh_roster();
        }
        Ok(())
    }

    /// Starts the next move, unless one is under way. Moves that only balance wait until the membership has been stable
    /// for a while, and while an operator has paused rebalancing.
    fn give(&mut self, table: &PlacementTable) {
        let member = self.member.clone();
        let (settles_at, is_held) = {
            let directory = member.cluster.directory();
            (directory.settles_at, directory.overrides.hold.is_some())
        };
        let balances = !table.is_balanced() && !is_held && self.is_due(settles_at);

        let Some(backoffs) = self.move_runner.backoffs() else { return };
        let mut receivers = member.cluster.peers();
        receivers.retain(|peer| backoffs.get(&peer.node).is_none_or(|until| self.is_due(*until)));
        let receives = |node| receivers.iter().any(|peer| peer.node == node);

        let planned_move =
            table.to_give(timeouts::move_size(member.env()), member.incarnation.node, balances, receives);
        if let Some(planned_move) = planned_move
            && let Some(peer) = receivers.into_iter().find(|peer| peer.node == planned_move.to)
        {
            self.move_runner.start(&member, peer, planned_move);
        }
    }
}
