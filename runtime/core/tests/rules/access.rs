//! API keys, the signing secret and the audit.

use crate::fixture::{World, refused};
use crate::waits::codec::hex;
use leasehold_core::access::{
    AUDIT_ENTRIES_MAX, AUDIT_KEEP_MS, ApiKey, ApiKeyId, ApiKeySecret, AuditCall, AuditEntry, AuditId, AuditRange,
    CreateApiKey, Role, Scopes, SigningSecret,
};
use leasehold_core::codec::encode;
use leasehold_core::command::{
    ApiKeyChange, BeginAudit, ChangeApiKey, EndAudit, RunDeferred, SeedSigningSecret, StoreApiKey,
};
use leasehold_core::error::EngineError;
use leasehold_core::record::{Kinded, Record, Timer};
use leasehold_core::wire::decode_request;
use serde_json::json;
use std::fmt::Write;
use std::sync::Arc;

const ID: ApiKeyId = ApiKeyId(0xab);
const HOUR_MS: u64 = 3_600_000;

fn secret(byte: u8) -> ApiKeySecret {
    ApiKeySecret::new(ID, [byte; 32])
}

fn record(w: &World, args: serde_json::Value) -> Result<ApiKey, EngineError> {
    serde_json::from_value::<CreateApiKey>(args).unwrap().record(ID, secret(1).digest(), w.now)
}

/// Returns a world with a key that has `secret(1)`.
fn with_key(expires_in_ms: Option<u64>) -> World {
    let mut w = World::new();
    let key = record(&w, json!({"name": "ci", "role": "worker", "expires_in_ms": expires_in_ms})).unwrap();
    w.run(StoreApiKey { key }).unwrap();
    w
}

fn rotate(w: &mut World, byte: u8, grace_ms: u64, life_ms: Option<u64>) -> Result<Arc<ApiKey>, EngineError> {
    let (digest, expires_at) = (secret(byte).digest(), life_ms.map(|ms| w.now.plus(ms)));
    w.run(ChangeApiKey { id: ID, change: ApiKeyChange::Rotate { digest, grace_ms, expires_at } }).map(Option::unwrap)
}

/// Returns the generations of the secrets 1 to 3 that work after some time.
fn working(w: &World, key: &ApiKey, in_ms: u64) -> [Option<u32>; 3] {
    [1, 2, 3].map(|byte| key.verify(&secret(byte).digest(), w.now.plus(in_ms)))
}

fn begin(w: &mut World) -> AuditId {
    w.run(BeginAudit { call: AuditCall::new("ann", "replay_execution"), detail: None }).unwrap()
}

fn entries(w: &World) -> Vec<u64> {
    let mut ids: Vec<_> = w.records.values().filter_map(Record::named::<AuditEntry>).map(|one| one.id.0).collect();
    ids.sort_unstable();
    ids
}

/// Fires the only timer at its time. Returns false without one.
fn trim(w: &mut World) -> bool {
    let timers: Vec<_> = w.records.values().filter_map(Record::named::<Timer>).collect();
    let [timer] = &timers[..] else {
        assert_eq!(timers, []);
        return false;
    };
    w.pass(timer.at.since(w.now));
    let command = decode_request(timer.command.bytes()).unwrap();
    w.run(RunDeferred::new(command, Some(timer.clone()))).unwrap().unwrap().unwrap();
    true
}

#[test]
fn each_role_has_these_scopes() {
    let roles: Vec<_> = Role::ALL.iter().map(|role| format!("{}: {}", role.name(), role.scopes())).collect();
    let expected = [
        "viewer: read",
        "producer: read, payloads, submit, signal",
        "worker: read, payloads, submit, work, signal",
        "approver: read, payloads, approve",
        "operator: read, payloads, submit, signal, approve, operate",
        "admin: read, payloads, submit, work, signal, approve, operate, admin",
    ];
    assert_eq!(roles, expected);
    assert!(Role::ALL.iter().all(|role| json!(role) == role.name() && Role::of(role.scopes()) == Some(*role)));
}

#[test]
fn scopes_are_read_in_any_letter_case_and_an_unknown_one_is_named() {
    let read = |names| serde_json::from_value::<Scopes>(names);
    assert_eq!(json!(read(json!(["Work", " read", "work"])).unwrap()), json!(["read", "work"]));
    assert!(
        read(json!(["any"])).unwrap_err().to_string().starts_with("`any` is not a known scope; use read, payloads")
    );
}

