//! Lanes, workers, payloads and valid creates.

use crate::dice::Dice;
use bytes::Bytes;
use leasehold_contract::{CreateExecution, STEPS_2_CAPABILITY, STEPS_CAPABILITY, TIMEOUTS_CAPABILITY};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::ids::{ExecutionId, LaneId, Namespace, WorkerId, WorkerInstanceId};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::time::TimestampMs;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The lanes. The first two are common; the others sort differently by byte and by language.
pub(crate) const LANES: &[&str] = &["alpha", "beta", "Alpha", "a-b", "a_b", "b c", "~"];

/// The number of workers. The last two have every capability.
pub const WORKERS: u64 = 5;

/// The prefix of idempotency keys that stand for one execution throughout a program.
pub const LASTING_KEY: &str = "key-";

/// The length from which drawn bytes differ from all others.
pub const UNIQUE_BYTES: usize = 16;

/// Returns the names and the capabilities of a worker.
pub fn worker(number: u64) -> (WorkerId, WorkerInstanceId, CapabilitySet) {
    let (name, tokens): (_, &[&str]) = match number {
        0 => ("plain", &[]),
        1 => ("gpu", &["gpu", TIMEOUTS_CAPABILITY]),
        2 => ("cpu", &["cpu.big", TIMEOUTS_CAPABILITY]),
        _ => (
            if number == 3 { "all" } else { "all-too" },
            &[
                "GPU",
                "cpu.big",
                "gpu",
                "zone-a",
                "leasehold.actor.cart",
                STEPS_2_CAPABILITY,
                STEPS_CAPABILITY,
                TIMEOUTS_CAPABILITY,
            ],
        ),
    };
    let offered = CapabilitySet::parse_offered(tokens.iter().copied()).expect("well-formed tokens");
    (WorkerId::new(name), WorkerInstanceId::new(name), offered)
}

/// Returns opaque bytes.
pub(crate) fn bytes(dice: &Dice, length: usize) -> Bytes {
    Bytes::from(dice.uuid().as_bytes().repeat(length.div_ceil(UNIQUE_BYTES))).slice(..length)
}

/// Draws a valid create.
pub fn create(dice: &Dice, now: TimestampMs, config: &PartitionConfig) -> CreateExecution {
    let roll = dice.number();
    let namespace = Namespace::try_new("sim").expect("a name");
    let key: Option<Arc<str>> = roll.is_multiple_of(5).then(|| format!("{LASTING_KEY}{}", roll % 7).into());
    let uuid = dice.ordered_uuid(now.0);
    let execution_id = match &key {
        Some(key) => ExecutionId::keyed(&namespace, key, uuid, config),
        None => ExecutionId::spread(uuid, config),
    };
    let policy = match roll % 6 {
        0 => None,
        1 => Some(r#"{"retry_policy":{"max_retries":2,"backoff":{"type":"fixed","delay_ms":700}}}"#.to_owned()),
        2 => Some(
            r#"{"retry_policy":{"max_retries":3,"backoff":{"type":"exponential","initial_delay_ms":200,"max_delay_ms":5000,"multiplier":2.0,"jitter":true}},"max_reclaim_count":2}"#
                .to_owned(),
        ),
        3 => Some(r#"{"timeout_policy":{"attempt_timeout_ms":9000},"max_replay_count":1}"#.to_owned()),
        4 => Some(r#"{"routing_requirements":{"required_capabilities":["gpu"]}}"#.to_owned()),
        _ => Some(r#"{"timeout_policy":{"execution_deadline_ms":60000}}"#.to_owned()),
    };
    CreateExecution {
        execution_id,
        namespace,
        lane_id: LaneId::new(dice.pick(&LANES[..2])),
        execution_kind: "work".into(),
        input_payload: Bytes::from(vec![7; (roll % 300) as usize]),
        payload_encoding: None,
        priority: ((roll >> 16) % 4) as i32,
        creator_identity: "sim".into(),
        idempotency_key: key,
        tags: BTreeMap::new(),
        policy_json: policy.map(Bytes::from),
        delay_until: (roll % 4 == 1).then(|| now.plus((roll >> 20) % 4000)),
        execution_deadline_at: None,
    }
}
