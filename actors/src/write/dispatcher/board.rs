//! Holds the heads of partitions and the credits of workers, and matches them.

use super::away::{AHEAD_MS, Away, FETCH_MAX, Fetch};
use super::head::Head;
use super::heads::{Heads, Turn};
use super::needs::Floors;
use super::{WorkerKey, WorkerSpec};
use crate::write::gather::Round;
use crate::write::line::Line;
use crate::write::messages::ClaimRequest;

use leasehold_backend::ReadyGroup;
use leasehold_contract::Assignment;
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::{RANK_PER_PRIORITY, band};
use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::mpsc;

struct Worker {
    spec: Box<WorkerSpec>,
    sink: mpsc::Sender<Vec<Assignment>>,
    credits: u32,
    /// The most credits that it has had.
    size: u32,
    /// True if its last claim went to another node.
    was_away: bool,
}

/// A partition is to claim for a worker.
pub(super) struct Match {
    pub(super) partition: Partition,
    pub(super) worker: WorkerKey,
    pub(super) request: Box<ClaimRequest>,
    /// The worker's task channel.
    pub(super) sink: mpsc::Sender<Vec<Assignment>>,
}

/// The place of a worker's next claim.
enum Choice {
    /// A head of this node, and the best band that other nodes have.
    Home(Turn, i64),
    /// A lane at another node, and the most credits to spend there.
    Away(LaneId, u32),
}

/// Heads and credits.
pub(super) struct Board {
    pub(super) heads: Heads,
    /// The work of other nodes, in a cluster.
    pub(super) away: Option<Away>,
    line: Arc<Line>,
    workers: BTreeMap<WorkerKey, Worker>,
    /// Of all workers together.
    credits: u64,
    /// Number of workers with credits, per lane.
    open_lanes: BTreeMap<LaneId, usize>,
    /// First worker of the next round. It rotates so that no worker is always first.
    turn: WorkerKey,
    /// The dispatcher has been told to match.
    pub(super) match_queued: bool,
    /// That matching, if a committer waits for it. Each of its claims gets a share.
    pub(super) round: Option<Round>,
    /// Nobody matches here any more.
    over: bool,
}

impl Default for Board {
    fn default() -> Self {
        Self {
            heads: Heads::default(),
            away: None,
            line: Arc::default(),
            workers: BTreeMap::new(),
            credits: 0,
            open_lanes: BTreeMap::new(),
            turn: WorkerKey(0),
            match_queued: false,
            round: None,
            over: false,
        }
    }
}

impl Board {
    /// Returns true if there are both credits and heads.
    pub(super) fn is_open(&self) -> bool {
        self.credits > 0 && (!self.heads.is_empty() || self.away.as_ref().is_some_and(Away::has_work))
    }

    /// Wakes other nodes for work that no worker here has taken.
    pub(super) fn announce(&mut self) {
        if let Some(away) = &self.away
            && self.heads.announce()
        {
            away.news.note();
        }
    }

    /// Returns true if a worker of this lane has credits.
    pub(super) fn is_lane_open(&self, lane: &LaneId) -> bool {
        self.open_lanes.contains_key(lane)
    }

    pub(super) fn free_slots(&self) -> BTreeMap<LaneId, u64> {
        let mut slots = BTreeMap::new();
        for worker in self.workers.values() {
            for lane in &worker.spec.lanes {
                *slots.entry(lane.clone()).or_default() += u64::from(worker.credits);
            }
        }
        slots
    }

    /// Returns the most credits that a worker has had.
    pub(super) fn size(&self, key: WorkerKey) -> Option<u32> {
        self.workers.get(&key).map(|worker| worker.size)
    }

    pub(super) fn set_head(&mut self, partition: Partition, group: ReadyGroup, head: Option<Head>) {
        self.heads.set(partition, group, head);
    }

    pub(super) fn forget(&mut self, partition: Partition) {
        self.heads.forget(partition);
    }

    pub(super) fn open(
        &mut self,
        key: WorkerKey,
        spec: Box<WorkerSpec>,
        sink: mpsc::Sender<Vec<Assignment>>,
        credits: u32,
    ) {
        if self.over {
            // Whoever waits finds the sink closed.
            return;
        }
        self.workers.insert(key, Worker { spec, sink, credits: 0, size: 0, was_away: false });
        self.credit(key, credits);
    }

    pub(super) fn credit(&mut self, key: WorkerKey, credits: u32) {
        if let Some(worker) = self.workers.get(&key) {
            self.set_credits(key, worker.credits.saturating_add(credits));
        }
    }

