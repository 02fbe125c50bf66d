//! Workers behind a proxy that counts requests and fails one.

use crate::remote::{PATIENCE, Rig};
use leasehold_contract::{Reads, ResumeExecution};
use leasehold_core::record::ResumeTrigger;
use leasehold_sdk::{Cancel, Child, Data, Frames, HandlerError, Payload, RemoteError, RemoteWorker, Steps, Wait};
use leasehold_services::{Connection, Tap, TcpProxy};
use std::io;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Stands for the answer of a proxy that only counts.
pub const PASS: &str = "pass";

/// Stands for a proxy that forwards the request and hangs up at its answer.
pub const LOSE: &str = "lose";

/// Stands for a proxy that forwards the request and never sends its answer.
pub const WITHHOLD: &str = "withhold";

/// Stands for a proxy that lets a request run on after its client has hung up, as HAProxy does by default.
const OUTLAST: &str = "outlast";

/// Answers the first request for `route` itself, and counts all of them.
fn proxy(rig: &Rig, route: &'static str, answer: &'static str) -> (RemoteWorker, watch::Receiver<u32>) {
    let (url, counted) = listen(rig, route, answer);
    (RemoteWorker::new(&url, None).unwrap(), counted)
}

pub fn listen(rig: &Rig, route: &'static str, answer: &'static str) -> (String, watch::Receiver<u32>) {
    let (count, counted) = watch::channel(0);
    let taps = move || Some(Watch { route, answer, count: count.clone(), broken: OnceLock::new() });
    (format!("http://{}", TcpProxy::tapped(port(&rig.url), taps).unwrap().detach()), counted)
}

pub fn port(url: &str) -> u16 {
    url.rsplit(':').next().unwrap().parse().unwrap()
}

/// Watches one connection for a route.
struct Watch {
    route: &'static str,
    answer: &'static str,
    count: watch::Sender<u32>,
    broken: OnceLock<Broken>,
}

#[derive(PartialEq)]
enum Broken {
    /// The next response closes the connection.
    Losing,
    /// Nothing more passes, and only the client closes the connection.
    Silent,
}

impl Watch {
    /// Counts a request for the route. Returns true for the first one of all connections.
    fn count(&self) -> bool {
        let mut is_first = false;
        self.count.send_modify(|count| {
            is_first = *count == 0;
            *count += 1;
        });
        is_first
    }

    fn is_silent(&self) -> bool {
        self.broken.get() == Some(&Broken::Silent)
    }
}

impl Tap for Watch {
    fn request(&self, connection: &Connection, bytes: &[u8]) -> io::Result<()> {
        if self.is_silent() {
            return Ok(());
        }
        let is_first = String::from_utf8_lossy(bytes).contains(self.route) && self.count();
        let answer = if is_first { self.answer } else { PASS };
        if ![PASS, OUTLAST].contains(&answer) {
            self.broken.get_or_init(|| if answer == LOSE { Broken::Losing } else { Broken::Silent });
        }
        match answer {
            PASS | OUTLAST | LOSE | WITHHOLD => connection.send(bytes),
            own => connection.reply(own.as_bytes()),
        }
    }

    fn response(&self, connection: &Connection, bytes: &[u8]) -> io::Result<()> {
        match self.broken.get() {
            None => connection.reply(bytes),
            Some(Broken::Losing) => connection.cut(),
            Some(Broken::Silent) => Ok(()),
        }
    }

    fn requests_ended(&self, connection: &Connection) -> io::Result<()> {
        if self.answer == OUTLAST { Ok(()) } else { connection.cut() }
    }

    fn responses_ended(&self, connection: &Connection) -> io::Result<()> {
        if self.is_silent() { Ok(()) } else { connection.cut() }
    }
}