#[test]
fn only_the_whole_text_of_a_key_is_read() {
    let text = secret(0x1f).reveal().to_owned();
    assert_eq!(text, format!("lh_00000000000000ab_{}", "1f".repeat(32)));
    assert_eq!(ApiKeySecret::parse(&text), Some((ID, secret(0x1f).digest())));
    let signed = text.replacen("_0", "_+", 1);
    for wrong in ["", "lh_", &text[1..], &text[..83], &format!("{text}0"), &signed, &text.replace('f', "é")] {
        assert_eq!(ApiKeySecret::parse(wrong), None, "{wrong}");
    }
}

#[test]
fn a_rotation_keeps_only_the_last_secret_and_only_for_its_grace() {
    let mut w = with_key(None);
    let key = rotate(&mut w, 2, 1000, None).unwrap();
    assert_eq!([999, 1000].map(|ms| working(&w, &key, ms)), [[Some(0), Some(1), None], [None, Some(1), None]]);
    assert_eq!([999, 1000].map(|ms| key.accepts(0, w.now.plus(ms))), [true, false]);
    let key = rotate(&mut w, 3, 1000, None).unwrap();
    assert_eq!((working(&w, &key, 0), key.accepts(0, w.now)), ([None, Some(1), Some(2)], false));
    let key = rotate(&mut w, 1, 0, None).unwrap();
    assert_eq!(working(&w, &key, 0), [Some(3), None, None]);
}

#[test]
fn a_new_life_never_extends_or_revives_the_old_secret() {
    let mut w = with_key(Some(1000));
    let key = rotate(&mut w, 2, HOUR_MS, Some(5000)).unwrap();
    let expected = [[Some(0), Some(1), None], [None, Some(1), None], [None; 3]];
    assert_eq!([999, 1000, 5000].map(|ms| working(&w, &key, ms)), expected);
    w.pass(5000);
    refused(rotate(&mut w, 3, HOUR_MS, None), "invalid_input");
    let key = rotate(&mut w, 3, HOUR_MS, Some(1000)).unwrap();
    assert_eq!(working(&w, &key, 0), [None, None, Some(2)]);
}

#[test]
fn a_use_is_written_once_an_hour_and_never_brings_a_revoked_key_back() {
    let mut w = with_key(None);
    let change = |w: &mut World, change| (w.run(ChangeApiKey { id: ID, change }).unwrap(), w.last.changes.len());
    w.pass(HOUR_MS - w.now.0 as u64 % HOUR_MS);
    for (ms, writes) in [(0, 1), (HOUR_MS - 1, 0), (1, 1)] {
        w.pass(ms);
        let (key, written) = change(&mut w, ApiKeyChange::Use);
        assert_eq!((key.unwrap().used_at, written), (Some(w.now.minus(w.now.0 as u64 % HOUR_MS)), writes));
    }
    assert_eq!(change(&mut w, ApiKeyChange::Revoke).1, 2);
    assert_eq!((change(&mut w, ApiKeyChange::Use), w.records.len()), ((None, 0), 0));
}

#[test]
fn a_key_that_could_not_be_obeyed_is_refused_with_its_field() {
    let (w, id) = (World::new(), uuid::Uuid::nil());
    for (field, mut args) in [
        ("name", json!({"name": ""})),
        ("name", json!({"name": "-a"})),
        ("name", json!({"name": "größe"})),
        ("name", json!({"name": "a".repeat(65)})),
        ("name", json!({"name": "Root"})),
        ("name", json!({"name": ID})),
        ("name", json!({"name": secret(1)})),
        ("role", json!({"role": null})),
        ("namespace", json!({"namespace": "Shop"})),
        ("namespace", json!({"namespace": "a:b"})),
        ("namespace", json!({"namespace": "a".repeat(33)})),
        ("lanes", json!({"lanes": ["mail"]})),
        ("lanes", json!({"namespace": "shop", "lanes": ["bank:mail"]})),
        ("lanes", json!({"namespace": "shop", "lanes": vec!["mail"; 65]})),
        ("budget_ids", json!({"budget_ids": [id]})),
        ("quota_policy_id", json!({"quota_policy_id": id})),
        ("expires_in_ms", json!({"expires_in_ms": 999})),
        ("expires_in_ms", json!({"expires_in_ms": u64::MAX})),
    ] {
        for (name, value) in [("name", "ci"), ("role", "viewer")] {
            args.as_object_mut().unwrap().entry(name).or_insert(json!(value));
        }
        let message = refused(record(&w, args), "invalid_input").to_string();
        assert!(message.contains(&format!("{field}: ")) && !message.contains("0101"), "{message}");
    }
}

#[test]
fn the_first_signing_secret_stays() {
    let mut w = World::new();
    for byte in [1, 2] {
        assert_eq!(w.run(SeedSigningSecret { secret: SigningSecret::new([byte; 32]) }).unwrap().reveal(), &[1; 32]);
    }
}

