//! Nodes serve an older format until the store is switched, and then all follow.

use super::{Cluster, LEASE_MS, SETTLE_MS};
use crate::deferred::label;
use crate::fixture::{Fixture, START, settle, spawn};
use crate::steps;
use leasehold_backend::{Lifecycle as _, Ownership as _, upgrade};
use leasehold_contract::{AppendFrame, ListSteps, Maintenance as _, ReplaySteps, SendMessage, Streams as _};
use leasehold_core::command::limits::Admitted;
use leasehold_core::command::{Defer, Operation};
use leasehold_core::format::Format;
use leasehold_core::ids::NodeId;
use leasehold_core::record::{AT_ONCE, RecordKind, Timer};
use leasehold_memory::{HeartbeatFault, MemoryStore};
use uuid::Uuid;

const OLDER: NodeId = NodeId::from_uuid(Uuid::from_u128(1));

async fn before_switch(count: usize) -> Cluster {
    of_format(3, count).await
}

pub async fn of_format(format: u32, count: usize) -> Cluster {
    let mut cluster = Cluster { store: MemoryStore::new().of_format(format), ..Cluster::new() };
    for _ in 0..count {
        cluster.join(|_| {}).await;
    }
    cluster.pass(SETTLE_MS + 500).await;
    cluster
}

fn formats(cluster: &Cluster) -> Vec<u32> {
    cluster.nodes.iter().map(|node| node.engine.env().format.get()).collect()
}

async fn switch(cluster: &Cluster) {
    upgrade::switch(&cluster.nodes[0].store_view(), &*cluster.clock).await.unwrap();
}

#[tokio::test]
async fn members_of_a_new_store_have_the_newest_format_from_their_start() {
    let mut cluster = Cluster::new();
    cluster.join(|_| {}).await;
    assert_eq!(formats(&cluster), [7]);
}

#[tokio::test]
async fn members_never_switch_and_follow_a_switch_with_their_next_heartbeat() {
    for format in [3, 4, 5, 6] {
        let cluster = of_format(format, 3).await;
        cluster.engine(0).prepare().await.unwrap();
        cluster.pass(LEASE_MS).await;
        assert_eq!(
            (formats(&cluster), cluster.nodes[0].store_view().format().await.unwrap()),
            (vec![format; 3], format)
        );
        let incarnations = || cluster.nodes.iter().map(|node| node.engine.identity()).collect::<Vec<_>>();
        let before = (incarnations(), cluster.served());
        cluster.create(0, 1).await;
        let task = cluster.nodes[1].claim().await;

        switch(&cluster).await;
        cluster.create(2, 0).await;
        cluster.pass(LEASE_MS / 3).await;
        assert_eq!(formats(&cluster), [7; 3]);
        cluster.complete(2, &task).await.unwrap();
        assert_eq!((incarnations(), cluster.served()), before);
    }
}

#[tokio::test]
async fn a_member_that_is_given_a_partition_knows_the_format_before_its_heartbeat() {
    let cluster = before_switch(2).await;
    cluster.nodes[1].plan.next_heartbeat(HeartbeatFault::Busy);
    switch(&cluster).await;
    cluster.pass(LEASE_MS / 3).await;
    assert_eq!(formats(&cluster), [7, 3]);
    cluster.nodes[1].plan.next_heartbeat(HeartbeatFault::Busy);
    cluster.leave(0).await;
    assert_eq!(formats(&cluster), [7, 7]);
}

#[tokio::test]
async fn a_member_repeats_a_switch_that_the_store_has_lost() {
    let cluster = Cluster::of(1).await;
    let store = cluster.store.clone().before_switch();
    cluster.nodes[0].plan.next_heartbeat(HeartbeatFault::Lost);
    cluster.pass(LEASE_MS).await;
    assert!(!store.register_older(OLDER, START));
    assert_eq!(formats(&cluster), [7]);
    cluster.create(0, 0).await;
}

#[tokio::test]
async fn a_node_outside_a_cluster_waits_for_older_nodes_and_switches() {
    let node = Fixture::new().await;
    node.engine.shutdown().await;
    let store = node.store.clone().before_switch();
    assert!(store.register_older(OLDER, START.plus(5000)));
    let (clock, view) = (node.clock.clone(), node.store_view());
    let starting = spawn(async move { node.another().await });
    settle().await;
    assert_eq!((starting.is_finished(), view.format().await.unwrap()), (false, 3));
    clock.advance(5000);
    assert_eq!(starting.await.unwrap().env().format.get(), 7);
    assert!(!store.register_older(OLDER, START));
}