#[tokio::test]
async fn a_proxys_own_refusal_does_not_turn_finished_work_into_a_failure() {
    for answer in [
        "HTTP/1.1 403 No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 404 Not Found\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 408 Request Timeout\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
    ] {
        let rig = Rig::start().await;
        let (worker, completes) = proxy(&rig, "\"completions\"", answer);
        tokio::spawn(worker.on("work", || async { "done" }).run(CancellationToken::new()));
        let id = rig.client.submit("work", "").await.unwrap().execution_id;
        assert!(rig.client.wait(id, PATIENCE).await.unwrap().is_success());
        let attempts = rig.engine.list_attempts(id, None, 10).await.unwrap().attempts;
        // Only a timeout is repeated on the exchange. After a refusal, the result takes its own route.
        assert_eq!((attempts.len(), *completes.borrow()), (1, if answer.contains("408") { 2 } else { 1 }));
    }
}

#[tokio::test]
async fn a_renewal_without_an_answer_does_not_hide_that_the_lease_is_over() {
    let rig = Rig::start().await;
    let (worker, _renewals) = proxy(&rig, "/renew HTTP", "");
    let (tokens, mut started) = tokio::sync::mpsc::unbounded_channel();
    let handler = move |leasehold_sdk::Cancel(token)| {
        tokens.send(token).unwrap();
        std::future::pending::<()>()
    };
    tokio::spawn(worker.slots(1).lease_ttl(Duration::from_secs(1)).on("work", handler).run(CancellationToken::new()));
    rig.client.submit("work", "").await.unwrap();
    tokio::time::timeout(PATIENCE, started.recv().await.unwrap().cancelled()).await.unwrap();
}

/// Waits, in the first run only, until the lease has lapsed for the worker.
async fn lapse_once(has_run: &AtomicBool, token: &CancellationToken) {
    if !has_run.swap(true, Ordering::Relaxed) {
        token.cancelled().await;
    }
}

/// Lets the lease lapse for the worker but not for the engine, and fails the first call of the route.
async fn outlast_the_lease(route: &'static str, register: impl FnOnce(RemoteWorker) -> RemoteWorker) {
    let mut rig = Rig::start().await;
    // The engine counts the renewal whose answer the worker never gets.
    rig.url = listen(&rig, "/renew HTTP", WITHHOLD).0;
    let outage = "HTTP/1.1 503 No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
    let worker = proxy(&rig, route, outage).0.slots(1).lease_ttl(Duration::from_secs(1)).data(AtomicBool::new(false));
    tokio::spawn(register(worker).run(CancellationToken::new()));
    let id = rig.client.submit("work", "").await.unwrap().execution_id;
    assert!(rig.client.wait(id, PATIENCE).await.unwrap().is_success());
}

#[tokio::test]
async fn an_outage_that_outlasts_the_lease_does_not_fail_a_wait() {
    async fn work(has_run: Data<AtomicBool>, Cancel(token): Cancel, steps: Steps) -> Result<(), HandlerError> {
        lapse_once(&has_run, &token).await;
        steps.wait("step", Wait::pause(Duration::from_millis(1))).await?;
        Ok(())
    }
    outlast_the_lease("/v1/time HTTP", |worker| worker.on("work", work)).await;
}

#[tokio::test]
async fn an_outage_that_outlasts_the_lease_does_not_fail_a_frame() {
    async fn work(has_run: Data<AtomicBool>, Cancel(token): Cancel, frames: Frames) -> Result<(), HandlerError> {
        lapse_once(&has_run, &token).await;
        frames.send("text").await?;
        Ok(())
    }
    outlast_the_lease("/frames HTTP", |worker| worker.on("work", work)).await;
}

/// Runs a backlog on 64 slots. Every fourth fails; each must end with its first attempt.
async fn drain(rig: &Rig, worker: RemoteWorker, count: u32) {
    let submissions: Vec<_> = (0..count).map(|number| rig.client.submit_json("work", &(number % 4 > 0))).collect();
    let submitted = rig.client.submit_many(submissions).await;
    let work =
        |Payload(succeeds): Payload<bool>| async move { succeeds.then_some(()).ok_or(HandlerError::permanent("no")) };
    tokio::spawn(worker.on("work", work).run(CancellationToken::new()));
    for (number, one) in submitted.into_iter().enumerate() {
        let id = one.unwrap().execution_id;
        assert_eq!(rig.client.wait(id, PATIENCE).await.unwrap().is_success(), number % 4 > 0);
        assert_eq!(rig.engine.list_attempts(id, None, 10).await.unwrap().attempts.len(), 1);
    }
}

