//! The quotas of keys, in the partition of their policy.

use crate::fixture::{World, detail, refused};
use leasehold_core::command::CreateExecution;
use leasehold_core::command::limits::{
    AdjustKey, AdjustQuota, ApplyEffects, DefineQuota, DeleteLimit, StopLimit, TakeKeySlots, TakeSlots, TendLimit,
};
use leasehold_core::ids::{ExecutionId, QuotaPolicyId};
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::Record;
use leasehold_core::record::limits::{
    AdmissionState, Effect, KeyRange, LimitId, OwnTerms, Quota, QuotaKey, QuotaTerms, Waiter,
};
use std::sync::Arc;
use uuid::Uuid;

const POLICY: QuotaPolicyId = QuotaPolicyId::from_uuid(Uuid::from_u128(77));

/// The world has one set of records for all partitions.
const HOME: Partition = Partition::SYSTEM;

fn key(name: &str) -> QuotaKey {
    QuotaKey { policy_id: POLICY, name: name.into() }
}

fn define(world: &mut World, rate: u64, cap: u64) {
    let terms = QuotaTerms { window_seconds: 600, rate, cap, jitter_ms: 0 };
    world.run(DefineQuota { home: HOME, id: POLICY, terms, name: None, total: None }).unwrap();
}

fn limited(rate: u64, cap: u64) -> World {
    let mut world = World::new();
    define(&mut world, rate, cap);
    world
}

/// Asks for so many slots, and returns the executions that were admitted.
fn take(world: &mut World, name: Option<&str>, count: usize) -> Vec<ExecutionId> {
    let asks: Vec<_> =
        (0..count).map(|_| (ExecutionId::from_parts(7, world.mint()), AdmissionState::default())).collect();
    let key = name.map(key);
    let id = key.as_ref().map_or(POLICY, QuotaKey::id);
    let admission_results =
        world.run(TakeSlots { home: HOME, id, asks: asks.clone(), ranks: Some(vec![0; count]), key }).unwrap();
    asks.into_iter().zip(admission_results).filter(|(_, admission)| admission.is_ok()).map(|(ask, _)| ask.0).collect()
}

fn apply(world: &mut World, effect: Effect) {
    world.run(ApplyEffects { home: HOME, effects: vec![effect] }).unwrap();
}

fn wait(world: &mut World) {
    let (limit, execution_id) = (LimitId::Quota(key("a").id()), ExecutionId::from_parts(7, world.mint()));
    apply(world, Effect::Wait(Waiter { limit, rank: 0, execution_id, turn: 1 }));
}

fn stored(world: &World) -> Option<Arc<Quota>> {
    world.records.get(&LimitId::Quota(key("a").id()).key()).and_then(Record::named)
}

/// Lets the alarm of the key `a` ring, with an audit that frees nothing.
fn ring(world: &mut World) {
    let quota = stored(world).unwrap();
    world.now = quota.head.due_at.unwrap().max(world.now);
    let (limit, audited) = (LimitId::Quota(quota.id), Some((quota.doubts, world.now)));
    world.run(TendLimit { home: HOME, limit, effects: vec![], woken: 0, absent: 0, emptied: None, audited }).unwrap();
}

fn own(cap: Option<u64>) -> AdjustKey {
    AdjustKey { home: HOME, key: key("a"), terms: cap.map(|cap| OwnTerms { cap: Some(cap), ..OwnTerms::default() }) }
}

#[test]
fn the_id_of_a_key_never_changes_and_lies_in_the_partition_of_its_policy() {
    assert_eq!(key("acme").id().to_string(), "c782e882-ab34-bcb7-ef42-d71da56f8b98");
    for count in [1, 7, 32, 1000] {
        let config = PartitionConfig { num_quota_partitions: count, ..PartitionConfig::default() };
        for id in (0..50).map(|number| key(&number.to_string()).id()) {
            assert_eq!(LimitId::Quota(id).home(&config), LimitId::Quota(POLICY).home(&config));
            assert!(KeyRange::of(POLICY).contains(id));
        }
    }
}

#[test]
fn concurrency_and_rate_apply_to_each_key_alone_with_no_total() {
    for (rate, cap) in [(0, 2), (2, 0)] {
        let mut world = limited(rate, cap);
        let admitted = [Some("a"), Some("b"), None, Some("A"), Some("a")].map(|name| take(&mut world, name, 3).len());
        assert_eq!(admitted, [2, 2, 2, 2, 0]);
    }
}