    fn set_credits(&mut self, key: WorkerKey, credits: u32) {
        let Some(worker) = self.workers.get_mut(&key) else { return };
        worker.size = worker.size.max(credits);
        let before = std::mem::replace(&mut worker.credits, credits);
        self.credits = self.credits - u64::from(before) + u64::from(credits);
        if (before == 0) == (credits == 0) {
            return;
        }
        for lane in &worker.spec.lanes {
            let open = self.open_lanes.entry(lane.clone()).or_default();
            *open = if credits == 0 { *open - 1 } else { *open + 1 };
            if *open == 0 {
                self.open_lanes.remove(lane);
            }
        }
    }

    pub(super) fn close(&mut self, key: WorkerKey) {
        self.set_credits(key, 0);
        self.workers.remove(&key);
    }

    /// The end: the sinks of all workers are let go.
    pub(super) fn end(&mut self) {
        *self = Self { over: true, ..Self::default() };
    }

    /// Spends credits on the best heads, one worker after the other, until
    /// either is used up.
    pub(super) fn match_all(&mut self, claim_batch: u32) -> Vec<Match> {
        let mut matches = Vec::new();
        if !self.is_open() {
            return matches;
        }
        let order: Vec<_> =
            self.workers.range(self.turn..).chain(self.workers.range(..self.turn)).map(|(key, _)| *key).collect();
        for key in order {
            let mut fetches = Vec::new();
            while let Some(worker) = self.workers.get(&key).filter(|worker| worker.credits > 0) {
                if worker.sink.is_closed() {
                    self.close(key);
                    break;
                }
                match self.choose(key) {
                    Some(Choice::Home(turn, floor)) => matches.extend(self.claim(key, turn, floor, claim_batch)),
                    Some(Choice::Away(lane, most)) => self.fetch(key, &lane, most, &mut fetches),
                    None => break,
                }
                self.turn = WorkerKey(key.0 + 1);
            }
            self.send(fetches);
        }
        matches
    }

    /// Spends the credits of another node's worker on the heads of this node, down to the floors of its lanes.
    pub(super) fn match_guest(&mut self, key: WorkerKey, floors: &Floors, claim_batch: u32) -> Option<Match> {
        let WorkerSpec { lanes, capabilities, .. } =
            &mut *self.workers.get_mut(&key).filter(|guest| guest.credits > 0)?.spec;
        let floor =
            |lane: &LaneId| floors.iter().find(|(known, _)| known == lane).map_or(i64::MAX, |(_, floor)| *floor);
        let best = |lane: &LaneId| self.heads.best(std::slice::from_ref(lane), capabilities);
        lanes.retain(|lane| best(lane).is_some_and(|(rank, _)| band(rank) <= floor(lane)));
        let turn = self.heads.turn(lanes, capabilities)?;
        let floor = floor(&turn.group.lane_id);
        self.claim(key, turn, floor, claim_batch)
    }

    /// Chooses the place of a worker's next claim.
    ///
    /// A higher priority at another node goes first, but the lanes at home keep their turns. At equal priority work
    /// at home comes first, and work that is far ahead of it gets every second claim.
    fn choose(&mut self, key: WorkerKey) -> Option<Choice> {
        let worker = self.workers.get(&key)?;
        let (lanes, offered) = (&worker.spec.lanes, &worker.spec.capabilities);
        let Some((_, need)) = self.away.as_mut().and_then(|away| away.best(lanes, offered)) else {
            return Some(Choice::Home(self.heads.turn(lanes, offered)?, i64::MAX));
        };
        let (lane, rank) = (need.lane_id.clone(), need.rank);
        match self.heads.best(lanes, offered) {
            _ if band(rank) > self.heads.read_until(&lane, offered) => {}
            None => return Some(Choice::Away(lane, worker.credits)),
            Some((home, _)) if band(rank) < band(home) => {
                if self.heads.miss_turn(lanes, offered) {
                    return Some(Choice::Away(lane, worker.credits));
                }
            }
            Some((home, _)) if rank < home - AHEAD_MS && !worker.was_away => {
                return Some(Choice::Away(lane, worker.credits.div_ceil(2)));
            }
            Some(_) => {}
        }
        let turn = self.heads.turn(lanes, offered)?;
        let lane = &turn.group.lane_id;
        Some(match self.away.as_ref()?.rank(std::slice::from_ref(lane), offered, None) {
            Some(rank) if band(rank) < band(turn.rank) => Choice::Away(lane.clone(), worker.credits),
            _ => Choice::Home(turn, band(rank)),
        })
    }

