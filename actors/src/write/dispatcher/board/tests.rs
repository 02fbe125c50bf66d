//! Tests the matching of summaries and credits.

use super::*;
use crate::shared::watched::Changes;
use crate::write::dispatcher::needs::{Need, Needs};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{NodeId, WorkerId, WorkerInstanceId};
use leasehold_core::record::{Holder, RANK_PER_PRIORITY};
use uuid::Uuid;

type Sink = mpsc::Receiver<Vec<Task>>;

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
    board.open(WorkerKey(key), Box::new(worker()), sender, credits, None);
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
        let mut remote_work =
            RemoteWork { needs: BTreeMap::new(), serial: 0, fetches, status_changed: Changes::default() };
        remote_work.set(node(1), Needs { serial: 1, groups: of_first }, false);
        remote_work.set(node(2), Needs { serial: 1, groups: vec![need(9), need(0)] }, false);
        let mut board = Board { remote_work: Some(remote_work), ..Board::default() };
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
    board.set_summary(Partition::flow(3), group(), Some(QueueSummary::of(0, 20)));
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
    board.set_summary(Partition::flow(0), group(), Some(QueueSummary::of(0, 1)));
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
        board.set_summary(Partition::flow(0), group(), Some(QueueSummary::of(0, 1)));
        first.extend(matched(&mut board, 16));
    }
    assert_eq!(first, [(1, 0, 1), (2, 0, 1)]);
}

#[test]
fn a_worker_that_has_gone_takes_its_credits_along() {
    let mut board = Board::default();
    drop(open(&mut board, 1, 4));
    let _sink = open(&mut board, 2, 4);
    board.set_summary(Partition::flow(0), group(), Some(QueueSummary::of(0, 9)));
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
    board.set_summary(Partition::flow(0), group(), Some(QueueSummary::of(0, 1)));
    assert_eq!(matched(&mut board, 16), []);
    let gone = mpsc::error::TryRecvError::Disconnected;
    assert_eq!([before.try_recv().unwrap_err(), after.try_recv().unwrap_err()], [gone, gone]);
}

/// Opens a worker with so many free slots, and a prefetch of 100.
fn open_ahead(board: &mut Board, key: u64, slots: u32) -> Sink {
    let sink = open(board, key, 0);
    board.credit_ahead(WorkerKey(key), slots + 100, 100, true);
    sink
}

#[test]
fn the_slots_of_all_workers_come_before_any_prefetch() {
    let mut board = Board::default();
    board.set_summary(Partition::flow(0), group(), Some(QueueSummary::of(0, 10)));
    let _sinks = [open_ahead(&mut board, 1, 2), open(&mut board, 2, 3)];
    assert_eq!(board.free_slots()[&LaneId::new("lane")], 5);
    let claims: Vec<_> = board
        .match_all(16)
        .iter()
        .map(|one| (one.worker.0, one.request.max, one.request.allows < Demand::Slot))
        .collect();
    assert_eq!(claims, [(1, 2, false), (2, 3, false), (1, 5, true)]);
}

#[test]
fn a_prefetch_stops_at_a_summary_that_needs_a_slot_and_passes_none() {
    let mut board = Board::default();
    board.set_summary(Partition::flow(0), group(), Some(QueueSummary::of(0, 4)));
    board.set_summary(
        Partition::flow(1),
        group(),
        Some(QueueSummary { demand: Demand::Slot, ..QueueSummary::of(1, 1) }),
    );
    board.set_summary(Partition::flow(2), group(), Some(QueueSummary::of(2, 4)));
    let _sink = open_ahead(&mut board, 1, 1);
    assert_eq!(matched(&mut board, 16), [(1, 0, 1), (1, 0, 3)]);
    board.credit_ahead(WorkerKey(1), 1, 97, true);
    assert_eq!(matched(&mut board, 16), [(1, 1, 1)], "nothing else may take that slot");
    board.credit_ahead(WorkerKey(1), 0, 97, true);
    assert_eq!(matched(&mut board, 16), [(1, 2, 4)]);
}

#[test]
fn only_a_prefetch_makes_long_claims() {
    let mut board = Board::default();
    board.set_summary(Partition::flow(0), group(), Some(QueueSummary::of(0, 300)));
    let _sink = open_ahead(&mut board, 1, 20);
    assert_eq!(matched(&mut board, 16), [(1, 0, 16), (1, 0, 4), (1, 0, 100)]);
}

#[test]
fn a_prefetch_rests_without_a_backlog_or_a_wish() {
    let mut board = Board::default();
    let _sink = open_ahead(&mut board, 1, 1);
    board.set_summary(Partition::flow(0), group(), Some(QueueSummary::of(0, 10)));
    assert_eq!(matched(&mut board, 16), [(1, 0, 1)]);
    board.credit_ahead(WorkerKey(1), 0, 99, false);
    assert_eq!(matched(&mut board, 16), [(1, 0, 1)]);
    board.credit_ahead(WorkerKey(1), 0, 99, true);
    assert_eq!(matched(&mut board, 16), [(1, 0, 8)]);
}

#[test]
fn another_node_gets_only_the_credits_of_free_slots() {
    let need = Need {
        lane_id: LaneId::new("lane"),
        requirements: CapabilitySet::EMPTY,
        rank: -RANK_PER_PRIORITY,
        count: 50,
        has_limit: false,
    };
    let (fetches, mut sent) = mpsc::unbounded_channel();
    let mut remote_work = RemoteWork { needs: BTreeMap::new(), serial: 0, fetches, status_changed: Changes::default() };
    remote_work.set(NodeId::from_uuid(Uuid::from_u128(1)), Needs { serial: 1, groups: vec![need] }, false);
    let mut board = Board { remote_work: Some(remote_work), ..Board::default() };
    board.set_summary(Partition::flow(0), group(), Some(QueueSummary::of(0, 10)));
    let _sink = open_ahead(&mut board, 1, 2);
    assert_eq!(matched(&mut board, 16), [], "the work at home is less urgent");
    assert_eq!(std::iter::from_fn(|| sent.try_recv().ok()).map(|fetch| fetch.credits).sum::<u32>(), 2);
    // The lane at home would be owed a turn by now, if each of these counted as a missed one.
    for _ in 0..100 {
        board.credit_ahead(WorkerKey(1), 0, 100, true);
        assert_eq!(matched(&mut board, 16), []);
    }
}

#[test]
fn work_that_is_more_urgent_than_other_work_gets_only_slots() {
    let mut mixed = QueueSummary::of(-RANK_PER_PRIORITY + 1, 1);
    mixed.add(0, 4);
    for (other, urgent) in [(QueueSummary::of(0, 4), 0), (mixed, 1)] {
        let mut board = Board::default();
        board.set_summary(Partition::flow(0), group(), Some(QueueSummary::of(-RANK_PER_PRIORITY, 3)));
        board.set_summary(Partition::flow(1), group(), Some(other));
        let _sink = open_ahead(&mut board, 1, 1);
        assert_eq!(matched(&mut board, 16), [(1, 0, 1)]);
        board.credit_ahead(WorkerKey(1), 2 + urgent, 100, true);
        assert_eq!(matched(&mut board, 16).iter().map(|(.., count)| count).sum::<u32>(), 2 + urgent);
        board.credit_ahead(WorkerKey(1), 0, 100, true);
        assert_eq!(matched(&mut board, 16), [(1, 1, 4)]);
    }
}
