//! Causes the faults and planned events of a cluster. Each ends by itself, or with the storm.

use super::process::Process;
use super::traps::Trap;
use super::{Cluster, NEWS_TIME, NODE_LEASE, NODES_MAX, NODES_MIN};
use futures::FutureExt;
use leasehold_actors::cluster::PlacementOverrides;
use leasehold_actors::cluster::placement::RULE;
use leasehold_actors::env::observer::MoveStep;
use leasehold_backend::{Clock, Membership};
use leasehold_core::ids::NodeId;
use leasehold_memory::Rates;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The kinds of fault and planned event that only a cluster has.
pub const CLUSTER_FAULTS: &[&str] = &[
    "clock_hour_apart",
    "giver_dies_accepted",
    "giver_dies_consented",
    "giver_dies_loaded",
    "giver_dies_offering",
    "giver_dies_released",
    "giver_dies_taken",
    "move_severed",
    "move_stalls",
    "newer_rule",
    "node_drained",
    "node_freezes",
    "node_joins",
    "node_leaves",
    "pipe_cut",
    "pipe_one_way",
    "pipe_severed",
    "pipe_slow",
    "receiver_dies_accepted",
    "receiver_dies_consented",
    "receiver_dies_loaded",
    "receiver_dies_offering",
    "receiver_dies_released",
    "receiver_dies_taken",
    "store_gone",
    "store_hangs",
];

/// A store that refuses every call.
const GONE: Rates = Rates { commit_busy: 1.0, heartbeat_busy: 1.0, read_busy: 1.0, ownership_busy: 1.0, ..Rates::NONE };

/// The length of a drain. It outlasts a heartbeat, with which the nodes read it.
const DRAIN_MS: u64 = 1400;

/// The time in which a node finds a peer doubtful.
const DOUBT_TIME: Duration = Duration::from_secs(2);

/// The faults in force.
#[derive(Default)]
pub(super) struct Weather {
    pub rates: Rates,
    /// The time of a packet on a sound link.
    pub latency_ms: u64,
    pub is_stormy: bool,
    /// Ends all faults in force.
    pub over: CancellationToken,
    pub trap: Option<(MoveStep, Trap)>,
    /// The time until which some node's calls to the store hang.
    pub hangs_until: Duration,
    /// The time at which the store's clock last jumped ahead, which can end the leases of all nodes.
    pub jumped_at: Duration,
    is_store_gone: bool,
    is_draining: bool,
}

impl Cluster {
    /// Lets the store fail at these rates, and causes an event every few seconds.
    pub fn storm(self: &Arc<Self>, rates: Rates) {
        self.ledger.lock().planned_since = None;
        let (cluster, mut weather) = (self.clone(), self.weather.lock());
        (weather.rates, weather.is_stormy) = (rates, true);
        tokio::spawn(weather.over.clone().run_until_cancelled_owned(async move {
            while !cluster.weather.lock().over.is_cancelled() {
                let pause = Duration::from_millis(200 + cluster.below(3000));
                cluster.clock.sleep(pause).await; // tidy: sleep because time is virtual
                cluster.revive();
                cluster.stir();
            }
        }));
        drop(weather);
        self.apply_rates();
    }

    fn stir(self: &Arc<Self>) {
        let ms = 300 + self.below(5000);
        let Some(process) = self.any(&self.open()) else { return };
        match self.below(16) {
            0..=4 => self.disturb_link(ms),
            5 | 6 => self.freeze(process, ms),
            7 => self.hang_store("store_hangs", process, ms),
            8 => self.lose_store(),
            9 => self.join(),
            10 => self.leave_any(),
            11 => self.drain(),
            12 | 13 => self.crash_in_move(),
            _ => self.disturb_move(),
        }
    }

    /// Ends a fault after a time, or with the storm.
    fn later(self: &Arc<Self>, ms: u64, end: impl FnOnce(&Self) + Send + 'static) {
        let (cluster, over) = (self.clone(), self.weather.lock().over.clone());
        let time = self.clock.sleep(Duration::from_millis(ms)); // tidy: sleep because time is virtual
        tokio::spawn(async move {
            over.run_until_cancelled(time).await;
            end(&cluster);
        });
    }

    pub(super) fn apply_rates(&self) {
        let weather = self.weather.lock();
        for process in self.living() {
            process
                .backend
                .faults()
                .random(if weather.is_store_gone { GONE } else { weather.rates }, self.dice.clone());
        }
    }

    /// Ends the faults of all links. Frozen processes stay frozen.
    pub(super) fn heal(&self) {
        self.pipes.heal();
        self.living()
            .iter()
            .filter(|process| process.clock.stands())
            .for_each(|process| self.pipes.freeze(&process.address));
        let (latency_ms, addresses) = (self.weather.lock().latency_ms, 0..2 * NODES_MAX);
        for from in addresses.clone().filter(|_| latency_ms > 0) {
            addresses
                .clone()
                .for_each(|to| self.pipes.delay(&format!("node-{from}"), &format!("node-{to}"), latency_ms));
        }
        self.unsettle(NEWS_TIME);
    }

