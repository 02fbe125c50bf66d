//! Schedules when commits fail, nodes die and the clock steps.

use crate::fixture::{Fixture, START, settle};
use leasehold_contract::{
    BackfillSchedule, CatchUp, Controls, DeclareSchedules, GetSchedule, ListSchedules, Overlap, PutSchedule,
    ResumeSchedule, ScheduleState, ScheduleView, ScheduledExecution,
};
use leasehold_core::partition::Partition;
use leasehold_core::record::{RecordKey, RecordKind};
use leasehold_memory::CommitFault;

const HOME: Partition = Partition::flow(0);

pub fn every(seconds: u64, catch_up: CatchUp) -> PutSchedule {
    let mut args = PutSchedule::new("a");
    (args.every_ms, args.overlap, args.catch_up) = (Some(seconds * 1000), Overlap::Allow, catch_up);
    args.execution = Some(ScheduledExecution::new("work"));
    args
}

async fn shown(node: &Fixture, name: &str) -> ScheduleView {
    node.engine.get_schedule(GetSchedule::new(name)).await.unwrap().schedule.unwrap()
}

fn executions(node: &Fixture) -> usize {
    node.store.keys(HOME).0.iter().filter(|key| matches!(key, RecordKey::Execution(_))).count()
}

#[tokio::test]
async fn each_time_fires_once_whatever_becomes_of_its_commit_and_its_node() {
    let faults = [CommitFault::Busy, CommitFault::Lost, CommitFault::Permanent, CommitFault::DelayAfter(5000)];
    for (fault, crashes) in faults.into_iter().flat_map(|fault| [(fault, false), (fault, true)]) {
        let mut node = Fixture::new().await;
        node.engine.put_schedule(every(5, CatchUp::All)).await.unwrap();
        node.plan.next_commit(fault);
        node.pass(5).await;
        assert_eq!(node.plan.injected().len(), 1, "{fault:?}");
        if crashes {
            node.crash().await;
        }
        node.pass(12).await;
        let schedule = shown(&node, "a").await;
        let times: Vec<_> = schedule.runs.iter().rev().map(|run| run.scheduled_at.0.since(START) / 5000).collect();
        assert_eq!(times, (1..=if crashes { 7 } else { 3 }).collect::<Vec<_>>(), "{fault:?} {crashes}");
        assert_eq!((executions(&node), node.count_of(HOME, RecordKind::Timer)), (times.len(), 1));
    }
}

#[tokio::test]
async fn the_metrics_count_the_times_of_an_outage() {
    let mut node = Fixture::new().await;
    node.engine.put_schedule(every(5, CatchUp::Latest)).await.unwrap();
    node.pass(2).await;
    node.crash().await;
    node.pass(1).await;
    let text = node.engine.metrics().await;
    for line in ["times_total{result=\"started\"} 1", "times_total{result=\"missed\"} 3", "lag_seconds_count 1"] {
        assert!(text.contains(&format!("leasehold_schedule_{line}\n")), "{line} in {text}");
    }
    assert!(text.contains("schedule_times_total{result=\"refused\"} 0\n"), "an alert needs the zero");
}

#[tokio::test]
async fn an_idle_schedule_causes_no_read() {
    let mut reads = Vec::new();
    for has_schedule in [false, true] {
        let node = Fixture::new().await;
        if has_schedule {
            node.engine.put_schedule(every(1_000_000_000, CatchUp::Latest)).await.unwrap();
        }
        node.pass(1).await;
        let before = node.backend.reads();
        node.pass(20).await;
        reads.push(node.backend.reads() - before);
    }
    assert_eq!(reads[0], reads[1]);
}

