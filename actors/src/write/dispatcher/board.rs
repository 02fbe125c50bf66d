//! Matches the ready work of partitions (summaries) with the free capacity of workers (credits).
//!
//! The board only plans claims; the partitions decide them. It exists because a lane's executions are spread over all
//! partitions, so only a view of all of them shows which should run next. The [dispatcher](super) describes the model.
//!
//! A *summary* describes one ready queue of one partition, and is matched with [credits](super). An execution's
//! [rank](leasehold_core::record::Execution::rank) is its position by priority and age, and its
//! [band](leasehold_core::record::band) is the priority alone. For both, lower is more urgent.
//!
//! For each claim, the board chooses a worker, the lane whose turn it is, and the partition with the lowest rank in
//! that lane. Two bounds keep the claim from overtaking work in other partitions:
//!
//! * Its *floor* is the least urgent band that it may take.
//! * Its *horizon* is the last rank that it may take.
//!
//! A worker's credits beyond its free slots are spent by [`prefetch`]. Claims also cross nodes: a *fetch* is a claim
//! that goes to another node, and a *guest* is another node's worker that claims here.

mod prefetch;

use super::needs::Floors;
use super::open_lanes::{OpenLanes, Pass};
use super::remote_work::{AHEAD_MS, FETCH_MAX, Fetch, RemoteWork};
use super::rounds::FairLanes;
use super::summaries::{NextQueue, Portion, Summaries};
use super::summary::{Demand, QueueSummary};
use super::{WorkerKey, WorkerSpec};
use crate::write::admission_queue::AdmissionQueue;
use crate::write::gather::Round;
use crate::write::messages::{ClaimRequest, FullKey};
use crate::write::poll_budget::PollBudget;

use leasehold_backend::ReadyGroup;
use leasehold_contract::Task;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::limits::LimitId;
use leasehold_core::record::{band, last_of_band};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::mpsc;

/// The most quota keys whose refusals are counted.
const FULL_KEYS_MAX: usize = 1024;

/// Checking so many ready executions for a full key is taken to cost as much as one refused claim.
const CHECKS_PER_REFUSAL: usize = 2048;

/// A registered fleet or a waiting poll.
struct Worker {
    spec: Box<WorkerSpec>,
    /// Receives the claimed tasks.
    sink: mpsc::Sender<Vec<Task>>,
    /// The number of tasks that it has requested and that no claim is fetching yet.
    credits: u32,
    /// The number of its credits that are for prefetching and have no free slot. These are spent last.
    prefetch: u32,
    /// For a poll, the space left in its response.
    room: Option<PollBudget>,
    /// The most free slots that it has had.
    size: u32,
    /// True if its last claim went to another node.
    was_remote: bool,
}

impl Worker {
    const fn free_slots(&self) -> u32 {
        self.credits.saturating_sub(self.prefetch)
    }

    /// Returns the credits that its next claim may take. A claim is either for slots or for the prefetch.
    const fn spendable(&self) -> u32 {
        if self.free_slots() > 0 { self.free_slots() } else { self.credits }
    }
}

/// A claim to send to a local partition for a worker.
pub(super) struct Match {
    pub(super) partition: Partition,
    pub(super) worker: WorkerKey,
    pub(super) request: Box<ClaimRequest>,
    /// The worker's task channel.
    pub(super) sink: mpsc::Sender<Vec<Task>>,
    /// True if this claim's executions count toward [`Board::in_flight`].
    pub(super) is_counted: bool,
}

/// The destination of a worker's next claim.
enum Choice {
    /// A summary of this node, and the best band that other nodes have (`i64::MAX` if they have no work).
    Home(NextQueue, i64),
    /// A lane at another node, and the most credits to spend there.
    Remote(LaneId, u32),
}