#[tokio::test]
async fn a_busy_worker_sends_less_than_one_request_for_five_executions() {
    let rig = Rig::start().await;
    let (worker, requests) = proxy(&rig, " HTTP/1.1", PASS);
    drain(&rig, worker, 640).await;
    assert!((10..128).contains(&*requests.borrow()), "{requests:?}");
}

#[tokio::test]
async fn the_calls_of_a_batch_that_is_refused_or_lost_still_arrive() {
    for answer in [
        "HTTP/1.1 404 Not Found\r\nconnection: close\r\ncontent-length: 20\r\n\r\n{\"error\":\"no route\"}",
        "HTTP/1.1 413 Payload Too Large\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 502 Bad Gateway\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
    ] {
        let rig = Rig::start().await;
        // This text stands between two completions of one request.
        let (worker, batches) = proxy(&rig, "],[\"", answer);
        drain(&rig, worker, 80).await;
        assert!(*batches.borrow() > 0);
    }
}

#[tokio::test]
async fn a_refused_token_ends_the_worker_and_an_outage_does_not() {
    let rig = Rig::start().await;
    let (worker, _) = proxy(&rig, "/exchange HTTP", "HTTP/1.1 401 No\r\ncontent-length: 0\r\n\r\n");
    let error = worker.run(CancellationToken::new()).await.unwrap_err();
    assert!(matches!(error, RemoteError::Refused { status: 401, .. }), "{error}");
    let outage = "HTTP/1.1 503 No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
    drain(&rig, proxy(&rig, "/exchange HTTP", outage).0, 4).await;
}

#[tokio::test]
async fn one_error_page_of_a_proxy_does_not_end_the_worker() {
    let rig = Rig::start().await;
    let page = "HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
    drain(&rig, proxy(&rig, "/exchange HTTP", page).0, 4).await;
}

#[tokio::test]
async fn a_result_that_a_firewall_refuses_fails_the_attempt() {
    let mut rig = Rig::start().await;
    let refusal = "HTTP/1.1 403 No\r\nconnection: close\r\ncontent-length: 0\r\n\r\n";
    rig.url = listen(&rig, "/complete HTTP", refusal).0;
    let (worker, _) = proxy(&rig, "\"completions\"", refusal);
    tokio::spawn(worker.on("work", || async { "done" }).run(CancellationToken::new()));
    let id = rig.client.submit("work", "").await.unwrap().execution_id;
    rig.client.wait(id, PATIENCE).await.unwrap();
    let attempts = rig.engine.list_attempts(id, None, 10).await.unwrap().attempts;
    assert_eq!(attempts[0].failure_category.as_deref(), Some("handler_result"));
}

#[tokio::test]
async fn a_resumed_handler_gets_its_suspension_with_the_task() {
    let rig = Rig::start().await;
    let (worker, reads) = proxy(&rig, "/suspension HTTP", PASS);
    let mut events = rig.events().await;
    let handler = |steps: Steps| async move {
        Ok::<_, HandlerError>(format!("{:?}", steps.wait("step", Wait::operator()).await?.how))
    };
    tokio::spawn(worker.on("work", handler).run(CancellationToken::new()));
    let execution_id = rig.client.submit("work", "").await.unwrap().execution_id;
    rig.suspended(&mut events, execution_id).await;
    let of_first_run = *reads.borrow();
    rig.client
        .engine()
        .resume_execution(ResumeExecution { execution_id, trigger: ResumeTrigger::Operator, resume_delay_ms: 0 })
        .await
        .unwrap();
    assert_eq!(rig.client.wait(execution_id, PATIENCE).await.unwrap().result.unwrap(), "Overridden");
    assert_eq!(*reads.borrow(), of_first_run);
}