#[test]
fn a_key_has_no_record_once_its_slots_and_its_window_are_gone() {
    for rate in [0, 5] {
        let mut world = limited(rate, 1);
        let (before, admitted_at) = (world.records.clone(), world.now);
        let id = take(&mut world, Some("a"), 1)[0];
        apply(&mut world, Effect::Release(key("a").id(), id, 1));
        for _ in 0..2 * usize::from(rate > 0) {
            ring(&mut world);
        }
        assert_eq!(world.records, before);
        assert_eq!(world.now.since(admitted_at), if rate > 0 { 600_000 } else { 0 });
    }
}

#[test]
fn a_key_that_comes_back_does_not_repeat_its_versions() {
    let mut world = limited(0, 1);
    let id = take(&mut world, Some("a"), 1)[0];
    let version = stored(&world).unwrap().head.version;
    apply(&mut world, Effect::Release(key("a").id(), id, 1));
    world.pass(1);
    take(&mut world, Some("a"), 1);
    assert!(stored(&world).unwrap().head.version > version);
}

#[test]
fn own_terms_replace_those_of_the_policy_one_by_one_until_they_are_taken_back() {
    let mut world = limited(4, 1);
    world.run(own(Some(9))).unwrap();
    assert!(world.run(own(None)).is_ok() && stored(&world).is_none());
    refused(world.run(own(Some(65_537))), "invalid_quota_spec");
    world.run(own(Some(9))).unwrap();
    assert_eq!([Some("a"), Some("b")].map(|name| take(&mut world, name, 9).len()), [4, 1]);
    let terms = Some(OwnTerms { rate: Some(0), ..OwnTerms::default() });
    world.run(AdjustKey { terms, ..own(None) }).unwrap();
    assert_eq!(take(&mut world, Some("a"), 9).len(), 5);
    assert_eq!(world.run(own(None)).unwrap().terms.cap, 1);
}

#[test]
fn changed_terms_apply_at_the_next_admission_and_reach_waiters_within_a_minute() {
    let raise = |rate| AdjustQuota {
        home: HOME,
        id: POLICY,
        window_seconds: None,
        rate,
        cap: None,
        jitter_ms: None,
        total: None,
    };
    let mut world = limited(1, 0);
    let mut ids = take(&mut world, Some("a"), 3);
    world.run(raise(Some(2))).unwrap();
    ids.extend(take(&mut world, Some("a"), 3));
    assert_eq!(ids.len(), 2);
    for id in ids {
        apply(&mut world, Effect::Release(key("a").id(), id, 1));
    }
    wait(&mut world);
    ring(&mut world);
    world.run(raise(Some(3))).unwrap();
    let changed_at = world.now;
    assert_eq!(stored(&world).unwrap().calls(world.now), 0);
    ring(&mut world);
    assert_eq!((stored(&world).unwrap().calls(world.now), world.now.since(changed_at) < 60_000), (1, true));
}

#[test]
fn a_stop_holds_for_a_key_with_own_terms_and_wakes_no_waiter_of_a_new_key() {
    for cap in [Some(5), None] {
        let mut world = limited(0, 1);
        world.run(own(cap)).unwrap();
        world.run(StopLimit { home: HOME, limit: LimitId::Quota(POLICY), stops: true }).unwrap();
        assert_eq!(take(&mut world, Some("a"), 1), []);
        wait(&mut world);
        assert_eq!(stored(&world).unwrap().calls(world.now), 0);
    }
}

#[test]
fn a_deleted_policy_limits_no_key_and_its_successor_knows_no_own_terms() {
    let mut world = limited(0, 1);
    world.run(own(Some(2))).unwrap();
    world.run(DeleteLimit { home: HOME, limit: LimitId::Quota(POLICY) }).unwrap();
    let mut again = world.clone();
    refused(world.run(own(Some(2))), "quota_policy_not_found");
    assert_eq!((take(&mut world, Some("a"), 9).len(), world.records.len()), (9, 0));
    again.pass(1);
    define(&mut again, 0, 1);
    assert_eq!(take(&mut again, Some("a"), 9).len(), 1);
}

