//! Holds the state of a partition actor, and passes each message to the part that it concerns.
//!
//! A handler only records its message. `make_progress` then starts all work that has become possible, so no handler
//! needs to know what it has unblocked.
//!
//! The state that a reload discards is in [`Generation`]. Work that cannot run yet is
//! [parked](crate::write::partition::parked) in memory.

use super::commit::Commit;
use super::leases::Leases;
use super::lifecycle::generation::Generation;
use super::lifecycle::phase::{Handover, Phase};
use super::parked::Parked;
use super::reconcilers::Reconcilers;
use super::scanners::Scanners;
use super::{ClaimRequest, ClaimSink, PartitionArgs, PartitionMsg};
use crate::env::Env;
use crate::node::lease::NodeLease;
use crate::shared::logs;
use crate::supervision::{Role, RunningGuard, Tasks};
use crate::write::dispatcher::DispatcherHandle;
use crate::write::router::Router;
use leasehold_core::decision::ChangeSet;
use leasehold_core::ids::NodeId;
use leasehold_core::partition::Partition;
use ractor::ActorRef;
use std::collections::VecDeque;
use std::sync::Arc;

/// The state of a partition actor.
pub struct State {
    pub(super) env: Arc<Env>,
    pub(super) router: Router,
    pub(super) node: NodeId,
    /// The node's own lease in the store. Without it, the actor must not answer from memory.
    pub(super) node_lease: Arc<NodeLease>,
    /// The random number of the node's current registration, which the store checks together with the epoch.
    pub(super) nonce: u64,
    pub(super) partition: Partition,
    pub(super) myself: ActorRef<PartitionMsg>,
    pub(super) dispatcher: DispatcherHandle,
    /// Marks the partition's event log as owned by this node, until it is dropped.
    _log: logs::Owned,
    /// Counts this actor in the supervision statistics.
    _running_guard: RunningGuard,

    pub(super) phase: Phase,
    /// True from a request to reload until the reload begins.
    pub(super) reload_asked: bool,
    pub(super) handover: Handover,
    /// The state that a reload replaces. The other fields survive it.
    pub(super) generation: Generation,
    /// The work that waits for a load or for room in a commit, in the order of its arrival.
    pub(super) parked: VecDeque<Parked>,

    pub(super) reconcilers: Reconcilers,
    pub(super) commit: Commit,
    pub(super) scanners: Scanners,
    /// The metrics of running attempts, and the *ownership term*: the period in which this node is certainly the only
    /// owner, so that live actors may run. The table of leases is `generation.leases`.
    pub(super) leases: Leases,
}

impl State {
    /// The state of an actor that starts.
    pub(super) fn new(myself: ActorRef<PartitionMsg>, args: PartitionArgs) -> Self {
        let partition = args.taken.partition;
        // Remember each id of this node, so that leases of its own workers can be told from those of other engines.
        args.env.incarnations.insert(args.node);
        let tasks = Tasks::of(myself.get_cell(), &args.env.tree, Some(partition));

        Self {
            reconcilers: Reconcilers::new(&args.env, &args.taken, &myself),
            _log: args.env.log.own(&args.taken, args.env.time.now()),
            _running_guard: args.env.tree.enter(Role::Partition, 1),
            commit: Commit::new(&args),
            scanners: Scanners::default(),
            leases: Leases::new(&args.env),
            generation: Generation::new(&args.env, tasks, args.taken.previous_owner.is_none()),
            env: args.env,
            router: args.router,
            node: args.node,
            node_lease: args.node_lease,
            nonce: args.nonce,
            partition,
            myself,
            dispatcher: args.dispatcher,
            phase: Phase::Loading,
            reload_asked: false,
            handover: Handover::default(),
            parked: VecDeque::new(),
        }
    }

    /// Returns true while the partition decides commands.
    pub(super) fn serves(&self) -> bool {
        self.phase == Phase::Serving
    }

    /// Returns true if this actor has lost the partition.
    pub(super) fn is_lost(&self) -> bool {
        self.phase == Phase::Lost
    }

    /// Handles one message.
    pub(super) fn handle(&mut self, mut message: PartitionMsg) {
        // `round` is a guard that delays the next commit, so that this claim can join it (see `gather`). Hold it until
        // `make_progress` has told the committer about the staged claim.
        let _round = if let PartitionMsg::Claim(request, _) = &mut message { request.round.take() } else { None };

        // Ignore the result of background work that began before the last reload.
        if self.generation.is_stale(&message) {
            drop(message);
        } else {
            self.dispatch(message);
        }
        self.make_progress();
    }