#[tokio::test]
async fn renewals_that_are_pending_together_share_a_request_and_keep_their_own_answers() {
    use leasehold_contract::{Leases, RenewLease, Work};
    let rig = Rig::start().await;
    let (url, requests) = listen(&rig, " HTTP/1.1", PASS);
    let engine = leasehold_client::HttpEngine::new(leasehold_client::Client::new(&url, None).unwrap()).batching();
    rig.client.submit("work", "").await.unwrap();
    let options = leasehold_sdk::FleetOptions::new(
        "w".parse().unwrap(),
        "w-1".parse().unwrap(),
        vec!["default".parse().unwrap()],
    );
    let lease = rig.engine.poll_tasks(options.poll(1, PATIENCE)).await.unwrap().remove(0).claimed;
    let (execution_id, attempt_index) = (lease.execution_id, lease.attempt_index);
    let renew = |lease_ttl_ms| {
        engine.renew_lease(RenewLease { execution_id, attempt_index, fence: lease.fence().into(), lease_ttl_ms })
    };
    let answers = futures::future::join_all([60_000, 0, 60_000].map(renew)).await;
    let codes: Vec<_> = answers.into_iter().map(|answer| answer.err().map(|error| error.code())).collect();
    assert_eq!((codes, *requests.borrow()), (vec![None, Some("invalid_input"), None], 1));
}

#[tokio::test]
async fn a_worker_lists_itself_and_works_even_if_that_fails() {
    use leasehold_contract::{ListWorkers, Workers};
    let rig = Rig::start().await;
    let no_route = "HTTP/1.1 404 Not Found\r\nconnection: close\r\ncontent-length: 20\r\n\r\n{\"error\":\"no route\"}";
    let (worker, mut registrations) = proxy(&rig, "/v1/workers HTTP", no_route);
    tokio::spawn(worker.on("work", || async {}).run(CancellationToken::new()));
    registrations.changed().await.unwrap();
    let id = rig.client.submit("work", "").await.unwrap().execution_id;
    assert!(rig.client.wait(id, PATIENCE).await.unwrap().is_success());

    tokio::spawn(rig.worker().lanes(["mail"]).version("1.4").on("send", || async {}).run(CancellationToken::new()));
    let listed = async {
        loop {
            let args = ListWorkers { lane_id: "mail".parse().ok(), ..ListWorkers::default() };
            match rig.engine.list_workers(args).await.unwrap().items.pop() {
                Some(entry) => return entry,
                None => tokio::task::yield_now().await,
            }
        }
    };
    let entry = tokio::time::timeout(PATIENCE, listed).await.unwrap();
    assert_eq!((entry.version.as_deref(), entry.kinds.concat().as_str()), (Some("1.4"), "send"));
}

#[tokio::test]
async fn a_frame_whose_answer_is_lost_is_appended_once() {
    use leasehold_sdk::{FollowItem, Frames};
    let rig = Rig::start().await;
    let (worker, appends) = proxy(&rig, "/frames HTTP", LOSE);
    let handler = |frames: Frames| async move {
        tokio::try_join!(frames.send("a"), frames.send(vec![0; 65_536]))?;
        Ok::<_, HandlerError>("done")
    };
    tokio::spawn(worker.on("work", handler).run(CancellationToken::new()));
    let id = rig.client.submit("work", "").await.unwrap().execution_id;
    let items: Vec<_> = futures::TryStreamExt::try_collect(rig.client.follow(id).await.unwrap()).await.unwrap();
    let [FollowItem::Frame(a), FollowItem::Frame(b), _, FollowItem::Ended(end)] = &items[..] else {
        panic!("{}", items.len())
    };
    assert_eq!((a.payload.len(), b.payload.len(), end.result.as_deref()), (1, 65_536, Some("done")));
    assert_eq!(*appends.borrow(), 3);
}