/// The dispatcher's state, which partitions and workers update under one lock.
pub(super) struct Board {
    pub(super) summaries: Summaries,
    /// The work of other nodes, in a cluster.
    pub(super) remote_work: Option<RemoteWork>,
    /// The settings and the current rounds of the fair lanes, in which keys such as tenants alternate (`rounds.rs`).
    pub(super) fair: FairLanes,
    /// The claims that each quota key has refused since the partitions were last told to hold its work back.
    refusals: BTreeMap<LimitId, usize>,
    /// Counts the claims at other nodes, to rotate among the lanes in [`Self::lane_behind`].
    fetched: usize,
    /// The fair lanes of the workers whose last claim went to another node. A poll does not remember that itself.
    were_remote: BTreeSet<LaneId>,
    /// Orders the claims that may compete for a quota.
    admission_queue: Arc<AdmissionQueue>,
    workers: BTreeMap<WorkerKey, Worker>,
    open_lanes: OpenLanes,
    /// The bytes that each worker may still prefetch. Once its backlog ends, a worker has no entry until it offers
    /// credits again.
    prefetching: BTreeMap<WorkerKey, PollBudget>,
    /// The worker with which the next matching pass begins. It rotates so that no worker is always first.
    turn: WorkerKey,
    /// The dispatcher has been told to match.
    pub(super) match_queued: bool,
    /// A guard that is set if a committer waits for the queued matching pass. Each claim of that pass holds a clone.
    /// It is unrelated to the rounds of fair lanes.
    pub(super) round: Option<Round>,
    /// The number of executions in claims that are not durable yet. Counted only while `in_flight_max` is set.
    pub(super) in_flight: usize,
    /// The bound on `in_flight`, which is set only while the store is slow.
    pub(super) in_flight_max: Option<usize>,
    /// True once the dispatcher has stopped.
    is_stopped: bool,
}

impl Default for Board {
    fn default() -> Self {
        Self {
            summaries: Summaries::default(),
            remote_work: None,
            fair: FairLanes::default(),
            refusals: BTreeMap::new(),
            fetched: 0,
            were_remote: BTreeSet::new(),
            admission_queue: Arc::default(),
            workers: BTreeMap::new(),
            open_lanes: OpenLanes::default(),
            prefetching: BTreeMap::new(),
            turn: WorkerKey(0),
            match_queued: false,
            round: None,
            in_flight: 0,
            in_flight_max: None,
            is_stopped: false,
        }
    }
}

impl Board {
    /// Returns true if a match is possible: some worker has credits, and this node or another has ready work.
    pub(super) fn is_open(&self) -> bool {
        !self.open_lanes.is_empty()
            && (!self.summaries.is_empty() || self.remote_work.as_ref().is_some_and(RemoteWork::has_work))
    }

    /// Returns true if the store has room for another claim.
    pub(super) fn has_room(&self) -> bool {
        self.in_flight_max.is_none_or(|most| self.in_flight < most)
    }

    /// Wakes other nodes for work that no worker here has taken.
    pub(super) fn announce(&mut self) {
        if let Some(remote_work) = &self.remote_work
            && self.summaries.announce()
        {
            remote_work.status_changed.note();
        }
    }

    /// Returns true if a worker of this lane has credits.
    pub(super) fn is_lane_open(&self, lane: &LaneId) -> bool {
        self.open_lanes.contains(lane)
    }

    /// Sums the free slots of the workers in each lane. A slot counts in every lane of its worker.
    pub(super) fn free_slots(&self) -> BTreeMap<LaneId, u64> {
        let mut slots = BTreeMap::new();
        for worker in self.workers.values() {
            for lane in &worker.spec.lanes {
                *slots.entry(lane.clone()).or_default() += u64::from(worker.free_slots());
            }
        }
        slots
    }

    /// Returns the most free slots that a worker has had.
    pub(super) fn size(&self, key: WorkerKey) -> Option<u32> {
        self.workers.get(&key).map(|worker| worker.size)
    }

    pub(super) fn set_summary(&mut self, partition: Partition, group: ReadyGroup, summary: Option<QueueSummary>) {
        self.summaries.set(partition, group, summary);
    }

