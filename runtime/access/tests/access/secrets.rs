//! Users' values reach no key without `payloads`, and secrets reach no log and no event.

use crate::program::{Program, answer};
use crate::scopes::wait_for;
use crate::world::*;
use leasehold_access::Scope;
use leasehold_contract::*;
use leasehold_core::handle::BackendTag;
use leasehold_core::stream::StreamMode;
use leasehold_generators::{Call, Held, State, suspending};
use serde_json::value::RawValue;
use std::io::Write;
use std::sync::{Arc, Mutex};
use tracing_subscriber::fmt::format::FmtSpan;

const PLACES: [&str; 13] = [
    "payload", "result", "frame", "summary", "step", "bytes", "undo", "child", "message", "signal", "schedule",
    "subject", "state",
];

fn marker(place: &str) -> String {
    format!("\"MARKER-{place}\"")
}

/// Stores a marker in each place. Returns calls that read them, and a lease.
async fn mark(world: &World) -> (Vec<Call>, Held) {
    let engine = &*world.engine;
    let marked = |id| CreateExecution { input_payload: marker("payload").into(), ..create(id, "a", "a:alpha") };
    let (_, ended) = running(engine, marked(id(1))).await;
    engine.complete(&ended, Some(marker("result").into())).await.unwrap();

    let (claimed, handle) = running(engine, marked(id(2))).await;
    let mut patch = Frame::new(format!(r#"{{"a":{}}}"#, marker("summary")));
    patch.mode = StreamMode::Summary;
    engine.append_frame(AppendFrame::new(id(2), claimed.fence(), [Frame::new(marker("frame")), patch])).await.unwrap();
    let mut child = ChildRequest::new("work").with_payload(marker("child"));
    child.lane_id = Some(lane("a:beta"));
    let entries = vec![
        undoable(ChildRequest::new("work").with_payload(marker("undo"))).with_value(marker("step")),
        NewEntry::named(EntryKind::Result, "binary").with_value("MARKER-bytes"),
        spawn(child),
    ];
    let child_id = engine.write_steps(write(&claimed, entries)).await.unwrap().items[2].child_id.unwrap();
    engine.send_message(SendMessage::new(id(2), "news").with_value(marker("message"))).await.unwrap();
    let waitpoint = wait_for(world, &handle, &["only"], 1).await.primary;
    let signal =
        suspending::signal(&Program::new(0, "a", "b").dice, id(2), waitpoint.waitpoint_id, waitpoint.waitpoint_token);
    let payload = Some(marker("signal").into());
    engine.deliver_signal(DeliverSignal { payload, resume_delay_ms: 0, ..signal }).await.unwrap();
    let resumed = engine.poll_tasks(poll("a:alpha")).await.unwrap().remove(0).claimed;
    let held = Held::read(resumed.handle(BackendTag::Memory), BackendTag::Memory);

    world.clock.advance(1);
    wait_for(world, &running(engine, marked(id(3))).await.1, &["only"], 1).await;
    let state = args!(PutActor, {"name": "a:cart", "key": "ann", "namespace": "a", "state": {"is": "MARKER-state"}});
    world.guard(ROOT).await.put_actor(state).await.unwrap();

    let mut timed = schedule("a:alpha");
    timed.namespace = Some(namespace("a"));
    timed.execution.as_mut().unwrap().payload = Some(RawValue::from_string(marker("schedule")).unwrap());
    engine.put_schedule(timed).await.unwrap();

    let mut shown = GetSchedule::new("nightly");
    shown.namespace = Some(namespace("a"));
    let mut news = WriteSteps::new(id(2), resumed.fence(), 1, 3);
    news.entries.push(NewEntry::new(EntryKind::Woke));
    let mut calls = vec![
        shown.into(),
        ListApprovals::default().into(),
        ListActors::default().into(),
        ExportActors::default().into(),
        ReadActor::new("a:cart", "ann").in_namespace(namespace("a")).into(),
        WatchActor::new("a:cart", "ann").in_namespace(namespace("a")).into(),
        news.into(),
        Call::ObserveSignals(held.clone()),
        Call::PollTasks(poll("a:beta")),
        SearchExecutions::default().into(),
        Subscribe::after(EventCursor::START).into(),
    ];
    for id in [id(1), id(2), id(3), child_id] {
        calls.extend([
            Call::ReadExecutionContext(id),
            Call::GetExecutionResult(id),
            Call::ReadSuspension(id),
            Call::ReadExecutionStatus(id),
            Call::DescribeExecution(id),
            ListSteps::new(id).into(),
            ReadStream::new(id, 0).into(),
            TailStream::new(id, 0).into(),
            ReadSummary::new(id, 0).into(),
            FollowExecution::new(id).into(),
            ExplainExecution::new(id).into(),
            ReadExecutionPolicy::new(id).into(),
            ListExecutionEvents::new(id).into(),
        ]);
    }
    (calls, held)
}

#[tokio::test(start_paused = true)]
async fn no_marker_reaches_a_key_that_lacks_only_payloads() {
    for (seed, confinement) in [(1, None), (2, Some(namespace("a")))] {
        let world = World::new().await;
        let (calls, held) = mark(&world).await;
        let mut key = CreateApiKey::default();
        (key.name, key.namespace) = ("blind".to_owned(), confinement);
        key.scopes = Scope::ALL.into_iter().filter(|scope| *scope != Scope::Payloads).collect();
        let blind = world.key(key).await;
        let sees_none = async |call: &Call| {
            let (answer, text) = answer(&blind, call).await?;
            assert!(!text.contains("MARKER"), "{call:?}: {text}");
            Some(answer)
        };
        let mut seen_by_root = String::new();
        for call in &calls {
            sees_none(call).await.unwrap().ok();
            seen_by_root += &answer(&world.guard(ROOT).await, call).await.unwrap().1;
        }
        for place in PLACES {
            assert!(seen_by_root.contains(&format!("MARKER-{place}")), "no call reads the {place}");
        }
        assert_eq!(blind.list_steps(ListSteps::new(id(2))).await.unwrap().items[0].name.as_deref(), Some("step"));

        let mut program = Program::new(seed, "a", "b");
        program.model.set(id(1), State::Ended);
        program.model.hold(held);
        for _ in 0..300 {
            for call in program.draw(world.now()) {
                if let Some(answer) = sees_none(&call).await {
                    program.model.learn(&call, &answer, BackendTag::Memory);
                }
            }
        }
    }
}

#[derive(Clone, Default)]
struct Log(Arc<Mutex<Vec<u8>>>);

impl Write for Log {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        self.0.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

impl Log {
    fn text(&self) -> String {
        String::from_utf8(self.0.lock().unwrap().clone()).unwrap()
    }
}

#[tokio::test(start_paused = true)]
async fn no_secret_reaches_a_log_or_an_event_and_denials_are_one_line_a_minute() {
    let log = Log::default();
    let (writer, format) = (log.clone(), tracing_subscriber::fmt().with_ansi(false).with_span_events(FmtSpan::NEW));
    let subscriber = format.with_max_level(tracing::Level::TRACE).with_writer(move || writer.clone()).finish();
    // With a single subscriber, another thread's first use of a line would disable that line for all.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let _guard = tracing::subscriber::set_default(subscriber);
    let world = World::new().await;
    let (access, root) = (&world.access, world.guard(ROOT).await);
    mark(&world).await;

    let first = root.create_api_key(confined("a")).await.unwrap().secret.reveal().to_owned();
    let second = root.rotate_api_key(RotateApiKey::new("a")).await.unwrap().secret.reveal().to_owned();
    let a = world.guard(&second).await;
    let cookie = access.login(&first, None).await.unwrap();
    let token = access.read_token(a.caller(), id(1), None).await.unwrap();
    access.resolve_cookie(&cookie.text, None).await.unwrap();
    let reader = world.guard(&token.text).await;
    let waitpoint_secret = "5e".repeat(32);
    let rotation = RotateHmacSecret {
        new_kid: "two".into(),
        new_secret_hex: SecretHex::new(waitpoint_secret.clone()),
        grace_ms: 0,
    };
    root.rotate_waitpoint_hmac_secret_all(rotation).await.unwrap();
    // Secrets in the wrong places.
    assert_eq!(code(root.revoke_api_key(RevokeApiKey::new(&*second)).await), "invalid_input");
    assert_eq!(code(a.create_execution(create(id(7), &second, "a:mail")).await), "namespace_refused");
    for wrong in [&*second, ROOT, &*cookie.text] {
        assert_eq!(code(access.resolve_read_token(wrong, None).await), "unauthorized");
    }
    world.advance(60_000).await;
    assert_eq!(code(access.login(&format!("{second}0"), None).await), "unauthorized");

    let lines = log.text();
    let denied: Vec<_> = lines.lines().filter(|line| line.contains("code=\"unauthorized\"")).collect();
    assert!(matches!(denied[..], [one, two] if one.contains("repeats=0") && two.contains("repeats=2")), "{denied:?}");
    assert!(access.denials().contains(&("unauthorized", 4)));

    let audit = Subscribe { family: Some(EventFamily::Audit), ..Subscribe::after(EventCursor::START) };
    let mut all = format!("{lines} {cookie:?} {token:?} {a:?} {reader:?} {access:?}");
    for call in [audit.into(), Subscribe::after(EventCursor::START).into(), ListAudit::default().into()] {
        all += &answer(&root, &call).await.unwrap().1;
    }
    assert!(all.contains("rotate_api_key") && all.contains("AuditEnded"));
    let signing = format!("{:?}", world.keys.signing_secret().await.unwrap().reveal());
    for secret in [&first, &second, &cookie.text, &token.text, &waitpoint_secret, &signing, ROOT] {
        assert!(!all.contains(&secret[secret.len() - 20..]), "{secret}");
    }
    assert!(!all.contains("MARKER"));
}