    fn dispatch(&mut self, message: PartitionMsg) {
        match message {
            PartitionMsg::Commands(submits) => {
                for submit in submits {
                    self.accept(submit);
                }
            }
            PartitionMsg::Claim(request, sink) => self.claim_as_asked(request, sink),

            // Results of background reads and commits.
            PartitionMsg::Loaded { keys, blobs, result, .. } => self.loaded(keys, blobs, result),
            PartitionMsg::ReadAhead { number, wanted, result } => self.read_ended(number, &wanted, result),
            PartitionMsg::ReadyScanned { group, asked, result, .. } => {
                self.ready_scanned(&group, asked, result);
            }
            PartitionMsg::DueScanned { asked, result, .. } => self.due_scanned(asked, result),
            PartitionMsg::Recovered { result, .. } => self.recovered(result),
            // A commit has succeeded or failed.
            PartitionMsg::Settled { commit, settled, .. } => self.settled(commit, settled),
            // A page of timers to adjust after a clock step. This `round` identifies the sweep that asked for it.
            PartitionMsg::Swept { result, round } => self.scanners.rebasing.scanned(result, round),
            PartitionMsg::ReadLanes(tickets) => tickets.into_iter().for_each(|ticket| self.read_lane(ticket)),
            // Start reading the lanes that workers asked for before the router knew this partition.
            PartitionMsg::Routed => self.open_wanted(),

            // Requests from the node and its services, and the actor's own wake-ups.
            PartitionMsg::Give(reply_to) => {
                // The ownership term must end before another node can take the partition.
                self.env.terms.end(self.partition);
                self.handover.reply_to = Some(reply_to);
            }
            PartitionMsg::OwnershipTerm(reply_to) => self.issue_term(reply_to),
            PartitionMsg::Reload => self.reload_asked = true,
            PartitionMsg::Census { page, edge, port: reply_to } => {
                // `edge` is the cursor up to which the census has now counted.
                self.commit.metrics.page(page, edge);
                reply_to.send(()).unwrap_or_default();
            }
            PartitionMsg::Stuck(reply_to) => reply_to.send(self.stuck()).unwrap_or_default(),
            PartitionMsg::Snapshot(reply_to) => drop(reply_to.send(self.snapshot())),
            PartitionMsg::AdmissionReplied { reply, .. } => self.admission_ended(*reply),
            PartitionMsg::Reconciled { report, child } => self.job_ended(*report, child),
            PartitionMsg::SetAside(full) => self.set_aside(&full),
            PartitionMsg::Upcoming(group, bytes) => self.prepare_for_claims(&group, bytes),
            PartitionMsg::Tick => self.tick(),
            PartitionMsg::Advance => self.generation.flows.advance_received(),
            PartitionMsg::LeaseExpiresAt(id, reply_to) => {
                let promised = if self.serves() { self.generation.leases.promised_until(id) } else { None };
                // The caller may have stopped waiting.
                reply_to.send(promised).unwrap_or_default();
            }
            PartitionMsg::ClaimedBefore(request, reply_to) => self.claimed_before(request, reply_to),
            PartitionMsg::Watch(id, reply_to) => self.watch(id, reply_to),
            PartitionMsg::Advertise => {
                // This message follows each heartbeat, and triggers all periodic housekeeping. If the heartbeat has
                // detected a clock step, reading the time starts a sweep. A sweep whose read failed resumes.
                self.moment();
                self.scanners.rebasing.stall(false);
                self.clear_delivered();
                // Repeat all offers, in case the dispatcher has lost one.
                self.dispatcher.offer(self.partition, self.generation.ready.offered_summaries());
                // An idle partition has no commits to trigger eviction, but others may need its memory.
                self.make_room();
                self.tidy_up();
            }
            #[cfg(any(test, feature = "chaos"))]
            PartitionMsg::Panic => panic!("asked to"),
        }
    }

    /// Starts all work that has become possible. Runs after every message, and after a reconciler fails.
    pub(super) fn make_progress(&mut self) {
        loop {
            // Phase changes come first, because the steps below only act while the partition serves.
            self.review_term();
            self.hand_over();
            self.reload_if_asked();

            // Run the decisions that need no message: timer adjustments after a clock step, the one-by-one retries
            // after a failed commit, and the changes to flows that did not fit into one commit.
            self.sweep();
            self.run_alone();
            self.advance_flows();

            // Reads come after decisions, so that one load covers all the records that they missed.
            self.load_wanted();
            self.refill();

            // The dispatcher may answer with claims. They change the ready queues, so the loop repeats.
            let claims = self.offer();
            if claims.is_empty() {
                break;
            }
            for (mut request, sink) in claims {
                // These claims join the commit that this partition already has open, so no committer needs to wait.
                request.round = None;
                self.claim_as_asked(request, sink);
            }
        }

        // The dispatcher has the offers now, so the workers that waited for these lanes can continue.
        self.scanners.tickets_done.clear();
        self.generation.cache.count_backlog(self.generation.backlog.bytes());

        // Prioritise the partition's recovery if anything is waiting for it. The token is only a signal, and
        // cancelling it stops nothing.
        let has_waiting_work = !self.parked.is_empty() || self.commit.isolation.first_deadline().is_some();
        if !self.serves() && has_waiting_work {
            self.scanners.prioritise.cancel();
        }

        self.leases.count_attempts(&self.generation.leases);
        self.reconcile();

        // Notify the committer only now, so that a change and the claims it enabled can share a commit.
        self.announce();
        self.set_alarm();
    }

    /// Frees unused read-ahead buffers, and stages the bookkeeping that has accumulated since the last heartbeat.
    fn tidy_up(&mut self) {
        self.generation.backlog.drop_unused(self.env.clock.monotonic());
        let may_write = self.serves() && !self.commit.isolation.is_active() && !self.env.backend.is_full();
        if may_write && self.env.options.automatic {
            let now = self.env.time.now();
            // This timer deletes the idempotency keys that the SDKs generated.
            let timer = self.reconcilers.generated_keys.timer_if_due(self.partition, now);
            let changes: Vec<_> =
                timer.into_iter().chain(self.commit.history.renew(&self.env, &self.commit.metrics, now)).collect();
            if !changes.is_empty() {
                self.stage(ChangeSet { changes, ..ChangeSet::default() }, now);
            }
        }
    }

    /// Tells the dispatcher which ready groups have changed. If there is new work and a commit is still open, the
    /// dispatcher matches it to workers at once. The returned claims can then share that commit.
    fn offer(&mut self) -> Vec<(Box<ClaimRequest>, ClaimSink)> {
        let (summaries, more) =
            if self.is_lost() { (Vec::new(), false) } else { self.generation.ready.changed_summaries(self.serves()) };

        if more && self.commit.slot.rows() > 0 {
            return self.dispatcher.offer_now(self.partition, summaries);
        }
        self.dispatcher.offer(self.partition, summaries);
        Vec::new()
    }
}