#[tokio::test]
async fn timers_and_commands_in_intents_wait_for_the_switch() {
    assert_eq!(Format::NEWEST, Format::new(upgrade::FORMAT));
    let cluster = before_switch(2).await;
    let (here, there) = (cluster.create(0, 0).await, cluster.create(0, 1).await);
    let (node, engine) = (&cluster.nodes[0], cluster.engine(0));
    let timer = Defer::new(here.home()).set(Timer::new(AT_ONCE, b"a", label(there, "a")));
    // A released command passes the router, and its partition refuses the changes.
    let inside = Admitted { execution_id: here, ticket: None, command: timer.clone().into_command() };
    assert_eq!(engine.router().submit(inside).await.unwrap_err().code(), "unavailable");
    // The other node would take it, but an older program would not, so it is not sent.
    cluster.engine(1).env().format.raise(7);
    assert_eq!(engine.router().submit(Defer::new(there.home())).await.unwrap_err().code(), "unavailable");
    assert_eq!(node.count_of(here.home(), RecordKind::Timer), 0);

    switch(&cluster).await;
    cluster.pass(LEASE_MS / 3).await;
    engine.router().submit(timer).await.unwrap();
    cluster.pass(500).await;
    assert_eq!(node.label_of(there).await.as_deref(), Some("a"));
}

#[tokio::test]
async fn an_intent_waits_for_a_member_that_has_not_seen_the_switch() {
    let cluster = before_switch(2).await;
    let (here, there) = (cluster.id_at(0).home(), cluster.create(0, 1).await);
    let node = &cluster.nodes[0];
    switch(&cluster).await;
    node.engine.env().format.raise(7);
    node.engine.router().submit(Defer::new(here).send(label(there, "a"))).await.unwrap();
    settle().await;
    assert_eq!(formats(&cluster), [7, 3]);
    assert_eq!((node.label_of(there).await, node.count_of(here, RecordKind::Intent)), (None, 1));
    cluster.pass(LEASE_MS / 3 + 1000).await;
    assert_eq!((node.label_of(there).await, node.count_of(here, RecordKind::Intent)), (Some("a".into()), 0));
}

#[tokio::test]
async fn before_the_switch_a_numbered_append_is_known_by_its_number_alone() {
    let cluster = before_switch(1).await;
    let id = cluster.create(0, 0).await;
    let mut append = AppendFrame::new(id, cluster.nodes[0].claim().await.claimed.fence(), ["a".into()]);
    append.sequence = Some(1);
    let first = cluster.engine(0).append_frame(append.clone()).await.unwrap();
    append.frames = vec!["b".into()];
    assert_eq!(cluster.engine(0).append_frame(append).await, Ok(first));
}

#[tokio::test]
async fn schedules_wait_for_the_switch() {
    use leasehold_contract::{CatchUp, Controls as _, DeclareSchedules, ListSchedules};
    let cluster = before_switch(1).await;
    let (engine, schedule) = (cluster.engine(0), crate::schedules::every(5, CatchUp::All));
    let refusals = [
        engine.put_schedule(schedule.clone()).await.unwrap_err(),
        engine.list_schedules(ListSchedules::default()).await.unwrap_err(),
        engine.declare_schedules(DeclareSchedules::new("app", Vec::new())).await.unwrap_err(),
    ];
    assert!(refusals.iter().all(|error| error.code() == "unavailable"), "{refusals:?}");
    switch(&cluster).await;
    cluster.pass(LEASE_MS / 3).await;
    engine.put_schedule(schedule).await.unwrap();
}

#[tokio::test]
async fn format_3_serves_no_steps_and_its_tasks_say_so() {
    let cluster = before_switch(2).await;
    let (id, engine) = (cluster.create(0, 1).await, cluster.engine(0));
    let task = steps::claim(&cluster.nodes[0]).await;
    assert_eq!(task.steps, None);
    let refusals = [
        engine.write_steps(steps::write(&task, 0, steps::result(1), None)).await.err(),
        engine.list_steps(ListSteps::new(id)).await.err(),
        engine.send_message(SendMessage::new(id, "news")).await.err(),
        engine.replay_steps(ReplaySteps::new(id, 1)).await.err(),
    ];
    assert_eq!(refusals.map(|refusal| refusal.unwrap().code()), ["unavailable"; 4]);
}