#[test]
fn no_debug_text_entry_or_event_shows_a_secret() {
    let mut w = World::new();
    let (text, signing) = (secret(0x77), SigningSecret::new([77; 32]));
    let key = CreateApiKey::new("ci", Role::Admin).record(ID, text.digest(), w.now).unwrap();
    let mut call = AuditCall::new(text.reveal(), "revoke_api_key");
    call.target = Some(format!("lh_x {}\n{}", &text.reveal()[..50], "é".repeat(500)));
    let id = w.run(BeginAudit { call, detail: None }).unwrap();
    w.run(EndAudit { id, outcome: text.reveal().to_owned() }).unwrap();
    let shown = format!("{text:?} {:?} {:?} {:?}", StoreApiKey { key }, SeedSigningSecret { secret: signing }, w.last);
    assert!(!shown.contains("7777") && !shown.contains("77, 77") && shown.contains("SecretDigest(..)"), "{shown}");
    let entry = w.records[&AuditEntry::key_of(id)].named::<AuditEntry>().unwrap();
    let target = entry.call.target.as_deref().unwrap();
    assert!(target.starts_with("lh_x lh_00000000000000ab_***\u{fffd}é") && target.len() <= 256, "{target}");
}

#[test]
fn an_entry_takes_one_outcome() {
    let mut w = World::new();
    let id = begin(&mut w);
    for (id, events) in [(id, 1), (id, 0), (AuditId(9), 0)] {
        w.run(EndAudit { id, outcome: "ok".into() }).unwrap();
        assert_eq!((w.last.events.len(), w.last.changes.len()), (events, events));
    }
}

#[test]
fn entries_go_in_batches_once_they_have_expired() {
    let mut w = World::new();
    let start = w.now;
    (0..300).for_each(|_| _ = begin(&mut w));
    w.pass(2 * HOUR_MS);
    begin(&mut w);
    assert!(trim(&mut w) && entries(&w).len() == 45);
    assert!(trim(&mut w) && entries(&w) == [301] && w.now == start.plus(AUDIT_KEEP_MS + HOUR_MS));
    assert!(trim(&mut w) && entries(&w).is_empty() && w.now == start.plus(AUDIT_KEEP_MS + 3 * HOUR_MS));
    assert!(!trim(&mut w));
    assert_eq!((begin(&mut w), trim(&mut w), entries(&w).len()), (AuditId(302), true, 0));
}

#[test]
fn an_entry_beyond_the_most_replaces_the_oldest() {
    let mut w = World::new();
    begin(&mut w);
    let mut range = AuditRange::default();
    range.last = AUDIT_ENTRIES_MAX - 1;
    w.records.insert(AuditRange::only_key(), Arc::new(range).into_record());
    begin(&mut w);
    assert_eq!(entries(&w), [1, AUDIT_ENTRIES_MAX]);
    begin(&mut w);
    assert_eq!(entries(&w), [AUDIT_ENTRIES_MAX, AUDIT_ENTRIES_MAX + 1]);
}

#[test]
fn the_names_and_bytes_of_keys_and_of_the_audit_are_these() {
    let (mut w, id) = (World::new(), uuid::Uuid::from_u128(5));
    let args = json!({
        "name": "Ci", "role": "approver", "scopes": ["admin"], "namespace": "shop", "lanes": ["mail"],
        "budget_ids": [id], "quota_policy_id": id, "expires_in_ms": HOUR_MS,
    });
    w.run(StoreApiKey { key: record(&w, args).unwrap() }).unwrap();
    rotate(&mut w, 2, 1000, None).unwrap();
    w.run(ChangeApiKey { id: ID, change: ApiKeyChange::Use }).unwrap();
    w.run(SeedSigningSecret { secret: SigningSecret::new([3; 32]) }).unwrap();
    let mut call = AuditCall::new("Ci", "hold_execution");
    (call.key_id, call.address, call.target) = (Some(ID), Some("::1".into()), Some("x".into()));
    let id = w.run(BeginAudit { call, detail: None }).unwrap();
    let mut events = w.last.events.clone();
    w.run(EndAudit { id, outcome: "ok".into() }).unwrap();
    events.extend(w.last.events.clone());
    let mut records: Vec<_> = w.records.values().map(|one| (one.key().kept().unwrap().1, one)).collect();
    records.sort_by(|a, b| a.0.cmp(&b.0));
    let mut found = String::new();
    for (name, record) in records {
        writeln!(found, "{} {}", hex(&name), hex(&record.kept_bytes().unwrap().unwrap())).unwrap();
    }
    for event in events {
        writeln!(found, "event {}", hex(&encode(&event).unwrap())).unwrap();
    }
    assert!(found == include_str!("golden/access.txt"), "what stores hold has changed:\n{found}");
}
