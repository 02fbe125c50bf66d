//! API keys and the audit: their reads, a store that is full or fails, and the log.

use crate::fixture::{Fixture, settle};
use crate::log::Log;
use leasehold_contract::{
    ApiKeyId, ApiKeySecret, AuditCall, CreateApiKey, GetApiKey, Keystore, ListApiKeys, ListAudit, RevokeApiKey, Role,
    RotateApiKey, Upkeep,
};
use leasehold_core::access::AUDIT_KEEP_MS;
use leasehold_core::command::{Operation, StoreApiKey};
use leasehold_core::partition::Partition;
use leasehold_core::record::RecordKind;
use leasehold_memory::CommitFault;

async fn with_keys(count: u64) -> Fixture {
    let fixture = Fixture::new().await;
    let store = |number| {
        let (id, args) = (ApiKeyId(number), CreateApiKey::new(format!("key-{number}"), Role::Worker));
        let key = args.record(id, ApiKeySecret::new(id, [1; 32]).digest(), fixture.engine.now()).unwrap();
        (StoreApiKey { key }.into_command(), false)
    };
    for first in (0..count).step_by(100) {
        let stored = fixture.engine.router().submit_bulk((first..count.min(first + 100)).map(store).collect()).await;
        assert!(stored.iter().all(Result::is_ok), "{stored:?}");
    }
    fixture
}

fn reads(fixture: &Fixture) -> (u64, u64) {
    (fixture.backend.reads(), fixture.backend.records_read())
}

#[tokio::test]
async fn a_node_with_ten_thousand_keys_reads_none_at_its_start_or_while_it_is_idle() {
    let (mut few, mut many) = (with_keys(1).await, with_keys(10_000).await);
    assert_eq!(many.count_of(Partition::SYSTEM, RecordKind::ApiKey), 10_000);
    for fixture in [&mut few, &mut many] {
        fixture.crash().await;
        fixture.pass(120).await;
    }
    let idle = reads(&many);
    assert_eq!(idle, reads(&few));
    // The counts would have shown a key.
    many.engine.load_api_key(ApiKeyId(9999)).await.unwrap().unwrap();
    assert_eq!(reads(&many), (idle.0 + 1, idle.1 + 1));
    assert_eq!(many.engine.list_api_keys(ListApiKeys::default()).await.unwrap().items.len(), 100);
    assert_eq!(reads(&many), (idle.0 + 3, idle.1 + 202));

    let mut absent = ListApiKeys::default();
    absent.namespace = Some("shop".parse().unwrap());
    let page = many.engine.list_api_keys(absent.clone()).await.unwrap();
    assert_eq!((page.items.len(), reads(&many).1), (0, idle.1 + 10_202));
    absent.cursor = Some(page.next.unwrap());
    assert_eq!(many.engine.list_api_keys(absent).await.unwrap().next, None);
}

#[tokio::test]
async fn a_store_that_cannot_be_read_never_makes_a_key_unknown() {
    let fixture = with_keys(1).await;
    fixture.no_reads();
    assert!(fixture.engine.load_api_key(ApiKeyId(0)).await.unwrap_err().is_retryable());
}

#[tokio::test]
async fn on_a_full_store_a_key_is_revoked_and_only_the_log_has_the_audit() {
    let (fixture, call) = (with_keys(1).await, AuditCall::new("ann", "cancel_execution"));
    let (log, _guard) = Log::capture_from(tracing::Level::WARN);
    // First the commit finds no room, then the router knows it.
    fixture.plan.next_commit(CommitFault::Full);
    for is_known in [false, true] {
        fixture.plan.full(is_known);
        assert_eq!(fixture.engine.begin_audit(&call).await, Ok(None));
        fixture.engine.end_audit(None, &call, "ok").await;
        let lines: Vec<_> = log.take().into_iter().filter(|line| line.contains("cancel_execution")).collect();
        assert!(lines.len() == 2 && lines[1].contains(r#"outcome="ok""#), "{lines:?}");
    }
    fixture.engine.revoke_api_key(RevokeApiKey::new("key-0")).await.unwrap();
    assert_eq!(fixture.engine.list_audit(ListAudit::default()).await.unwrap().items, []);
}

#[tokio::test]
async fn an_entry_that_is_not_stored_refuses_the_call_and_an_outcome_goes_to_the_log() {
    let (fixture, call) = (Fixture::new().await, AuditCall::new("ann", "replay_execution"));
    let id = fixture.engine.begin_audit(&call).await.unwrap();
    let (log, _guard) = Log::capture_from(tracing::Level::WARN);
    fixture.plan.next_commit(CommitFault::Full);
    fixture.engine.end_audit(id, &call, "ok").await;
    assert!(log.take().iter().any(|line| line.contains("audit_id=1") && line.contains(r#"outcome="ok""#)));
    assert_eq!(fixture.engine.list_audit(ListAudit::default()).await.unwrap().items[0].outcome, None);

    let stopped = Fixture::new().await.engine;
    stopped.shutdown().await;
    assert!(stopped.begin_audit(&call).await.unwrap_err().is_retryable());
}

#[tokio::test]
async fn old_entries_go_by_themselves_also_after_a_restart() {
    let mut fixture = Fixture::new().await;
    for _ in 0..300 {
        fixture.engine.begin_audit(&AuditCall::new("ann", "login")).await.unwrap();
    }
    for (ms, left) in [(AUDIT_KEEP_MS - 60_000, 300), (3_660_000, 0)] {
        fixture.backend.crash();
        fixture.clock.advance(ms);
        fixture.crash().await;
        fixture.pass(3).await;
        assert_eq!(fixture.count_of(Partition::SYSTEM, RecordKind::AuditEntry), left);
        assert_eq!(fixture.count_of(Partition::SYSTEM, RecordKind::Timer), left.min(1));
    }
}

#[tokio::test]
async fn no_secret_reaches_a_log_a_span_or_a_refusal() {
    let (log, _guard) = Log::capture_from(tracing::Level::TRACE);
    let fixture = Fixture::new().await;
    let engine = &fixture.engine;
    let first = engine.create_api_key(CreateApiKey::new("ci", Role::Admin)).await.unwrap();
    let second = engine.rotate_api_key(RotateApiKey::new("ci")).await.unwrap();
    let (text, signing) = (second.secret.reveal(), engine.signing_secret().await.unwrap());
    let mut call = AuditCall::new("ci", "get_api_key");
    call.target = Some(text.to_owned());
    engine.end_audit(None, &call, "invalid_input").await;
    let refusals = [
        engine.get_api_key(GetApiKey::new(text)).await.unwrap_err(),
        engine.get_api_key(GetApiKey::new(&text[..80])).await.unwrap_err(),
        engine.create_api_key(CreateApiKey::new(text, Role::Admin)).await.unwrap_err(),
    ];
    settle().await;
    let shown = format!("{:?} {first:?} {second:?} {signing:?} {refusals:?}", log.take());
    assert!(shown.contains("rotate_api_key") && shown.contains("_***"), "{shown}");
    for secret in [&first.secret.reveal()[20..40], &text[20..40], &format!("{:?}", signing.reveal())[1..20]] {
        assert!(!shown.contains(secret), "{shown}");
    }
}
