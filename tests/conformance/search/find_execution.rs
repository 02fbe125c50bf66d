//! `find_execution`: the execution behind an idempotency key.

use crate::case::Case;
use leasehold_contract::FindExecution;
use leasehold_core::ids::{ExecutionId, Namespace};
use leasehold_tests::harness::act::{cancellation, policy};

pub async fn a_key_finds_its_execution_in_its_own_namespace(case: &mut Case) {
    const KEY: &str = "order/7 &é";
    let find = |key: &str, namespace: Option<&'static str>| {
        let mut args = FindExecution::new(key);
        args.namespace = namespace.map(Namespace::new);
        case.engine.find_execution(args)
    };
    for given in [None, Some("shop")] {
        case.code(find(KEY, given).await, "execution_not_found");
        let namespace = Namespace::new(given.unwrap_or("default"));
        let id = ExecutionId::keyed(&namespace, KEY, case.id().uuid(), &case.handle.env().options.partitions);
        let keyed = (id, namespace, Some(KEY.into()));
        case.created(|create| (create.execution_id, create.namespace, create.idempotency_key) = keyed).await;
        assert_eq!(find(KEY, given).await.unwrap().execution_id, id);
    }
    for key in [String::new(), "k".repeat(257)] {
        case.code(find(&key, None).await, "invalid_input");
    }
}

pub async fn the_holder_names_the_earlier_ones_that_are_still_open(case: &mut Case) {
    let edit = async || {
        let partitions = &case.handle.env().options.partitions;
        let id = ExecutionId::keyed(&case.create(case.id()).namespace, "doc", case.id().uuid(), partitions);
        let debounce = policy(r#"{"on_duplicate": "debounce", "dedup_window_ms": 1}"#);
        let keyed = (id, Some("doc".into()), debounce);
        case.created(|create| (create.execution_id, create.idempotency_key, create.policy_json) = keyed).await
    };
    let find = async || {
        let mut args = FindExecution::new("doc");
        args.namespace = Some(case.create(case.id()).namespace);
        let found = case.engine.find_execution(args).await.unwrap();
        (found.execution_id, found.earlier_holders)
    };
    let first = edit().await;
    case.suspend(case.lease(first).await, case.suspension()).await;
    assert_eq!(find().await, (first, vec![]));
    let second = edit().await;
    assert_eq!(find().await, (second, vec![first]));

    // A holder that has ended passes on the ones before it.
    case.engine.cancel_execution(cancellation(second)).await.unwrap();
    case.advance(5);
    let third = edit().await;
    assert_eq!(find().await, (third, vec![first]));
    case.engine.cancel_execution(cancellation(first)).await.unwrap();
    assert_eq!(find().await, (third, vec![]));
}

crate::suite::cases! {
    codes [execution_not_found invalid_input]
    a_key_finds_its_execution_in_its_own_namespace
    the_holder_names_the_earlier_ones_that_are_still_open
}
