//! Tests the reads of many partitions against the scans of one.

use crate::support::{Engine, TestSchema};
use leasehold_backend::prelude::*;
use leasehold_backend::{HeadLimits, JointReads};
use leasehold_backend_suite::{START, create_command, kept};
use leasehold_core::ids::LaneId;
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKind;

/// Gives a partition so many entries in each index, made against their order.
async fn fill(engine: &mut Engine, partition: u16, count: usize) {
    let long: Vec<_> = (0..30).map(|number| format!("a-long-capability-{number}")).collect();
    for (number, (lane, needs)) in
        [("b", &[][..]), ("B", &long), ("B", &long[..1]), ("a", &[])][..count].iter().enumerate()
    {
        let mut creates = [(); 3].map(|()| create_command(engine.id(partition)));
        creates[0].lane_id = LaneId::new(lane);
        let policy = format!(r#"{{"routing_requirements":{{"required_capabilities":{needs:?}}}}}"#);
        creates[0].policy_json = Some(policy.into());
        (creates[1].lane_id, creates[1].priority) = (LaneId::new("b"), number as i32);
        creates[2].delay_until = Some(START.plus(9000 - number as u64));
        for create in creates {
            let (partition, changes, _) = engine.decide(create);
            engine.commit(vec![(partition, changes)]).await;
        }
        let id = engine.created([partition]).await[0];
        let claim = engine.claim(id);
        engine.commit(vec![claim]).await;
        kept::write(engine, partition, vec![kept::made(kept::suspended(-(number as i64), 1))]).await;
    }
}

#[tokio::test]
async fn one_statement_returns_the_first_pages_of_many_partitions() {
    let place = TestSchema::fresh();
    let mut engine = Engine::at(&place).await;
    fill(&mut engine, 1, 4).await;
    fill(&mut engine, 5, 2).await;
    let (store, partitions) = (&engine.store, [5, 2, 1, 5].map(Partition::flow));
    let partitions = [&partitions[..], &[Partition::SYSTEM]].concat();
    let group = store.ready_groups(Partition::flow(1), None, 9).await.unwrap().pop().unwrap();
    for [active, groups, due, kept] in [[1, 2, 3, 2], [9; 4]] {
        let mut limits = HeadLimits::default();
        (limits.active, limits.groups, limits.due) = (active, groups, due);
        limits.kept = vec![(RecordKind::Intent, 9), (RecordKind::Suspended, kept)];
        let before = store.stats().statements;
        let heads = store.read_heads(&partitions, &limits).await.unwrap();
        let queues = store.read_queues(&partitions, &group, due).await.unwrap();
        assert_eq!((store.stats().statements - before, heads.len(), queues.len()), (2, 5, 5));
        assert_eq!((heads[2].groups.len(), queues[2].len()), (groups.min(4), due.min(5)));
        for ((&partition, head), queue) in partitions.iter().zip(heads).zip(queues) {
            assert_eq!(head.active, store.scan_active(partition, None, active).await.unwrap());
            assert_eq!(head.groups, store.ready_groups(partition, None, groups).await.unwrap());
            assert_eq!(head.due, store.scan_due(partition, None, due).await.unwrap());
            let suspended = store.scan_kept(partition, RecordKind::Suspended.into(), None, kept).await.unwrap();
            assert_eq!(head.kept, [Vec::new(), suspended]);
            assert_eq!(queue, store.scan_ready(partition, &group, None, due).await.unwrap());
        }
    }
}
