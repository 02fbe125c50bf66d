//! `find_execution`: the execution behind an idempotency key.

use crate::case::Case;
use leasehold_contract::FindExecution;
use leasehold_core::ids::{ExecutionId, Namespace};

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

crate::suite::cases! {
    codes [execution_not_found invalid_input]
    a_key_finds_its_execution_in_its_own_namespace
}
