//! `list_workers`: pages through the live workers.

use crate::case::Case;
use crate::registry::{listed, worker};
use leasehold_contract::{ListWorkers, RegisterWorker};
use leasehold_core::ids::{LaneId, Namespace};
use leasehold_tests::harness::INSTANCE;

async fn pages(case: &Case, mut args: ListWorkers) -> Vec<String> {
    let mut pages = Vec::new();
    loop {
        let page = case.engine.list_workers(ListWorkers { limit: Some(2), ..args.clone() }).await.unwrap();
        pages.push(page.items.iter().map(|entry| entry.worker_instance_id.as_str()).collect());
        args.cursor = page.next;
        if args.cursor.is_none() {
            return pages;
        }
    }
}

pub async fn pages_pass_the_expired_and_show_what_each_worker_runs(case: &mut Case) {
    for (namespace, names, ttl_ms) in [("n:ü", "fea", 2000), ("n:ü", "bcd", 1000), ("n", "z", 2000), ("o", "a", 2000)]
    {
        for name in names.chars().map(String::from) {
            let (namespace, lanes) = (Some(Namespace::new(namespace)), vec![name.parse().unwrap()]);
            let args = RegisterWorker { namespace, lanes, liveness_ttl_ms: Some(ttl_ms), ..worker(&name) };
            case.engine.register_worker(args).await.unwrap();
        }
    }
    case.advance(1000);
    let all = ListWorkers::default;
    assert_eq!(pages(case, all()).await, ["za", "ef", "a"]);
    assert_eq!(pages(case, ListWorkers { namespace: Some(Namespace::new("n:ü")), ..all() }).await, ["ae", "f"]);
    assert_eq!(pages(case, ListWorkers { lane_id: Some(LaneId::new("a")), ..all() }).await, ["aa"]);
    for (limit, cursor) in [(0, ""), (1001, ""), (1, "a"), (1, "1:ü:a")] {
        let args = ListWorkers { limit: Some(limit), cursor: Some(cursor.into()), ..all() };
        case.code(case.engine.list_workers(args).await, "invalid_input");
    }

    case.engine.register_worker(worker(INSTANCE)).await.unwrap();
    case.revoked().await;
    case.completed().await;
    let id = case.waiting().await;
    case.lease(id).await;
    let entries = listed(case).await;
    assert_eq!((entries[0].busy, &entries[0].running, entries[1].busy), (1, &vec![id], 0));
}

crate::suite::cases! {
    codes [invalid_input]
    pages_pass_the_expired_and_show_what_each_worker_runs
}