#[tokio::test]
async fn keys_wait_for_the_switch_and_until_then_only_the_log_has_the_audit() {
    use leasehold_contract::{self as c, Keystore as _, Upkeep as _};
    let cluster = before_switch(1).await;
    let (engine, create) = (cluster.engine(0), c::CreateApiKey::new("ci", c::Role::Viewer));
    for refusal in [
        engine.create_api_key(create.clone()).await.unwrap_err(),
        engine.get_api_key(c::GetApiKey::new("ci")).await.unwrap_err(),
        engine.rotate_api_key(c::RotateApiKey::new("ci")).await.unwrap_err(),
        engine.revoke_api_key(c::RevokeApiKey::new("ci")).await.unwrap_err(),
        engine.list_api_keys(c::ListApiKeys::default()).await.unwrap_err(),
        engine.list_audit(c::ListAudit::default()).await.unwrap_err(),
        engine.signing_secret().await.unwrap_err(),
    ] {
        assert!(refusal.code() == "unavailable" && refusal.to_string().contains("leasehold migrate"), "{refusal}");
    }
    let ((log, _guard), call) =
        (crate::log::Log::capture_from(tracing::Level::WARN), c::AuditCall::new("ann", "login"));
    assert_eq!((engine.load_api_key(c::ApiKeyId(1)).await, engine.begin_audit(&call).await), (Ok(None), Ok(None)));
    assert!(log.take().concat().contains("caller=\"ann\""));
    switch(&cluster).await;
    cluster.pass(LEASE_MS / 3).await;
    engine.create_api_key(create).await.unwrap();
    assert_eq!(engine.begin_audit(&call).await, Ok(Some(c::AuditId(1))));
}

#[tokio::test]
async fn format_4_serves_steps_schedules_and_timers() {
    use leasehold_contract::{CatchUp, Controls as _};
    let cluster = of_format(4, 2).await;
    let (there, engine) = (cluster.create(0, 1).await, cluster.engine(0));
    let task = steps::claim(&cluster.nodes[0]).await;
    engine.write_steps(steps::write(&task, 0, steps::result(1), None)).await.unwrap();
    engine.put_schedule(crate::schedules::every(5, CatchUp::All)).await.unwrap();
    let timer = Defer::new(cluster.id_at(0).home()).set(Timer::new(AT_ONCE, b"a", label(there, "a")));
    engine.router().submit(timer).await.unwrap();
    cluster.pass(500).await;
    assert_eq!((cluster.nodes[0].label_of(there).await.as_deref(), formats(&cluster)), (Some("a"), vec![4, 4]));
}

#[tokio::test]
async fn a_member_goes_on_once_an_older_node_has_repeated_a_lost_switch_to_format_4() {
    let cluster = of_format(4, 1).await;
    let store = cluster.store.clone().of_format(3);
    assert!(store.register_older(OLDER, START.plus(200_000)));
    cluster.nodes[0].plan.next_heartbeat(HeartbeatFault::Lost);
    cluster.pass(LEASE_MS).await;
    let view = cluster.nodes[0].store_view();
    let members = async || view.nodes().await.unwrap().iter().filter(|row| row.node != OLDER).count();
    assert_eq!(members().await, 1, "no new life begins under format 3");
    drop(store.of_format(4));
    cluster.pass(LEASE_MS).await;
    assert_eq!((members().await, view.format().await.unwrap()), (2, 4));
}