    /// Cuts, slows or severs the link between any two nodes.
    pub(super) fn disturb_link(self: &Arc<Self>, ms: u64) {
        let mut living = self.living();
        let Some(one) = self.any(&living) else { return };
        living.retain(|other| other.address != one.address);
        let Some(other) = self.any(&living) else { return };
        let (from, to) = (&one.address, &other.address);
        let kind = match self.below(4) {
            0 => return self.sever("pipe_severed", &one, &other),
            1 => {
                self.pipes.cut(from, to);
                self.pipes.cut(to, from);
                "pipe_cut"
            }
            2 => {
                self.pipes.cut(from, to);
                "pipe_one_way"
            }
            _ => {
                self.pipes.delay(from, to, self.below(900));
                self.pipes.delay(to, from, self.below(100));
                "pipe_slow"
            }
        };
        self.note(kind, &format!("{from} {to} for {ms} ms"));
        self.unsettle(DOUBT_TIME);
        self.later(ms, Self::heal);
    }

    pub(super) fn sever(&self, kind: &'static str, one: &Process, other: &Process) {
        self.note(kind, &format!("{} {}", one.address, other.address));
        self.pipes.sever(&one.address, &other.address);
        self.unsettle(NEWS_TIME);
    }

    fn freeze(self: &Arc<Self>, process: Arc<Process>, ms: u64) {
        self.note("node_freezes", &format!("{} for {ms} ms", process.address));
        process.freeze(&self.pipes, self.now() + Duration::from_millis(ms));
        self.later(ms, move |cluster| process.thaw(&cluster.pipes));
    }

    /// Holds back one node's calls to the store. Its links go on.
    pub(super) fn hang_store(self: &Arc<Self>, kind: &'static str, process: Arc<Process>, ms: u64) {
        self.note(kind, &format!("{} for {ms} ms", process.address));
        let mut weather = self.weather.lock();
        weather.hangs_until = weather.hangs_until.max(self.now() + Duration::from_millis(ms));
        drop(weather);
        process.backend.freeze();
        self.later(ms, move |_| {
            if !process.clock.stands() {
                process.backend.thaw();
            }
        });
    }

    /// Records that the store's clock has jumped ahead.
    pub fn note_jump(&self, ms: i64) {
        self.trace(format_args!("the clock jumps by {ms} ms"));
        self.weather.lock().jumped_at = self.now();
    }

    /// Lets the store refuse every call for longer than the lease.
    fn lose_store(self: &Arc<Self>) {
        if std::mem::replace(&mut self.weather.lock().is_store_gone, true) {
            return;
        }
        let ms = NODE_LEASE.as_millis() as u64 + 100 + self.below(1500);
        self.note("store_gone", &format!("for {ms} ms"));
        self.apply_rates();
        self.later(ms, |cluster| {
            cluster.weather.lock().is_store_gone = false;
            cluster.apply_rates();
        });
    }

    /// Adds a node, unless the cluster is full.
    pub(super) fn join(self: &Arc<Self>) {
        if self.nodes.lock().wanted < NODES_MAX {
            self.nodes.lock().wanted += 1;
            self.note("node_joins", "");
            self.revive();
        }
    }

    /// Lets any node leave. In the smallest cluster a new one replaces it, as in a rolling restart.
    pub(super) fn leave_any(self: &Arc<Self>) {
        let open = self.open();
        let Some(process) = self.any(&open).filter(|_| open.len() > 1) else { return };
        self.leave(process);
        let wanted = self.nodes.lock().wanted;
        self.nodes.lock().wanted = (wanted - 1).max(NODES_MIN);
        self.revive();
    }

    /// Drains a node that owns partitions, for a while.
    pub(super) fn drain(self: &Arc<Self>) {
        let mut owners = self.open();
        owners.retain(|process| process.engine.get().is_some_and(|at| !at.router().routes().served().is_empty()));
        let Some(process) = self.any(&owners) else { return };
        if !std::mem::replace(&mut self.weather.lock().is_draining, true) {
            self.note("node_drained", &process.address);
            self.wish_drained(process.node());
            self.later(DRAIN_MS, |cluster| {
                cluster.weather.lock().is_draining = false;
                cluster.wish_drained(None);
            });
        }
    }

    fn wish_drained(&self, node: Option<NodeId>) {
        let change = PlacementOverrides::change(&self.inspector, |wishes| wishes.drained = node.into_iter().collect());
        change.now_or_never().and_then(Result::ok).expect("nothing goes wrong here");
        self.unsettle(NEWS_TIME);
    }

    /// Rewrites a node's info as a later program would: with a higher rule, and a field that nobody knows.
    pub(super) async fn name_newer_rule(&self, process: &Process) {
        let roster = self.inspector.roster().await.expect("nothing goes wrong here");
        let Some(member) = roster.members.iter().find(|member| Some(member.row.node) == process.node()) else { return };
        let Some(card) = &member.card else { return };
        let mut card: serde_json::Value = serde_json::from_slice(card).expect("a card is JSON");
        (card["rule"], card["rack"]) = ((RULE + 1).into(), "r7".into());
        self.inspector
            .publish_card(member.row.node, card.to_string().as_bytes())
            .await
            .expect("nothing goes wrong here");
        self.note("newer_rule", &process.address);
    }
}
