//! `register_worker`: lists an instance, or replaces its description.

use crate::case::Case;
use crate::registry::{listed, notices, worker};
use leasehold_contract::{RegisterOutcome, RegisterWorker};
use leasehold_core::ids::WorkerId;

pub async fn a_repeat_replaces_the_description_and_a_live_instance_keeps_its_worker(case: &mut Case) {
    let first_at = case.now();
    let cuda = RegisterWorker { capabilities: vec!["cuda".into()], ..worker("a") };
    assert_eq!(case.engine.register_worker(cuda).await, Ok(RegisterOutcome::Registered));
    case.kill_for(1000).await;
    let capabilities = vec!["fp16".into(), "avx".into()];
    let (kinds, version) = (vec!["send".into()], Some("1.2 β".into()));
    let again = RegisterWorker { capabilities, kinds, version, slots: Some(4), ..worker("a") };
    assert_eq!(case.engine.register_worker(again.clone()).await, Ok(RegisterOutcome::Refreshed));
    let entry = listed(case).await.remove(0);
    assert_eq!(entry.capabilities, ["avx", "fp16"]);
    assert_eq!((entry.kinds, entry.version, entry.slots), (again.kinds, again.version, again.slots));
    assert_eq!((entry.registered_at.0, entry.last_heartbeat_at.unwrap().0), (first_at, case.now()));

    let other = RegisterWorker { worker_id: WorkerId::new("other"), ..worker("a") };
    for (args, detail) in [
        (other.clone(), "instance_id reassigned"),
        (RegisterWorker { lanes: Vec::new(), ..worker("b") }, "lanes"),
        (RegisterWorker { capabilities: vec!["a b".into()], ..worker("b") }, "capabilities"),
        (RegisterWorker { kinds: vec!["k".into(); 257], ..worker("b") }, "kinds"),
        (RegisterWorker { version: Some("1\n2".into()), ..worker("b") }, "version"),
        (RegisterWorker { liveness_ttl_ms: Some(30), ..worker("b") }, "liveness_ttl_ms"),
    ] {
        let error = case.code(case.engine.register_worker(args).await, "invalid_input");
        assert!(error.to_string().contains(detail), "{error}");
    }
    case.advance(30_000);
    assert_eq!(case.engine.register_worker(other).await, Ok(RegisterOutcome::Registered));
    assert_eq!(notices(case).await, ["worker_registered", "worker_expired", "worker_registered"]);
}

crate::suite::cases! {
    codes [invalid_input]
    a_repeat_replaces_the_description_and_a_live_instance_keeps_its_worker
}