    /// Removes all work of a partition that this node no longer serves.
    pub(super) fn forget(&mut self, partition: Partition) {
        self.summaries.forget(partition);
        self.fair.forget(partition);
    }

    /// Counts a claim that a full quota key refused. A *quota key*, such as a customer, has its own instance of a
    /// quota.
    ///
    /// Once the refusals cost more than a search for the key's work, returns the partitions that should hold all of
    /// that work back. That takes at least three refusals, and more if the backlog to search is long.
    pub(super) fn refused(&mut self, full: &FullKey) -> Vec<Partition> {
        if self.refusals.len() >= FULL_KEYS_MAX {
            self.refusals.clear();
        }

        let summaries = || self.summaries.of_group(&full.group).filter(|(_, summary)| summary.has_limit);
        let count = self.refusals.entry(full.refusal.limit).or_default();
        *count += 1;
        if *count < 3 + summaries().map(|(_, summary)| summary.count()).sum::<usize>() / CHECKS_PER_REFUSAL {
            return Vec::new();
        }

        *count = 0;
        summaries().map(|(partition, _)| *partition).collect()
    }

    /// Registers a worker. For a poll, `room` is the space left in its response.
    pub(super) fn open(
        &mut self,
        key: WorkerKey,
        spec: Box<WorkerSpec>,
        sink: mpsc::Sender<Vec<Task>>,
        credits: u32,
        room: Option<PollBudget>,
    ) {
        if self.is_stopped {
            // Dropping the sink tells the worker that this dispatcher has stopped.
            return;
        }
        self.workers.insert(key, Worker { spec, sink, room, credits: 0, prefetch: 0, size: 0, was_remote: false });
        self.credit(key, credits);
    }

    /// Adds credits to a worker, unless it has been removed.
    pub(super) fn credit(&mut self, key: WorkerKey, credits: u32) {
        if let Some(worker) = self.workers.get(&key) {
            self.set_credits(key, worker.credits.saturating_add(credits));
        }
    }

    /// Sets a worker's credits, and keeps the index of the lanes that have credits up to date.
    fn set_credits(&mut self, key: WorkerKey, credits: u32) {
        let Some(worker) = self.workers.get_mut(&key) else { return };
        let before = std::mem::replace(&mut worker.credits, credits);
        worker.size = worker.size.max(worker.free_slots());
        match (before, credits) {
            (0, 1..) => self.open_lanes.insert(key, &worker.spec.lanes),
            (1.., 0) => self.open_lanes.remove(key, &worker.spec.lanes),
            _ => {}
        }
    }

    /// Removes a worker, and returns its unspent credits.
    pub(super) fn close(&mut self, key: WorkerKey) -> Option<u32> {
        let left = self.workers.get(&key)?.credits;
        self.set_credits(key, 0);
        self.workers.remove(&key);
        self.prefetching.remove(&key);
        Some(left)
    }

    /// Stops matching permanently, and closes the task channels of all workers.
    pub(super) fn end(&mut self) {
        *self = Self { is_stopped: true, ..Self::default() };
    }

    /// Spends credits on the best summaries, one worker at a time, until credits or work run out.
    ///
    /// Returns the local claims and sends the remote ones. All free slots are served before any prefetch.
    pub(super) fn match_all(&mut self, claim_batch: u32) -> Vec<Match> {
        let mut matches = Vec::new();
        if !self.is_open() {
            return matches;
        }

        let first = self.turn;
        let mut pass = Pass::new(&self.open_lanes, first, self.summaries.lanes().chain(self.remote_lanes()));
        while self.has_room()
            && let Some(key) = pass.next(&self.open_lanes, |lane| self.has_work(lane))
        {
            let mut fetches = Vec::new();
            while let Some(worker) = self.workers.get(&key).filter(|worker| worker.credits > 0 && self.has_room()) {
                // The worker has disconnected, or its poll can accept no more tasks.
                if worker.sink.is_closed() || worker.room.as_ref().is_some_and(PollBudget::is_closed) {
                    self.close(key);
                    break;
                }
                // Its remaining credits are for prefetching, which `prefetch_all` handles below.
                if worker.free_slots() == 0 {
                    break;
                }
                match self.choose(key) {
                    Some(Choice::Home(turn, floor)) => {
                        matches.extend(self.claim(key, &turn, floor, claim_batch).into_iter().flatten());
                    }
                    Some(Choice::Remote(lane, most)) => self.fetch(key, &lane, most, &mut fetches),
                    None => break,
                }
                self.turn = WorkerKey(key.0 + 1);
            }
            self.send(fetches);
        }

        self.prefetch_all(first, claim_batch, &mut matches);
        matches
    }

