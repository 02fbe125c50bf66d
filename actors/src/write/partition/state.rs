//! Holds the state of a partition actor and updates it for each message and staged change.

use super::commit::history::History;
use super::commit::hot::Hot;
use super::commit::isolation::Isolation;
use super::commit::ledger::Ledger;
use super::commit::release::{Release, Waiting};
use super::leases::table::LeaseTable;
use super::parked::{Handover, Parked};
use super::reconcilers::flows_left::FlowsLeft;
use super::reconcilers::generated_keys::GeneratedKeys;
use super::reconcilers::outbound::Outbound;
use super::reconcilers::retention::Unreported;
use super::scanners::backlog::Backlog;
use super::scanners::loads::Loads;
use super::scanners::ready::Ready;
use super::scanners::sweep::Rebasing;
use super::scanners::timers::Timers;
use super::{ClaimRequest, ClaimSink, Listener, PartitionArgs, PartitionMsg, Watcher};
use crate::env::Env;
use crate::env::cache::CachePart;
use crate::env::failure_log;
use crate::env::read_order::LaneTicket;
use crate::node::lease::NodeLease;
use crate::shared::hub::EventHub;
use crate::write::commit_queue::{Client, CommitterHandle};
use crate::write::dispatcher::DispatcherHandle;
use crate::write::slot::{COMMIT_BYTES, Slot, blob_bytes};
use leasehold_core::decision::ChangeSet;
use leasehold_core::ids::{LaneId, NodeId};
use leasehold_core::partition::Partition;
use leasehold_core::record::{Execution, Record};
use leasehold_core::time::TimestampMs;
use ractor::ActorRef;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// The state of a partition actor.
pub struct State {
    pub(super) env: Arc<Env>,
    pub(super) router: crate::write::router::Router,
    pub(super) outbound: Outbound,
    pub(super) node: NodeId,
    pub(super) node_lease: Arc<NodeLease>,
    pub(super) nonce: u64,
    pub(super) partition: Partition,
    pub(super) myself: ActorRef<PartitionMsg>,
    pub(super) committer: CommitterHandle,
    pub(super) dispatcher: DispatcherHandle,
    pub(super) events: EventHub,
    _log: crate::shared::logs::Owned,

    pub(super) slot: Arc<Slot>,
    /// The turn of a slot that has something, until the committer is told.
    pub(super) unannounced: Option<u64>,
    pub(super) life: u64,
    /// The epoch with which this life began.
    pub(super) loaded_epoch: u64,
    pub(super) recovered: bool,
    pub(super) lost: bool,
    pub(super) reload_asked: bool,
    pub(super) handover: Handover,
    /// The life that ends for a reload once its changes are durable.
    pub(super) closing_life: u64,
    /// Is issued at the first request.
    pub(super) tenure: Option<crate::apps::tenure::Issued>,
    /// A new epoch has to be taken before this life begins.
    pub(super) retake: bool,
    pub(super) first_life_is_empty: bool,
    pub(super) durable: u64,
    /// The commit of the latest staged change, and its bytes of payloads and results.
    pub(super) last_staged: u64,
    pub(super) staged_bytes: usize,
    /// A commit that has all the bytes it may have. Commands wait until it is durable.
    pub(super) crowded_commit: Option<u64>,
    /// Puts the read of the head before others, because a caller waits.
    pub(super) hurry: CancellationToken,
    pub(super) rebasing: Rebasing,

    pub(super) unreported: Unreported,
    pub(super) hot: Hot,
    pub(super) ledger: Ledger,
    pub(super) history: History,
    pub(super) generated_keys: GeneratedKeys,
    pub(super) waiting: Waiting,
    pub(super) parked: VecDeque<Parked>,
    pub(super) loads: Loads,
    pub(super) isolation: Isolation,
    pub(super) watchers: BTreeMap<Uuid, Vec<Watcher>>,

    pub(super) ready: Ready,
    pub(super) backlog: Backlog,
    /// Held until the lane is read, and then until the dispatcher knows the result.
    pub(super) tickets: BTreeMap<LaneId, LaneTicket>,
    pub(super) tickets_done: Vec<LaneTicket>,

    pub(super) timers: Timers,
    pub(super) flows: FlowsLeft,
    pub(super) leases: LeaseTable,
}