    /// Spends credits of a worker on a head of this node. The claim stops before a priority that would pass other work.
    fn claim(&mut self, key: WorkerKey, turn: Turn, elsewhere: i64, claim_batch: u32) -> Option<Match> {
        let worker = self.workers.get_mut(&key)?;
        let (spec, head) = (&worker.spec, self.heads.head(&turn)?);
        let floor = self.heads.rival(&turn, &spec.lanes, &spec.capabilities).min(elsewhere).max(band(turn.rank));
        let count = head.count_until(floor).min(turn.most);
        let asked = worker.credits.min(claim_batch).min(u32::try_from(count).unwrap_or(u32::MAX)).max(1);
        let place = head.has_limit.then(|| Arc::new(self.line.enter(turn.rank)));
        self.heads.took(turn.partition, &turn.group, Some(asked as usize));
        let found = Match {
            partition: turn.partition,
            worker: key,
            request: Box::new(ClaimRequest {
                floor,
                place,
                round: self.round.clone(),
                ..spec.request(Some(turn.group), asked)
            }),
            sink: worker.sink.clone(),
        };
        worker.was_away = false;
        let left = worker.credits - asked;
        self.set_credits(key, left);
        Some(found)
    }

    /// Spends credits of a worker on the best work that other nodes have in a lane.
    ///
    /// They join an earlier claim at the same node, unless they could then pass other work at a quota.
    fn fetch(&mut self, key: WorkerKey, lane: &LaneId, most: u32, fetches: &mut Vec<Fetch>) {
        let (Some(away), Some(worker)) = (&mut self.away, self.workers.get_mut(&key)) else { return };
        let Some((node, need)) = away.best(std::slice::from_ref(lane), &worker.spec.capabilities) else { return };
        let credits = need.spend(most);
        let joins = |fetch: &&mut Fetch| {
            // A claim does not wait for those of its own priority, so a lower one must not join it behind them.
            let is_in_order = fetch.place.as_ref().map_or(!need.has_limit, |(place, rank)| {
                place.is_last() && (band(*rank) == band(need.rank) || place.is_first())
            });
            fetch.node == node && fetch.credits + credits <= FETCH_MAX && is_in_order
        };
        if let Some(fetch) = fetches.iter_mut().rfind(joins) {
            fetch.credits += credits;
        } else {
            // Claims of the same priority do not wait for it.
            let last_of_band = band(need.rank) * RANK_PER_PRIORITY + RANK_PER_PRIORITY / 2 - 1;
            let place = need.has_limit.then(|| (self.line.enter(last_of_band), need.rank));
            let (spec, sink) = ((*worker.spec).clone(), worker.sink.clone());
            fetches.push(Fetch { node, worker: key, spec, credits, floors: Floors::new(), place, sink });
        }
        worker.was_away = true;
        let left = worker.credits - credits;
        self.set_credits(key, left);
    }

