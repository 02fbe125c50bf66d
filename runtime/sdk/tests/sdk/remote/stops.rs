//! A stop, a blocked runtime or a 429 does not change the outcome of a remote worker's tasks.

use crate::remote::proxy::{listen, port};
use crate::remote::{PATIENCE, Rig};
use leasehold_contract::Reads;
use leasehold_core::state::PublicState;
use leasehold_sdk::{Cancel, Data, Frames, HandlerError, RemoteWorker, Steps, Wait};
use leasehold_services::{Connection, Tap, TcpProxy};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

const OVERLOADED: &str = "HTTP/1.1 429 No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";

#[tokio::test]
async fn a_stopping_worker_lets_its_handlers_finish() {
    let rig = Rig::start().await;
    let stop = CancellationToken::new();
    let work = |stop: Data<CancellationToken>, cancel: Cancel| async move {
        stop.cancel();
        tokio::time::timeout(Duration::from_millis(300), cancel.cancelled()).await.map_or("whole", |()| "half")
    };
    let id = rig.client.submit("work", "").await.unwrap().execution_id;
    rig.worker().slots(1).data(stop.clone()).on("work", work).run(stop).await.unwrap();
    assert_eq!(rig.client.wait(id, PATIENCE).await.unwrap().result.unwrap(), "whole");
}

#[tokio::test]
async fn a_blocked_worker_keeps_its_lease_and_returns_the_task_that_cannot_start() {
    let rig = Rig::start().await;
    let (began, mut begins) = mpsc::unbounded_channel();
    let blocks = move |frames: Frames| {
        let began = began.clone();
        async move {
            // The renewals may reuse the connection of this call.
            frames.send("text").await?;
            let (release, released) = std::sync::mpsc::channel();
            began.send(release)?;
            released.recv()?;
            Ok::<_, HandlerError>(())
        }
    };
    let stop = CancellationToken::new();
    let worker = rig.worker().slots(2).lease_ttl(Duration::from_secs(3)).on("work", blocks).run(stop.clone());
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let thread = std::thread::spawn(move || runtime.block_on(worker));
    let blocker = rig.client.submit("work", "").await.unwrap().execution_id;
    let release = begins.recv().await.unwrap();

    let neighbour = rig.client.submit("work", "").timeout(Duration::from_secs(3)).await.unwrap().execution_id;
    let waited = rig.client.wait(neighbour, Duration::from_secs(4)).await;
    assert_eq!(waited.unwrap_err().code(), "timeout", "it waits beyond its limit and the blocker's lease");
    tokio::spawn(rig.worker().on("work", || async { "elsewhere" }).run(CancellationToken::new()));
    assert_eq!(rig.client.wait(neighbour, PATIENCE).await.unwrap().result.unwrap(), "elsewhere");

    stop.cancel();
    release.send(()).unwrap();
    assert!(rig.client.wait(blocker, PATIENCE).await.unwrap().is_success());
    for id in [blocker, neighbour] {
        assert_eq!(rig.engine.list_attempts(id, None, 10).await.unwrap().attempts.len(), 1);
    }
    assert!(begins.try_recv().is_err(), "the returned task has not started here");
    tokio::task::spawn_blocking(|| thread.join()).await.unwrap().unwrap().unwrap();
}

/// Holds back each response that carries a task with a start deadline.
struct SlowDelivery;

impl Tap for SlowDelivery {
    #[expect(clippy::disallowed_methods, reason = "the proxy has a thread for each connection")]
    fn response(&self, connection: &Connection, bytes: &[u8]) -> std::io::Result<()> {
        if String::from_utf8_lossy(bytes).contains("first_start") {
            // tidy: sleep because the deadline must pass on the server's real clock
            std::thread::sleep(Duration::from_millis(1100));
        }
        connection.reply(bytes)
    }
}

#[tokio::test]
async fn a_task_whose_start_deadline_passes_in_transit_never_starts() {
    let rig = Rig::start().await;
    let proxy = TcpProxy::tapped(port(&rig.url), || Some(SlowDelivery)).unwrap().detach();
    let worker = RemoteWorker::new(&format!("http://{proxy}"), None).unwrap();
    tokio::spawn(worker.on("work", || async {}).run(CancellationToken::new()));

    for (within, state) in [(PATIENCE, PublicState::Completed), (Duration::from_secs(1), PublicState::Expired)] {
        let id = rig.client.submit("work", "").start_within(within).await.unwrap().execution_id;
        assert_eq!(rig.client.wait(id, PATIENCE).await.unwrap().public_state, state);
    }
}

/// Refuses every second request for each path, beginning with the first.
struct Overload(Arc<Mutex<BTreeSet<String>>>);

impl Tap for Overload {
    fn request(&self, connection: &Connection, bytes: &[u8]) -> std::io::Result<()> {
        if let Some((path, _)) = String::from_utf8_lossy(bytes).split_once(" HTTP/1.1") {
            let mut refused = self.0.lock().unwrap();
            if !refused.remove(path) {
                refused.insert(path.to_owned());
                return connection.reply(OVERLOADED.as_bytes());
            }
        }
        connection.send(bytes)
    }
}

#[tokio::test]
async fn a_429_on_every_route_fails_nothing_and_repeats_no_step() {
    async fn order(steps: Steps, frames: Frames, runs: Data<AtomicU32>) -> Result<String, HandlerError> {
        let charge = |_| async {
            frames.send("charging").await?;
            Ok::<_, HandlerError>(runs.fetch_add(1, Ordering::SeqCst) + 1)
        };
        let charges = steps.run("charge", charge).await?;
        steps.wait("pause", Wait::pause(Duration::from_millis(1))).await?;
        Err(HandlerError::permanent("declined").with_category(format!("after {charges} charge")))
    }
    let rig = Rig::start().await;
    let refused = Arc::<Mutex<_>>::default();
    let proxy = TcpProxy::tapped(port(&rig.url), move || Some(Overload(refused.clone())));
    let worker = RemoteWorker::new(&format!("http://{}", proxy.unwrap().detach()), None).unwrap();
    let worker = worker.data(AtomicU32::new(0)).on("order", order).on("plain", || async {});
    let order = rig.client.submit("order", "").await.unwrap().execution_id;
    let plain = rig.client.submit("plain", "").await.unwrap().execution_id;
    tokio::spawn(worker.run(CancellationToken::new()));

    for (id, failure) in [(plain, None), (order, Some("after 1 charge"))] {
        rig.client.wait(id, PATIENCE).await.unwrap();
        let attempts = rig.engine.list_attempts(id, None, 10).await.unwrap().attempts;
        assert_eq!(attempts.iter().map(|attempt| attempt.failure_category.as_deref()).collect::<Vec<_>>(), [failure]);
    }
}

#[tokio::test]
async fn a_429_does_not_fail_a_task_that_waits_for_its_handler() {
    let rig = Rig::start().await;
    let (url, mut declines) = listen(&rig, "/decline HTTP", OVERLOADED);
    // The task is older than the patience, which the server counts from the first decline.
    let id = rig.client.submit("new", "").delay(Duration::from_millis(1100)).await.unwrap().execution_id;
    let stop = CancellationToken::new();
    let old = RemoteWorker::new(&url, None).unwrap().slots(1).wait_for_handlers(Duration::from_secs(1));
    let old = tokio::spawn(old.on("known", || async {}).run(stop.clone()));

    declines.changed().await.unwrap();
    stop.cancel();
    old.await.unwrap().unwrap();
    assert_ne!(rig.engine.read_execution_state(id).await.unwrap(), Some(PublicState::Failed));
    assert_eq!(*declines.borrow(), 2);
}
