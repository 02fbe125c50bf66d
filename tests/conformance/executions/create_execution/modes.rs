//! Singletons, and creates that replace or debounce the holder of their idempotency key.

use crate::case::Case;
use crate::flows::graph::{flow, home, member_with};
use crate::limited::ID;
use leasehold_contract::{CreateExecution, CreateOutcome};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::BlobKind;
use leasehold_core::state::PublicState;
use leasehold_tests::harness::act::{cancellation, policy};

const REPLACE: &str = r#"{"on_duplicate":"replace"}"#;
const DEBOUNCE: &str = r#"{"on_duplicate":"debounce","debounce_max_ms":1500}"#;

fn keyed(case: &Case, mode: &'static str, payload: &'static str) -> CreateExecution {
    CreateExecution {
        idempotency_key: Some("doc".into()),
        policy_json: policy(mode),
        input_payload: payload.into(),
        ..case.create(case.id())
    }
}

/// Returns the execution of the answer, and true if it is new.
async fn send(case: &Case, args: CreateExecution) -> (ExecutionId, bool) {
    let outcome = case.engine.create_execution(args).await.unwrap();
    (outcome.execution_id(), matches!(outcome, CreateOutcome::Created { .. }))
}

pub async fn a_singleton_lasts_as_long_as_its_execution(case: &mut Case) {
    let singleton = |case: &Case| keyed(case, r#"{"dedup_window_ms":1}"#, "a");
    let (first, _) = send(case, singleton(case)).await;
    case.advance(5);
    assert_eq!(send(case, singleton(case)).await, (first, false));
    case.engine.cancel_execution(cancellation(first)).await.unwrap();
    assert!(send(case, singleton(case)).await.1);
}

pub async fn a_replacement_cancels_the_holder_but_never_itself(case: &mut Case) {
    let (first, _) = send(case, keyed(case, REPLACE, "a")).await;
    case.lease(first).await;
    let second = keyed(case, REPLACE, "b");
    let id = second.execution_id;
    assert_eq!([send(case, second.clone()).await, send(case, second).await], [(id, true), (id, false)]);
    for (id, state) in [(first, PublicState::Cancelled), (id, PublicState::Waiting)] {
        assert_eq!(case.record(id).await.vector().public_state(), state);
    }
    let other = CreateExecution { execution_kind: "other".into(), ..keyed(case, REPLACE, "c") };
    case.code(case.engine.create_execution(other).await, "idempotency_conflict");
}

pub async fn a_debounce_moves_payload_and_delay_until_the_holder_starts(case: &mut Case) {
    let delayed = |case: &Case, payload| CreateExecution {
        delay_until: Some(case.now().plus(1000)),
        ..keyed(case, DEBOUNCE, payload)
    };
    let (first, _) = send(case, delayed(case, "a")).await;
    case.advance(900);
    assert_eq!(send(case, delayed(case, "b")).await, (first, false));
    let holder = case.record(first).await;
    assert_eq!(holder.delay_until, Some(holder.spec.created_at.plus(1500)));
    case.advance(600);
    case.promote(first).await;
    case.lease(first).await;
    let (second, is_new) = send(case, delayed(case, "c")).await;
    assert!(is_new);
    for (id, payload) in [(first, "b"), (second, "c")] {
        assert_eq!(case.blob(id, BlobKind::Payload).await.unwrap(), payload);
    }
}

pub async fn a_mode_needs_a_key_and_a_holder_outside_flows_and_a_quota_key_needs_a_policy(case: &mut Case) {
    let flow = flow(case).await;
    member_with(case, flow, |args| args.idempotency_key = Some("doc".into())).await;
    for mode in [REPLACE, DEBOUNCE] {
        let beside = CreateExecution { execution_id: case.id_in(home(case, flow)), ..keyed(case, mode, "a") };
        for args in [beside, CreateExecution { idempotency_key: None, ..keyed(case, mode, "a") }] {
            case.code(case.engine.create_execution(args).await, "invalid_input");
        }
    }
    for (policy_id, key) in [(None, "a".to_owned()), (Some(ID), String::new()), (Some(ID), "k".repeat(257))] {
        let policy_json = Some(serde_json::json!({"quota_policy_id": policy_id, "quota_key": key}).to_string().into());
        let args = CreateExecution { policy_json, ..case.create(case.id()) };
        case.code(case.engine.create_execution(args).await, "invalid_input");
    }
}