impl State {
    /// The state of an actor that starts.
    pub(super) fn new(myself: ActorRef<PartitionMsg>, args: PartitionArgs) -> Self {
        let cache = CachePart::new(args.env.cache.clone());
        let partition = args.taken.partition;
        let hot = if args.taken.previous_owner.is_none() { Hot::of_nothing(cache) } else { Hot::new(cache) };
        let share = args.env.cache.backlog_share(args.env.options.partitions.num_flow_partitions);
        Self {
            hot: hot.in_store(args.env.options.partitions),
            loaded_epoch: args.taken.epoch,
            slot: Arc::new(Slot::new(partition, args.taken.epoch, args.nonce)),
            unreported: Unreported::new(&args.env, partition, args.taken.previous_owner.is_some()),
            unannounced: None,
            _log: args.env.log.own(&args.taken, args.env.time.now()),
            ledger: Ledger::new(&args.env, &args.taken),
            ready: Ready::new(&args.env.options),
            backlog: Backlog::new(share),
            history: History::new(args.taken.time),
            generated_keys: GeneratedKeys::default(),
            timers: Timers::new(args.env.options.due_window),
            env: args.env,
            router: args.router,
            outbound: Outbound::default(),
            node: args.node,
            node_lease: args.node_lease,
            nonce: args.nonce,
            partition,
            myself,
            committer: args.committer,
            dispatcher: args.dispatcher,
            events: args.events,
            life: 1,
            recovered: false,
            lost: false,
            reload_asked: false,
            handover: Handover::default(),
            tenure: None,
            closing_life: 0,
            retake: false,
            first_life_is_empty: args.taken.previous_owner.is_none(),
            durable: 0,
            last_staged: 0,
            staged_bytes: 0,
            crowded_commit: None,
            hurry: CancellationToken::new(),
            rebasing: Rebasing::default(),
            waiting: Waiting::default(),
            parked: VecDeque::new(),
            loads: Loads::default(),
            isolation: Isolation::default(),
            watchers: BTreeMap::new(),
            tickets: BTreeMap::new(),
            tickets_done: Vec::new(),
            flows: FlowsLeft::default(),
            leases: LeaseTable::default(),
        }
    }

    /// Returns true if this actor has lost the partition.
    pub(super) fn is_lost(&self) -> bool {
        self.lost
    }

    /// Handles one message.
    pub(super) fn handle(&mut self, mut message: PartitionMsg) {
        // It is held until the committer knows of this claim.
        let _round = if let PartitionMsg::Claim(request, _) = &mut message { request.round.take() } else { None };
        match message {
            PartitionMsg::Commands(submits) => {
                for submit in submits {
                    self.accept(submit);
                }
            }
            PartitionMsg::Claim(request, sink) => self.claim_as_asked(request, sink),
            PartitionMsg::Loaded { keys, blobs, result, life } => self.loaded(keys, blobs, result, life),
            PartitionMsg::ReadAhead { number, wanted, result } => self.read_ended(number, &wanted, result),
            PartitionMsg::ReadyScanned { group, asked, result, life } => {
                self.ready_scanned(&group, asked, result, life);
            }
            PartitionMsg::DueScanned { asked, result, life } => self.due_scanned(asked, result, life),
            PartitionMsg::Recovered { result, life } => self.recovered(result, life),
            PartitionMsg::Settled { commit, settled, life } => self.settled(commit, settled, life),
            PartitionMsg::Swept { result, round } => self.rebasing.scanned(result, round),
            PartitionMsg::ReadLanes(tickets) => tickets.into_iter().for_each(|ticket| self.read_lane(ticket)),
            PartitionMsg::Routed => self.open_wanted(),
            PartitionMsg::Give(port) => self.handover.port = Some(port),
            PartitionMsg::Tenure(port) => self.issue_tenure(port),
            PartitionMsg::Reload => self.reload_asked = true,
            PartitionMsg::Census { page, edge, port } => {
                self.ledger.page(page, edge);
                port.send(()).unwrap_or_default();
            }
            PartitionMsg::Stuck(port) => port.send(self.stuck()).unwrap_or_default(),
            PartitionMsg::Outlook(port) => drop(port.send(self.outlook())),
            PartitionMsg::Errand { news, life } => self.request_ended(*news, life),
            PartitionMsg::SetAside(full) => self.set_aside(&full),
            PartitionMsg::Tick => self.tick(),
            PartitionMsg::Advance => self.flows.turn_came(),
            // Whoever asked may have gone.
            PartitionMsg::LeaseExpiresAt(id, port) => {
                let promised = if self.recovered { self.leases.promised_until(id) } else { None };
                // Whoever asked may have gone.
                port.send(promised).unwrap_or_default();
            }
            PartitionMsg::ClaimedBefore(request, port) => self.claimed_before(request, port),
            PartitionMsg::Watch(id, port) => self.watch(id, port),
            PartitionMsg::Advertise => {
                // It follows each heartbeat, which may have found a step of the clock.
                self.moment();
                self.rebasing.stall(false);
                self.clear_delivered();
                // A lost offer thus costs nothing for long.
                self.dispatcher.offer(self.partition, self.ready.told_heads());
                // Others may need the room of a partition that is idle.
                self.make_room();
                self.tidy_up();
            }
            #[cfg(any(test, feature = "chaos"))]
            PartitionMsg::Panic => panic!("asked to"),
        }
        loop {
            self.review_tenure();
            self.hand_over();
            self.reload_if_asked();
            self.sweep();
            self.run_alone();
            self.advance_flows();
            self.load_wanted();
            self.refill();
            let claims = self.offer();
            if claims.is_empty() {
                break;
            }
            for (mut request, sink) in claims {
                request.round = None;
                self.claim_as_asked(request, sink);
            }
        }
        self.tickets_done.clear();
        self.hot.count_backlog(self.backlog.bytes());
        if !(self.recovered || self.parked.is_empty() && self.isolation.first_deadline().is_none()) {
            self.hurry.cancel();
        }
        self.run_requests();
        self.announce();
        self.set_alarm();
    }