    fn remote_lanes(&self) -> impl Iterator<Item = &LaneId> {
        self.remote_work.iter().flat_map(RemoteWork::lanes)
    }

    fn has_work(&self, lane: &LaneId) -> bool {
        self.summaries.has_lane(lane) || self.remote_lanes().any(|other| other == lane)
    }

    /// Spends the credits of another node's worker on the summaries of this node, down to the floors of its lanes.
    pub(super) fn match_guest(&mut self, key: WorkerKey, floors: &Floors, claim_batch: u32) -> Option<Vec<Match>> {
        let WorkerSpec { lanes, capabilities, .. } =
            &mut *self.workers.get_mut(&key).filter(|guest| guest.credits > 0)?.spec;
        let floor =
            |lane: &LaneId| floors.iter().find(|(known, _)| known == lane).map_or(i64::MAX, |(_, floor)| *floor);
        let best = |lane: &LaneId| self.summaries.best(std::slice::from_ref(lane), capabilities);
        // Keep only the lanes in which this node's best work is as urgent as what the guest can get elsewhere.
        lanes.retain(|lane| best(lane).is_some_and(|(rank, _)| band(rank) <= floor(lane)));

        let turn = self.summaries.turn(lanes, capabilities)?;
        let floor = floor(&turn.group.lane_id);
        self.claim(key, &turn, floor, claim_batch)
    }

    /// Chooses whether a worker's next claim goes to this node or to another.
    ///
    /// Remote work of a higher priority goes first, unless a local lane has missed too many turns. At equal priority
    /// local work goes first, but remote work that has waited much longer gets every second claim.
    fn choose(&mut self, key: WorkerKey) -> Option<Choice> {
        let worker = self.workers.get(&key)?;
        let lanes = &worker.spec.lanes;
        let offered = &worker.spec.capabilities;
        let Some((_, need)) = self.remote_work.as_mut().and_then(|remote_work| remote_work.best(lanes, offered)) else {
            return Some(Choice::Home(self.summaries.turn(lanes, offered)?, i64::MAX));
        };
        let best_remote_lane = need.lane_id.clone();
        let remote_rank = need.rank;
        let remote_band = band(remote_rank);

        // A fair lane ranks by round instead of by time, so its ranks cannot be compared with those of other lanes.
        let has_fair_lane = lanes.iter().any(|lane| self.fair.contains(lane));
        let lagging_lane = if has_fair_lane { self.lane_behind(&worker.spec, remote_band) } else { None };
        let remote_lane = lagging_lane.cloned().unwrap_or(best_remote_lane);
        let is_remote_overdue = |local_rank: i64| {
            if has_fair_lane {
                lagging_lane.is_some() && remote_band == band(local_rank)
            } else {
                remote_rank < local_rank - AHEAD_MS
            }
        };
        let was_remote = worker.was_remote || lanes.iter().any(|lane| self.were_remote.contains(lane));

        // The remote work must wait if a local partition may have a higher priority that it has not read yet.
        if remote_band <= self.summaries.read_until(&remote_lane, offered) {
            let Some((local_rank, _)) = self.summaries.best(lanes, offered) else {
                return Some(Choice::Remote(remote_lane, worker.free_slots()));
            };
            if remote_band < band(local_rank) {
                if self.summaries.miss_turn(lanes, offered) {
                    return Some(Choice::Remote(remote_lane, worker.free_slots()));
                }
            } else if is_remote_overdue(local_rank) && !was_remote {
                return Some(Choice::Remote(remote_lane, worker.free_slots().div_ceil(2)));
            }
        }

        // A local lane gets the turn. Within that lane, a higher priority at another node still goes first.
        let turn = self.summaries.turn(lanes, offered)?;
        let lane = &turn.group.lane_id;
        Some(match self.remote_work.as_ref()?.rank(std::slice::from_ref(lane), offered, None) {
            Some(rank) if band(rank) < band(turn.rank) => Choice::Remote(lane.clone(), worker.free_slots()),
            _ => Choice::Home(turn, remote_band),
        })
    }