    /// Sends claims to other nodes, each with the priorities of the work that stays behind.
    fn send(&mut self, fetches: Vec<Fetch>) {
        for mut fetch in fetches {
            let (Some(away), offered) = (&self.away, &fetch.spec.capabilities) else {
                self.credit(fetch.worker, fetch.credits);
                continue;
            };
            for lane in fetch.spec.lanes.chunks(1) {
                let home = self.heads.best(lane, offered).map(|(rank, _)| rank);
                let best = home.into_iter().chain(away.rank(lane, offered, Some(fetch.node))).min();
                fetch.floors.extend(best.map(|rank| (lane[0].clone(), band(rank))));
            }
            if let Err(unsent) = away.fetches.send(fetch) {
                self.away = None;
                self.credit(unsent.0.worker, unsent.0.credits);
            }
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::shared::watched::Changes;
    use crate::write::dispatcher::needs::{Need, Needs};
    use leasehold_core::capability::CapabilitySet;
    use leasehold_core::ids::{NodeId, WorkerId, WorkerInstanceId};
    use leasehold_core::record::Holder;
    use uuid::Uuid;

    type Sink = mpsc::Receiver<Vec<Assignment>>;

    fn group() -> ReadyGroup {
        ReadyGroup { lane_id: LaneId::new("lane"), requirements: CapabilitySet::EMPTY }
    }

    pub(in super::super) fn worker() -> WorkerSpec {
        WorkerSpec {
            lanes: vec![LaneId::new("lane")],
            worker_id: WorkerId::try_new("worker").unwrap(),
            worker_instance_id: WorkerInstanceId::try_new("worker-1").unwrap(),
            holder: Holder::Node(NodeId::from_uuid(Uuid::nil())),
            capabilities: CapabilitySet::EMPTY,
            lease_ttl_ms: 1000,
            request_id: None,
        }
    }

    fn open(board: &mut Board, key: u64, credits: u32) -> Sink {
        let (sender, receiver) = mpsc::channel(1);
        board.open(WorkerKey(key), Box::new(worker()), sender, credits);
        receiver
    }

    /// Returns the worker, partition and task count of each match.
    fn matched(board: &mut Board, claim_batch: u32) -> Vec<(u64, u16, u32)> {
        let matches = board.match_all(claim_batch);
        matches.iter().map(|found| (found.worker.0, found.partition.index, found.request.max)).collect()
    }

    #[test]
    fn a_lower_priority_joins_a_claim_elsewhere_only_if_no_other_claim_races_that_one() {
        let node = |number| NodeId::from_uuid(Uuid::from_u128(number));
        let need = |priority: i64| Need {
            lane_id: LaneId::new("lane"),
            requirements: CapabilitySet::EMPTY,
            rank: -priority * RANK_PER_PRIORITY,
            count: 1,
            has_limit: true,
        };
        for (of_first, expected) in [(vec![need(9)], vec![(1, 1), (2, 1), (2, 1)]), (vec![], vec![(2, 2)])] {
            let (fetches, mut sent) = mpsc::unbounded_channel();
            let mut away = Away { needs: BTreeMap::new(), serial: 0, fetches, news: Changes::default() };
            away.set(node(1), Needs { serial: 1, groups: of_first }, false);
            away.set(node(2), Needs { serial: 1, groups: vec![need(9), need(0)] }, false);
            let mut board = Board { away: Some(away), ..Board::default() };
            let _sink = open(&mut board, 1, 3);
            assert_eq!(matched(&mut board, 16), []);
            let claims = std::iter::from_fn(|| sent.try_recv().ok());
            let claims: Vec<_> = claims.map(|fetch| (fetch.node.as_uuid().as_u128(), fetch.credits)).collect();
            assert_eq!(claims, expected);
        }
    }

    #[test]
    fn credits_that_have_gathered_become_few_claims() {
        let mut board = Board::default();
        let _sink = open(&mut board, 1, 0);
        board.set_head(Partition::flow(3), group(), Some(Head::of(0, 20)));
        assert!(!board.is_open());
        for _ in 0..18 {
            board.credit(WorkerKey(1), 1);
        }
        assert!(board.is_open());
        assert_eq!(matched(&mut board, 16), [(1, 3, 16), (1, 3, 2)]);
        assert!(!board.is_open(), "the credits are spent");
        board.credit(WorkerKey(1), 5);
        assert_eq!(matched(&mut board, 16), [(1, 3, 2)], "what was asked for is not offered again");
        assert!(!board.is_open(), "nobody has anything");
    }

    #[test]
    fn a_lane_is_open_while_one_of_its_workers_can_take_more() {
        let mut board = Board::default();
        let _sinks = [open(&mut board, 1, 1), open(&mut board, 2, 1), open(&mut board, 3, 0)];
        let is_open = |board: &Board| board.is_lane_open(&LaneId::new("lane"));
        assert!(is_open(&board) && !board.is_lane_open(&LaneId::new("other")));
        board.set_head(Partition::flow(0), group(), Some(Head::of(0, 1)));
        assert_eq!(matched(&mut board, 16).len(), 1);
        assert!(is_open(&board), "the second still waits");
        board.close(WorkerKey(2));
        assert!(!is_open(&board));
        board.credit(WorkerKey(3), 2);
        board.credit(WorkerKey(3), 2);
        assert!(is_open(&board));
        board.close(WorkerKey(3));
        assert!(!is_open(&board) && !board.is_open());
    }

    #[test]
    fn no_worker_is_always_first() {
        let mut board = Board::default();
        let _sinks = [open(&mut board, 1, 2), open(&mut board, 2, 2)];
        let mut first = Vec::new();
        for _ in 0..2 {
            board.set_head(Partition::flow(0), group(), Some(Head::of(0, 1)));
            first.extend(matched(&mut board, 16));
        }
        assert_eq!(first, [(1, 0, 1), (2, 0, 1)]);
    }

    #[test]
    fn a_worker_that_has_gone_takes_its_credits_along() {
        let mut board = Board::default();
        drop(open(&mut board, 1, 4));
        let _sink = open(&mut board, 2, 4);
        board.set_head(Partition::flow(0), group(), Some(Head::of(0, 9)));
        assert_eq!(matched(&mut board, 16), [(2, 0, 4)]);
        board.credit(WorkerKey(1), 4);
        assert!(!board.is_open());
    }

    #[test]
    fn a_board_that_is_over_lets_everybody_go_and_takes_nobody() {
        let mut board = Board::default();
        let mut before = open(&mut board, 1, 1);
        board.end();
        let mut after = open(&mut board, 2, 1);
        board.set_head(Partition::flow(0), group(), Some(Head::of(0, 1)));
        assert_eq!(matched(&mut board, 16), []);
        let gone = mpsc::error::TryRecvError::Disconnected;
        assert_eq!([before.try_recv().unwrap_err(), after.try_recv().unwrap_err()], [gone, gone]);
    }
}