    /// Drops and stores what has gathered since the last heartbeat.
    fn tidy_up(&mut self) {
        self.backlog.drop_unused(self.env.clock.monotonic());
        let may_write = self.recovered && !self.lost && !self.isolation.is_active() && !self.env.backend.is_full();
        if may_write && self.env.options.automatic {
            let now = self.env.time.now();
            let timer = self.generated_keys.timer_if_due(self.partition, now);
            let changes: Vec<_> = timer.into_iter().chain(self.history.renew(&self.env, &self.ledger, now)).collect();
            if !changes.is_empty() {
                self.stage(ChangeSet { changes, ..ChangeSet::default() }, now);
            }
        }
    }

    /// Stages changes and brings everything derived from records up to date.
    /// Returns the commit they go out with.
    pub(super) fn stage(&mut self, mut changes: ChangeSet, time: TimestampMs) -> u64 {
        self.give_rounds(&mut changes, time);
        self.history.follow(&mut changes);
        self.generated_keys.follow(&self.env, self.partition, &mut changes, time);
        let records = changes.changes.clone();
        let blobs = changes.blobs.clone();
        let heard = self.events.is_heard();
        let told = changes.events.iter().filter(|entry| heard && !entry.facts.is_empty());
        let events: Vec<_> = told.map(|entry| entry.event.clone()).collect();
        self.outbound.outbox.pack(&mut changes, &self.slot, &self.env.options.partitions);
        leasehold_core::mailbox::thin_events(&mut changes);
        let staged = self.slot.stage(changes, time);
        let derived = ChangeSet { changes: records, blobs, ..ChangeSet::default() };
        if std::mem::replace(&mut self.last_staged, staged.commit) != staged.commit {
            self.staged_bytes = 0;
        }
        self.staged_bytes += blob_bytes(&derived);
        if self.staged_bytes >= COMMIT_BYTES {
            self.crowded_commit = Some(staged.commit);
        }
        self.hot.stage(&derived, staged.commit);
        self.backlog.follow(&derived, staged.commit);
        self.outbound.staged(&derived, staged.commit);
        self.env.search.follow(self.partition, &derived);
        for change in &derived.changes {
            let old = change.old.as_ref().and_then(Record::as_execution);
            let new = change.new.as_ref().and_then(Record::as_execution);
            self.follow(old, new, staged.commit);
            self.flows.follow(change, time);
            self.ledger.stage(change, &derived.changes, staged.commit, time);
            self.follow_lanes(change);
            self.unreported.follow(change, staged.commit);
            if let Some(notice) = crate::shared::tails::Notice::of(change) {
                self.waiting.add(staged.commit, Release::Stream(notice));
            }
        }
        for event in events {
            self.waiting.add(staged.commit, Release::Event(Arc::new(event)));
        }
        if staged.announce {
            self.unannounced = Some(staged.turn);
        }
        staged.commit
    }

    /// Tells the dispatcher what became different about ready groups. While the
    /// change that made more ready waits for its commit, it is matched at once:
    /// the claims that come back go out with it.
    fn offer(&mut self) -> Vec<(Box<ClaimRequest>, ClaimSink)> {
        let (heads, more) = if self.lost { (Vec::new(), false) } else { self.ready.changed_heads(self.recovered) };
        if more && self.slot.rows() > 0 {
            return self.dispatcher.offer_now(self.partition, heads);
        }
        self.dispatcher.offer(self.partition, heads);
        Vec::new()
    }

    /// Tells the committer that something is staged.
    fn announce(&mut self) {
        let Some(turn) = self.unannounced.take() else { return };
        let listener = Arc::new(Listener { actor: self.myself.clone(), life: self.life });
        let client = Client { slot: self.slot.clone(), listener, turn };
        self.committer.announce(self.partition, self.env.backend.committers_of(self.partition), client);
    }

    fn follow(&mut self, old: Option<&Arc<Execution>>, new: Option<&Arc<Execution>>, commit: u64) {
        self.ready.follow(old.map(Arc::as_ref), new.map(Arc::as_ref), commit);
        self.timers.follow(old.map(Arc::as_ref), new.map(Arc::as_ref), commit);
        if let Some(execution) = new {
            self.leases.follow_staged(execution, commit);
            self.rebasing.follow(execution.id.uuid());
            if old.is_some_and(|old| failure_log::is_failure(old, execution)) {
                self.waiting.add(commit, Release::Failure(Arc::clone(execution)));
            }
            if execution.vector().is_terminal() {
                self.waiting.add(commit, Release::Ended(Arc::clone(execution)));
            }
        }
    }
}