#[tokio::test]
async fn a_declaration_reaches_its_schedules_after_a_crash() {
    let mut node = Fixture::new().await;
    node.engine.router().routes().set(HOME, None);
    node.engine.declare_schedules(DeclareSchedules::new("app", vec![every(5, CatchUp::All)])).await.unwrap();
    settle().await;
    assert_eq!(node.count_of(HOME, RecordKind::Schedule), 0);
    node.crash().await;
    node.pass(6).await;
    assert_eq!((shown(&node, "app:a").await.state, executions(&node)), (ScheduleState::Active, 1));
}

#[tokio::test]
async fn a_step_of_the_clock_is_an_outage_and_its_return_a_rest() {
    const YEAR_MS: i64 = 365 * 86_400_000;
    let node = Fixture::new().await;
    node.engine.put_schedule(every(5, CatchUp::Latest)).await.unwrap();
    node.clock.step_wall(YEAR_MS);
    node.pass(10).await;
    node.clock.step_wall(-YEAR_MS);
    node.pass(10).await;
    let before = executions(&node);
    assert!((1..=4).contains(&before) && shown(&node, "a").await.ahead_at.is_some(), "{before}");
    node.pass(10).await;
    assert_eq!(executions(&node), before);
    node.engine.resume_schedule(ResumeSchedule::new("a")).await.unwrap();
    node.pass(5).await;
    assert_eq!((executions(&node), shown(&node, "a").await.ahead_at), (before + 1, None));
}

#[tokio::test]
async fn pages_hold_each_wanted_schedule_once() {
    let node = Fixture::with(|options| options.partitions.num_flow_partitions = 40).await;
    let named = |namespace: &str, number: u32| {
        let mut args = every(1000, CatchUp::Latest);
        (args.name, args.namespace) = (format!("s{number:02}"), Some(namespace.parse().unwrap()));
        args
    };
    for (namespace, number) in ["a", "ab", "b"].into_iter().flat_map(|name| (0..25).map(move |number| (name, number))) {
        node.engine.put_schedule(named(namespace, number)).await.unwrap();
    }
    for (namespace, expected) in [(None, 75), (Some("a"), 25), (Some("ab"), 25), (Some("aa"), 0)] {
        let (mut args, mut found) = (ListSchedules::default(), std::collections::BTreeSet::new());
        (args.namespace, args.limit) = (namespace.map(|name| name.parse().unwrap()), Some(7));
        loop {
            let page = node.engine.list_schedules(args.clone()).await.unwrap();
            assert!(page.items.into_iter().all(|one| found.insert((one.namespace, one.name))));
            args.cursor = page.next;
            if args.cursor.is_none() {
                break;
            }
        }
        assert_eq!(found.len(), expected, "{namespace:?}");
    }
}

#[tokio::test]
async fn a_backfill_deals_with_a_thousand_times_a_call() {
    let node = Fixture::new().await;
    node.engine.put_schedule(every(1, CatchUp::Latest)).await.unwrap();
    let mut args = BackfillSchedule::new("a", START.minus(1_010_000), START);
    let first = node.engine.backfill_schedule(args.clone()).await.unwrap();
    args.from_at = first.next.unwrap();
    let second = node.engine.backfill_schedule(args).await.unwrap();
    assert_eq!((first.created, second.created, second.next, executions(&node)), (1000, 10, None, 1010));
}

#[tokio::test]
async fn a_repeated_backfill_that_is_rejected_halfway_reports_its_progress() {
    let node = Fixture::new().await;
    node.engine.put_schedule(every(1, CatchUp::Latest)).await.unwrap();
    let mut args = BackfillSchedule::new("a", START.minus(500_000), START);
    args.again = true;
    node.plan.next_commit(CommitFault::DelayAfter(0));
    node.plan.next_commit(CommitFault::Full);

    let done = node.engine.backfill_schedule(args).await.unwrap();

    assert!((1..500).contains(&done.created), "{done:?}");
    assert_eq!(executions(&node), done.created as usize);
    assert_eq!(done.next.unwrap().0, START.minus(u64::from(500 - done.created) * 1000));
}