#[tokio::test]
async fn a_stopping_worker_lets_its_poll_end_and_gives_the_task_back() {
    use leasehold_contract::Work;
    use leasehold_core::handle::HandleKind::Fresh;
    let no_route = "HTTP/1.1 404 Not Found\r\nconnection: close\r\ncontent-length: 20\r\n\r\n{\"error\":\"no route\"}";
    for (route, answer) in [("/exchange HTTP", OUTLAST), ("/give-back HTTP", no_route)] {
        let rig = Rig::start().await;
        let (stop, worker) = (CancellationToken::new(), proxy(&rig, route, answer).0);
        let worker = tokio::spawn(worker.on("work", || async { "too early" }).run(stop.clone()));
        while rig.engine.dispatcher().get().free_slots().is_empty() {
            tokio::task::yield_now().await;
        }
        stop.cancel();
        for _ in 0..200 {
            tokio::task::yield_now().await;
        }
        let id = rig.client.submit("work", "").await.unwrap().execution_id;
        worker.await.unwrap().unwrap();
        let lanes = vec!["default".parse().unwrap()];
        let options = leasehold_sdk::FleetOptions::new("w".parse().unwrap(), "w-1".parse().unwrap(), lanes);
        let task = rig.engine.poll_tasks(options.poll(1, Duration::from_secs(5))).await.unwrap().remove(0).claimed;
        assert_eq!((task.execution_id, task.attempt_index.0), (id, 0));
        assert_eq!(task.kind, Fresh);
    }
}

/// Stores more than a task carries, and then parks ten times.
async fn long_journal(steps: Steps) -> Result<(), HandlerError> {
    steps.run("large", |_| async { Ok::<_, HandlerError>("x".repeat(100_000)) }).await?;
    for number in 0..10 {
        steps.call::<()>(("child", number), Child::json("child", &())).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_worker_reads_no_entry_that_its_cache_has() {
    for (cache, reads) in [(1 << 20, 0), (0, 10)] {
        let rig = Rig::start().await;
        let (worker, lists) = proxy(&rig, "/steps?", PASS);
        let worker = worker.journal_cache(cache).on("long", long_journal).on("child", || async {});
        tokio::spawn(worker.run(CancellationToken::new()));
        let id = rig.client.submit("long", "").await.unwrap().execution_id;
        assert!(rig.client.wait(id, PATIENCE).await.unwrap().is_success());
        assert_eq!(*lists.borrow(), reads);
    }
}

#[tokio::test]
async fn a_write_whose_answer_is_lost_is_stored_once() {
    let rig = Rig::start().await;
    let (worker, writes) = proxy(&rig, "\"kind\":\"spawn\"", LOSE);
    let handler = |steps: Steps| async move {
        steps.spawn("child", Child::json("child", &()).lane("unserved")).await?;
        Ok::<_, HandlerError>(())
    };
    tokio::spawn(worker.on("work", handler).run(CancellationToken::new()));
    let id = rig.client.submit("work", "").await.unwrap().execution_id;
    assert!(rig.client.wait(id, PATIENCE).await.unwrap().is_success());
    assert_eq!((rig.client.steps(id).await.unwrap().len(), *writes.borrow()), (1, 2));
}

#[tokio::test]
async fn a_poll_whose_answer_is_lost_is_repeated_and_gets_its_task() {
    let rig = Rig::start().await;
    let (worker, _) = proxy(&rig, "\"credits\"", LOSE);
    let id = rig.client.submit("work", "").await.unwrap().execution_id;
    tokio::spawn(worker.lease_ttl(10 * PATIENCE).on("work", || async {}).run(CancellationToken::new()));
    assert!(rig.client.wait(id, PATIENCE).await.unwrap().is_success());
}

#[tokio::test]
async fn a_surplus_read_is_sent_again_after_the_advised_pause() {
    use leasehold_contract::Maintenance;
    let body = r#"{"error":"busy","code":"resource_exhausted","retry_after_ms":200,"facts":{"subject":"read queue"}}"#;
    let busy = format!("HTTP/1.1 429 No\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    let rig = Rig::start().await;
    let (url, reads) = listen(&rig, "/v1/time HTTP", busy.leak());
    let engine = leasehold_client::HttpEngine::new(leasehold_client::Client::new(&url, None).unwrap());
    let began = tokio::time::Instant::now();
    engine.server_time_ms().await.unwrap();
    assert!(began.elapsed() >= Duration::from_millis(200));
    assert_eq!(*reads.borrow(), 2);
}