#[test]
fn a_key_has_1_to_256_bytes_and_needs_a_policy() {
    let mut world = World::new();
    let args = |world: &mut World, policy: Option<QuotaPolicyId>, name: &str| {
        let policy = serde_json::json!({"quota_policy_id": policy, "quota_key": name});
        CreateExecution { policy_json: Some(policy.to_string().into()), ..world.create_args() }
    };
    for (policy, name, cause) in [
        (None, "a", "needs a quota policy"),
        (Some(POLICY), "", "empty"),
        (Some(POLICY), &"x".repeat(257), "257 bytes"),
    ] {
        let bad = args(&mut world, policy, name);
        assert!(detail(&refused(world.run(bad), "invalid_input")).contains(cause));
    }
    let name = "ä".repeat(128);
    let good = args(&mut world, Some(POLICY), &name);
    let id = world.run(good).unwrap().execution_id();
    let execution = world.execution(id);
    assert_eq!((execution.quota_key(), execution.quota_id()), (Ok(Some(key(&name))), Some(key(&name).id())));
}

/// Asks for one slot of the key `a` as a node of format 5 does. Each number has a partition of its own.
fn pool(world: &mut World, number: u16, turn: u64) -> Option<u64> {
    let asks = vec![(holder(number), AdmissionState { turn, ..AdmissionState::default() })];
    let take = TakeSlots { home: HOME, id: key("a").id(), asks, ranks: Some(vec![0]), key: Some(key("a")) };
    world.run(TakeKeySlots { home: HOME, takes: vec![take] }).unwrap().remove(0).ok().flatten()
}

fn holder(number: u16) -> ExecutionId {
    ExecutionId::from_parts(number, Uuid::from_u128(number.into()))
}

#[test]
fn a_key_gets_a_record_only_at_its_limit_and_a_late_release_frees_no_pooled_slot() {
    let mut world = limited(0, 2);
    assert_eq!([0, 1].map(|number| pool(&mut world, number, 4)), [Some(5); 2]);
    apply(&mut world, Effect::Release(key("a").id(), holder(0), 5));
    apply(&mut world, Effect::Release(key("a").id(), holder(1), 4));
    assert_eq!((pool(&mut world, 2, 0), stored(&world)), (Some(1), None));
    assert_eq!((pool(&mut world, 3, 0), stored(&world).unwrap().active), (None, 2));
}

#[test]
fn pooled_slots_count_whatever_gives_their_key_a_record() {
    const RATE: AdjustQuota = AdjustQuota {
        home: HOME,
        id: POLICY,
        window_seconds: None,
        rate: Some(9),
        cap: None,
        jitter_ms: None,
        total: None,
    };
    let causes: [fn(&mut World); 6] = [
        wait,
        |world| drop(world.run(own(Some(2))).unwrap()),
        |world| drop(world.run(RATE).unwrap()),
        |world| assert_eq!(take(world, Some("a"), 0), []),
        |world| assert_eq!(pool(world, 0, 0), Some(1), "a repeat gets the same slot"),
        |world| assert_eq!(pool(world, 0, 1), Some(2), "the next lease takes its place"),
    ];
    for (number, cause) in causes.into_iter().enumerate() {
        let mut world = limited(0, 2);
        pool(&mut world, 0, 0);
        cause(&mut world);
        let admitted = u64::from(pool(&mut world, 1, 0).is_some());
        assert_eq!(stored(&world).unwrap().active, 1 + admitted, "{number}");
        assert_eq!((admitted, pool(&mut world, 2, 0)), (u64::from(number > 0), None), "{number}");
    }
}

#[test]
fn slots_from_before_the_switch_or_a_new_definition_count() {
    let mut world = limited(0, 2);
    take(&mut world, Some("a"), 1);
    assert_eq!([0, 1].map(|number| pool(&mut world, number, 0)), [Some(1), None]);
    let mut world = limited(0, 1);
    pool(&mut world, 0, 0);
    world.run(DeleteLimit { home: HOME, limit: LimitId::Quota(POLICY) }).unwrap();
    define(&mut world, 0, 1);
    assert_eq!(pool(&mut world, 1, 0), None);
}

#[test]
fn a_key_whose_page_is_full_gets_a_record() {
    let mut world = limited(0, 0);
    let asks = (0..1025).map(|_| (ExecutionId::from_parts(7, world.mint()), AdmissionState::default())).collect();
    let take = TakeSlots { home: HOME, id: key("a").id(), asks, ranks: None, key: Some(key("a")) };
    assert_eq!(world.run(TakeKeySlots { home: HOME, takes: vec![take] }).unwrap(), vec![Ok(Some(1)); 1025]);
    assert_eq!(stored(&world).unwrap().active, 1025);
}
