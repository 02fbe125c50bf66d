//! The causes and the log lines that an operator gets.

use crate::fixture::{Fixture, settle, spawn};
use leasehold_contract::{Executions, FailureReason, Leases};
use leasehold_core::backoff::FailureClass;
use leasehold_core::handle::BackendTag;
use leasehold_core::partition::Partition;
use leasehold_memory::{CallFault, CommitFault, HeartbeatFault, Rates};
use std::io::Write;
use std::sync::{Arc, Mutex};
use tracing::subscriber::DefaultGuard;
use tracing_subscriber::fmt::format::FmtSpan;

#[derive(Clone, Default)]
pub struct Log(Arc<Mutex<Vec<u8>>>);

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Log {
    fn capture() -> (Self, DefaultGuard) {
        Self::capture_from(tracing::Level::INFO)
    }

    pub fn capture_from(level: tracing::Level) -> (Self, DefaultGuard) {
        let log = Self::default();
        let writer = log.clone();
        let format = tracing_subscriber::fmt().with_ansi(false).with_max_level(level);
        let spans = if level == tracing::Level::TRACE { FmtSpan::NEW } else { FmtSpan::NONE };
        let subscriber = format.with_span_events(spans).with_writer(move || writer.clone()).finish();
        // With a single subscriber, `tracing` lets the thread of another test turn a call site off.
        let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
        (log, tracing::subscriber::set_default(subscriber))
    }

    pub fn take(&self) -> Vec<String> {
        let bytes = std::mem::take(&mut *self.0.lock().unwrap());
        String::from_utf8(bytes).unwrap().lines().map(str::to_owned).collect()
    }

    #[track_caller]
    fn has_only(&self, text: &str) {
        let lines = self.take();
        assert!(lines.len() == 1 && lines[0].contains(text), "{lines:#?}");
    }
}

#[tokio::test]
async fn a_full_store_is_one_line_and_one_cause_until_it_takes_work_again() {
    let (log, _guard) = Log::capture();
    let fixture = Fixture::new().await;
    log.has_only("partitions gained");
    fixture.plan.no_room(true);
    for _ in 0..25 {
        fixture.engine.create_execution(fixture.create_args(fixture.id())).await.unwrap_err();
        fixture.pass(1).await;
        assert!(fixture.engine.store_trouble().unwrap().contains("the store is full"));
    }
    log.has_only("the store is full");
    fixture.plan.no_room(false);
    fixture.create().await;
    assert_eq!(fixture.engine.store_trouble(), None);
    log.has_only("the store accepts writes again");
}

#[tokio::test]
async fn a_create_hears_of_the_full_store_although_its_partition_is_not_served() {
    let fixture = Fixture::new().await;
    fixture.plan.no_room(true);
    let create = || fixture.engine.create_execution(fixture.create_args(fixture.id()));
    create().await.unwrap_err();
    fixture.engine.router().routes().set(Partition::flow(0), None);
    assert_eq!(create().await.unwrap_err().code(), "resource_exhausted");
}

#[tokio::test]
async fn a_store_that_stays_locked_answers_each_call_within_its_deadline() {
    let fixture = Fixture::new().await;
    let locked = Rates { commit_busy: 1.0, ownership_busy: 1.0, heartbeat_busy: 1.0, ..Rates::NONE };
    fixture.plan.random(locked, fixture.entropy.clone());
    // The first call fails in its commit, the second while the partition is taken anew.
    for seconds in [5, 30] {
        let (engine, args) = (fixture.engine.clone(), fixture.create_args(fixture.id()));
        let created = spawn(async move { engine.create_execution(args).await });
        settle().await;
        fixture.pass(seconds).await;
        assert!(created.is_finished(), "after {seconds} s");
        assert_eq!(created.await.unwrap().unwrap_err().code(), "retry_exhausted");
        assert_eq!(fixture.engine.store_trouble().as_deref(), Some("store busy: injected"));
    }
}

#[tokio::test]
async fn lapsed_leases_are_summed_up_with_their_workers() {
    let fixture = Fixture::new().await;
    let (log, _guard) = Log::capture();
    for _ in 0..3 {
        fixture.create().await;
        fixture.claim().await;
    }
    fixture.pass(20).await;
    log.has_only(r#"count=3 workers={"worker-1"}"#);
}

#[tokio::test]
async fn twenty_final_failures_get_one_line_each_and_the_rest_a_sum() {
    let fixture = Fixture::new().await;
    let (log, _guard) = Log::capture();
    for _ in 0..23 {
        fixture.create().await;
        let handle = fixture.claim().await.claimed.handle(BackendTag::Memory);
        let reason = FailureReason { message: "two\nlines".into(), detail: None };
        fixture.engine.fail(&handle, reason, FailureClass::Permanent).await.unwrap();
    }
    let lines = log.take();
    assert!(lines.len() == 20 && lines.iter().all(|line| line.contains(r#"reason="two\nlines""#)), "{lines:#?}");
    fixture.pass(5).await;
    log.has_only("count=3");
}

#[tokio::test]
async fn a_heartbeat_does_not_hide_that_commits_or_reads_fail() {
    for of_commit in [true, false] {
        let (log, _guard) = Log::capture();
        let fixture = Fixture::new().await;
        fixture.create().await;
        log.has_only("partitions gained");
        for _ in 0..3 {
            if of_commit {
                (0..8).for_each(|_| fixture.plan.next_commit(CommitFault::Busy));
            } else {
                fixture.plan.next_read(CallFault::Busy);
            }
            let (engine, args) = (fixture.engine.clone(), fixture.create_args(fixture.id()));
            let created = spawn(async move { engine.create_execution(args).await });
            while !created.is_finished() {
                fixture.clock.advance(100);
                settle().await;
            }
            created.await.unwrap().unwrap_err();
            fixture.pass(6).await;
            assert!(fixture.engine.store_trouble().is_some());
        }
        log.has_only("calls to the store are failing");
        // An idle node must become healthy without a commit.
        fixture.pass(15).await;
        assert_eq!(fixture.engine.store_trouble(), None);
        log.has_only("no longer failing");
    }
}

#[tokio::test]
async fn a_heartbeat_ends_an_outage_that_it_has_met_itself() {
    let fixture = Fixture::new().await;
    fixture.plan.next_heartbeat(HeartbeatFault::Busy);
    fixture.pass(5).await;
    assert!(fixture.engine.store_trouble().is_some());
    fixture.pass(5).await;
    assert_eq!(fixture.engine.store_trouble(), None);
}