    /// Returns one of a worker's lanes in which another node has fallen behind this one: its work of the band `within`
    /// is more than one round, or [`AHEAD_MS`], older than the local work.
    ///
    /// Rounds do not compare with the ranks of other lanes. So each lane is judged alone, and the lanes take turns.
    fn lane_behind<'a>(&self, spec: &'a WorkerSpec, within: i64) -> Option<&'a LaneId> {
        let remote_work = self.remote_work.as_ref()?;
        let offered = &spec.capabilities;
        let is_behind = |lane: &&LaneId| {
            let lanes = std::slice::from_ref(*lane);
            let lead = if self.fair.contains(lane) { 1 } else { AHEAD_MS };
            let home = self.summaries.best(lanes, offered).map_or(i64::MAX, |(rank, _)| rank);
            remote_work.rank(lanes, offered, None).is_some_and(|rank| band(rank) == within && rank < home - lead)
        };

        let behind: Vec<_> = spec.lanes.iter().filter(is_behind).collect();
        behind.get(self.fetched.checked_rem(behind.len())?).copied()
    }

    /// Spends a worker's credits on a local summary, without overtaking work of a higher priority.
    ///
    /// `turn` is the queue that was chosen, and `remote_band` the most urgent band that waits at other nodes.
    fn claim(&mut self, key: WorkerKey, turn: &NextQueue, remote_band: i64, claim_batch: u32) -> Option<Vec<Match>> {
        let prefetch_allows = self.prefetch_allows(self.workers.get(&key)?);
        let worker = self.workers.get_mut(&key)?;
        let spec = &worker.spec;
        let summary = self.summaries.summary(turn)?;
        // Stop at the best priority that waits anywhere else, but always allow the priority of the chosen work.
        let floor = self.summaries.rival(turn, &spec.lanes, &spec.capabilities).min(remote_band).max(band(turn.rank));

        // This work may not be prefetched, so stop the worker's prefetch. A prefetched task could arrive first, and
        // take the slot that this claim is for.
        if summary.demand > prefetch_allows {
            self.prefetching.remove(&key);
        }

        let is_prefetch = worker.free_slots() == 0;
        let most = worker.spendable().min(claim_batch).min(u32::try_from(turn.most).unwrap_or(u32::MAX));
        let horizon = if summary.is_fair { i64::MAX } else { self.summaries.horizon(turn, &spec.capabilities, most) };
        // A fair lane takes the lowest ranks across partitions. Any other takes a batch from one partition.
        let portions = if summary.interleaves() {
            self.summaries.take_lowest(turn, &spec.capabilities, most)
        } else {
            let in_turn = summary.count_until(floor).min(summary.count_within(horizon));
            let available = if is_prefetch { in_turn.min(summary.count_prefetchable()) } else { in_turn };
            let count = most.min(u32::try_from(available).unwrap_or(u32::MAX)).max(1);
            let portion = Portion { partition: turn.partition, rank: turn.rank, count, has_limit: summary.has_limit };
            self.summaries.took(turn.partition, &turn.group, Some(count as usize));
            vec![portion]
        };

        // Build one claim for each partition that contributes executions.
        let claim = |portion: &Portion| Match {
            partition: portion.partition,
            worker: key,
            request: Box::new(ClaimRequest {
                floor,
                horizon,
                allows: if is_prefetch { prefetch_allows } else { Demand::Slot },
                position: portion.has_limit.then(|| Arc::new(self.admission_queue.enter(portion.rank))),
                round: self.round.clone(),
                room: if is_prefetch { self.prefetching.get(&key) } else { worker.room.as_ref() }.cloned(),
                ..spec.request(Some(turn.group.clone()), portion.count)
            }),
            sink: worker.sink.clone(),
            is_counted: self.in_flight_max.is_some(),
        };
        let found = portions.iter().map(claim).collect();

        self.were_remote.retain(|lane| !spec.lanes.contains(lane));
        worker.was_remote = false;
        let spent: u32 = portions.iter().map(|portion| portion.count).sum();
        self.in_flight += self.in_flight_max.map_or(0, |_| spent as usize);
        let left = worker.credits - spent;
        // The credits are spent in advance. A claim that gets fewer tasks refunds the rest.
        self.set_credits(key, left);
        Some(found)
    }

    /// Spends credits of a worker on the best work that other nodes have in a lane.
    ///
    /// The credits are added to an earlier entry of `fetches` for the same node, unless they could then overtake more
    /// urgent work that competes for a quota.
    fn fetch(&mut self, key: WorkerKey, lane: &LaneId, most: u32, fetches: &mut Vec<Fetch>) {
        let (Some(remote_work), Some(worker)) = (&mut self.remote_work, self.workers.get_mut(&key)) else { return };
        let Some((node, need)) = remote_work.best(std::slice::from_ref(lane), &worker.spec.capabilities) else {
            return;
        };
        let credits = need.spend(most);
        self.were_remote.extend(worker.spec.lanes.iter().filter(|lane| self.fair.contains(lane)).cloned());

        let can_merge = |fetch: &&mut Fetch| {
            // In the admission queue, a claim does not wait for earlier claims of its own priority. Work of a lower
            // priority that joined it could overtake them, so it may join only the first claim in the queue.
            let is_in_order = fetch.position.as_ref().map_or(!need.has_limit, |(position, rank)| {
                position.is_last() && (band(*rank) == band(need.rank) || position.is_first())
            });
            fetch.node == node && fetch.credits + credits <= FETCH_MAX && is_in_order
        };
        if let Some(fetch) = fetches.iter_mut().rfind(can_merge) {
            fetch.credits += credits;
        } else {
            // Enter with the last rank of the band, so that claims of the same priority do not wait for this one.
            let position = need.has_limit.then(|| (self.admission_queue.enter(last_of_band(need.rank)), need.rank));
            let spec = (*worker.spec).clone();
            let sink = worker.sink.clone();
            fetches.push(Fetch { node, worker: key, spec, credits, floors: Floors::new(), position, sink });
        }

        worker.was_remote = true;
        self.fetched = self.fetched.wrapping_add(1);
        let left = worker.credits - credits;
        self.set_credits(key, left);
    }

    /// Sends claims to other nodes. Each gets a floor per lane: the best priority that is waiting at any other node.
    fn send(&mut self, fetches: Vec<Fetch>) {
        for mut fetch in fetches {
            let Some(remote_work) = &self.remote_work else {
                self.credit(fetch.worker, fetch.credits);
                continue;
            };

            let offered = &fetch.spec.capabilities;
            for lane in fetch.spec.lanes.chunks(1) {
                let home = self.summaries.best(lane, offered).map(|(rank, _)| rank);
                let best = home.into_iter().chain(remote_work.rank(lane, offered, Some(fetch.node))).min();
                fetch.floors.extend(best.map(|rank| (lane[0].clone(), band(rank))));
            }

            // The cluster's task that sends these claims has stopped. Forget the remote work, and refund the credits.
            if let Err(unsent) = remote_work.fetches.send(fetch) {
                self.remote_work = None;
                self.credit(unsent.0.worker, unsent.0.credits);
            }
        }
    }
}

#[cfg(test)]
pub(super) mod tests;