#[tokio::test]
async fn fair_turns_wait_for_format_5() {
    use leasehold_contract::{Controls, Executions, SetLaneShares};
    for (format, refusal) in [(4, Some("unavailable")), (5, None), (6, None)] {
        let cluster = of_format(format, 1).await;
        let (engine, mut create) = (cluster.engine(0), cluster.nodes[0].create_args(cluster.id_at(0)));
        create.policy_json = Some(r#"{"fair_key": "a"}"#.into());
        let schedule = r#"{"name": "s", "every_ms": 9000, "execution": {"kind": "k", "policy": {"fair_key": "a"}}}"#;
        let errors = [
            engine.set_lane_shares(SetLaneShares::new(create.lane_id.clone())).await.err(),
            engine.create_execution(create).await.err(),
            engine.put_schedule(serde_json::from_str(schedule).unwrap()).await.err(),
        ];
        assert_eq!(errors.map(|error| error.map(|error| error.code())), [refusal; 3]);
    }
}

#[tokio::test]
async fn format_4_refuses_a_scheduled_hook_and_creates_a_limit_without_its_name() {
    use leasehold_contract::{Controls, CreateQuotaPolicyWithWarnings, ListQuotaPolicies, Quotas};
    let cluster = of_format(4, 1).await;
    let engine = cluster.engine(0);
    let schedule = r#"{"name":"s","every_ms":9000,"execution":{"kind":"k","policy":{"after_failure":{"kind":"a"}}}}"#;
    assert_eq!(engine.put_schedule(serde_json::from_str(schedule).unwrap()).await.unwrap_err().code(), "unavailable");
    let answer = engine.create_quota_policy_with_warnings(CreateQuotaPolicyWithWarnings::named("mail")).await.unwrap();
    assert!(answer.warnings.concat().contains("format 5"), "{answer:?}");
    assert_eq!(engine.list_quota_policies(ListQuotaPolicies::default()).await.unwrap().items[0].name, None);
}

#[tokio::test]
async fn format_5_refuses_a_policy_with_a_total_as_a_whole() {
    use leasehold_contract::{CreateQuotaPolicyWithWarnings, ListQuotaPolicies, Quotas};
    let cluster = of_format(5, 1).await;
    let (engine, mut args) = (cluster.engine(0), CreateQuotaPolicyWithWarnings::named("mail"));
    args.total_max_concurrent = Some(20);
    assert_eq!(engine.create_quota_policy_with_warnings(args).await.unwrap_err().code(), "unavailable");
    assert_eq!(engine.list_quota_policies(ListQuotaPolicies::default()).await.unwrap().items, []);
}

#[tokio::test]
async fn format_5_takes_a_hook_and_the_name_of_a_limit() {
    use leasehold_contract::{Controls, CreateQuotaPolicyWithWarnings, Executions, ListQuotaPolicies, Quotas};
    let cluster = of_format(5, 1).await;
    let (engine, mut create) = (cluster.engine(0), cluster.nodes[0].create_args(cluster.id_at(0)));
    create.policy_json = Some(r#"{"after_failure":{"kind":"a"}}"#.into());
    engine.create_execution(create).await.unwrap();
    let schedule = r#"{"name":"s","every_ms":9000,"execution":{"kind":"k","policy":{"after_failure":{"kind":"a"}}}}"#;
    engine.put_schedule(serde_json::from_str(schedule).unwrap()).await.unwrap();
    engine.create_quota_policy_with_warnings(CreateQuotaPolicyWithWarnings::named("mail")).await.unwrap();
    assert!(engine.list_quota_policies(ListQuotaPolicies::default()).await.unwrap().items[0].name.is_some());
    assert_eq!(formats(&cluster), [5]);
}

#[tokio::test]
async fn format_5_refuses_groups_and_start_deadlines() {
    use leasehold_contract::{Bulk, CancelGroup, Executions};
    let cluster = of_format(5, 1).await;
    let engine = cluster.engine(0);
    for policy in [r#"{"group":"g"}"#, r#"{"start_within_ms":5}"#] {
        let mut create = cluster.nodes[0].create_args(cluster.id_at(0));
        create.policy_json = Some(policy.into());
        assert_eq!(engine.create_execution(create).await.unwrap_err().code(), "unavailable");
    }
    assert_eq!(engine.cancel_group(CancelGroup::new("g")).await.unwrap_err().code(), "unavailable");
}

#[tokio::test]
async fn format_6_prefetches_no_task_with_a_timeout() {
    use crate::prefetch::{opted_in, poll, timed};
    let cluster = of_format(6, 1).await;
    let node = &cluster.nodes[0];
    crate::order::create(node, (0..40).map(|_| timed(node, 60_000))).await;

    let tasks = poll(node, opted_in(node)).await;
    assert_eq!(tasks.iter().map(leasehold_contract::Assignment::may_be_prefetched).collect::<Vec<_>>(), [false; 16]);
}
