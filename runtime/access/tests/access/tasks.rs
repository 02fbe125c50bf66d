//! The catalogue of tasks under confined keys.

use crate::world::*;
use leasehold_contract::*;

fn declare(kind: &str, in_namespace: Option<&str>, lanes: &[&str]) -> DeclareTasks {
    let mut args = DeclareTasks::new(lanes.iter().map(|name| TaskDeclaration::new(kind, lane(name))).collect());
    args.namespace = in_namespace.map(namespace);
    args
}

#[tokio::test(start_paused = true)]
async fn a_tenant_declares_and_lists_only_its_own() {
    let world = World::new().await;
    let (a, b) = (world.tenant("a").await, world.tenant("b").await);
    assert_eq!(code(a.declare_tasks(declare("k", Some("b"), &["a:x"])).await), "namespace_refused");
    for other in ["b:x", "default"] {
        assert_eq!(code(a.declare_tasks(declare("k", None, &["a:x", other])).await), "lane_refused");
    }
    a.declare_tasks(declare("k", None, &["a:y", "a:z"])).await.unwrap();
    b.declare_tasks(declare("k", None, &["b:y"])).await.unwrap();
    let mut args = ListTasks::default();
    args.limit = Some(1);
    args.cursor = a.list_tasks(args.clone()).await.unwrap().next;
    for (key, own) in [(a, "a:z"), (b, "b:y")] {
        let page = key.list_tasks(args.clone()).await.unwrap();
        assert_eq!((page.items[0].lane_id.as_str(), page.next), (own, None));
    }
}

#[tokio::test(start_paused = true)]
async fn a_decline_names_no_lane_of_another_namespace() {
    let world = World::new().await;
    let a = world.tenant("a").await;
    let kind = create(id(0), "a", "a:mail").execution_kind;
    world.engine.declare_tasks(declare(&kind, Some("b"), &["b:hidden"])).await.unwrap();
    a.declare_tasks(declare(&kind, None, &["a:own"])).await.unwrap();
    for (number, owner) in [(1, "a"), (2, "b")] {
        let (held, _) = running(&*world.engine, create(id(number), owner, "a:mail")).await;
        let reason = a.decline_task(DeclineTask::new(id(number), held.fence())).await.unwrap().reason;
        assert_eq!((reason.contains("a:own"), reason.contains("hidden")), (owner == "a", false), "{reason}");
    }
    let (held, _) = running(&*world.engine, create(id(3), "b", "b:mail")).await;
    assert_eq!(code(a.decline_task(DeclineTask::new(id(3), held.fence())).await), "execution_not_found");
}
