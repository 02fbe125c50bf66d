//! Takes every option of a policy through a repeat, a copy, inheritance and adoption.

use super::{adopting, call, spread};
use crate::fixture::World;
use crate::steps::fixture::{result, running, spawn, undoable};
use leasehold_core::command::limits::Admitted;
use leasehold_core::command::{Command, CreateExecution, CreateOutcome, Operation, RunDeferred};
use leasehold_core::full_policy::Policy;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::{Record, Timer};
use leasehold_core::wire::decode_request;
use serde_json::{Value, json};
use uuid::Uuid;

/// The columns are: the option; whether a repeat compares it; whether a copy keeps it; what a change
/// does to an earlier child and to an earlier spread child (`-` if a child cannot have it); who inherits it.
const TABLE: &str = "
    priority                   compared  copied  replaces  replaces
    delay_until                -         -       replaces  replaces
    retry_policy               compared  copied  replaces  replaces
    timeout_policy             compared  copied  replaces  replaces
    suspension_policy          compared  copied  replaces  replaces
    fallback_policy            compared  copied  replaces  replaces
    max_reclaim_count          -         copied  replaces  replaces
    max_replay_count           compared  copied  replaces  replaces
    budget_ids                 compared  copied  replaces  replaces  child spread
    routing_requirements       compared  copied  replaces  replaces
    dedup_window_ms            compared  copied  replaces  replaces
    stream_policy              compared  copied  replaces  replaces
    max_signals_per_execution  compared  copied  replaces  replaces
    after_failure              compared  copied  replaces  updates
    debounce_max_ms            -         -       -         -
    debounce_waits             -         -       -         -
    fair_key                   compared  copied  updates   updates   child spread ask undo hook
    group                      compared  copied  updates   updates   child spread
    keep_key                   compared  -       -         -
    mailbox                    compared  copied  updates   updates
    on_duplicate               -         -       -         -
    quota_key                  compared  copied  replaces  replaces  child spread undo
    quota_policy_id            compared  copied  replaces  replaces  child spread undo
    retention_ms               compared  copied  updates   updates
    spread                     -         -       replaces  replaces
    start_by                   -         -       updates   updates
    start_within_ms            compared  copied  updates   updates
    submit_token               -         -       -         -
    trace_context              -         -       nothing   nothing   child spread ask undo hook";

/// Returns a policy that sets an option. `n` is 1 or 2, and selects the value.
fn sample(name: &str, n: u32) -> Value {
    let mut policy = match name {
        "debounce_max_ms" | "debounce_waits" => json!({"on_duplicate": "debounce"}),
        "quota_key" => json!({"quota_policy_id": Uuid::from_u128(1)}),
        // The default retries would change with `on_failure`.
        "mailbox" => json!({"retry_policy": {}}),
        _ => json!({}),
    };
    policy[name] = match name {
        "retry_policy" => json!({"max_retries": n}),
        "timeout_policy" => json!({"attempt_timeout_ms": n}),
        "suspension_policy" => json!({"default_timeout_ms": n}),
        "fallback_policy" => json!({"tiers": [{"provider": "p", "model": n.to_string()}]}),
        "budget_ids" => json!([Uuid::from_u128(n.into())]),
        "routing_requirements" => json!({"preferred_locality": n.to_string()}),
        "stream_policy" => json!({"retention_maxlen": n}),
        "after_failure" => json!({"kind": format!("alert{n}")}),
        "mailbox" => json!({"key": "k", "on_failure": if n == 1 { "skip" } else { "pause" }}),
        "on_duplicate" => json!(if n == 1 { "replace" } else { "keep" }),
        "quota_policy_id" => json!(Uuid::from_u128(n.into())),
        "trace_context" => json!({"traceparent": format!("00-{n:032}-{n:016}-01")}),
        "debounce_waits" | "keep_key" | "spread" => json!(n == 1),
        "fair_key" | "group" | "quota_key" | "submit_token" => json!(n.to_string()),
        "retention_ms" | "start_by" => json!(n * 3_600_000),
        _ => json!(n),
    };
    policy
}

fn request(world: &mut World, policy: &Value) -> CreateExecution {
    let mut create = world.create_args();
    create.policy_json = Some(policy.to_string().into());
    create.idempotency_key = Some("key".into());
    if let Some(mailbox) = create.mailbox().unwrap() {
        create.execution_id = mailbox.address(&create.namespace).unwrap().place(world.mint(), &world.partitions);
    }
    create
}

fn submit(world: &mut World, policy: &Value) -> ExecutionId {
    let create = request(world, policy);
    world.run(create).unwrap().execution_id()
}

fn is_same(world: &mut World, id: ExecutionId, policy: &Value) -> bool {
    request(world, policy).has_policy_of(&world.execution(id)).unwrap()
}

/// Returns the value that an execution has stored for an option.
fn stored(world: &World, id: ExecutionId, name: &str) -> Value {
    let execution = world.execution(id);
    match name {
        "trace_context" => json!(execution.extras.get().map(|extras| &extras.trace_context)),
        _ => Policy::of(&execution).unwrap().to_json()[name].take(),
    }
}

fn repeat(name: &str) -> &'static str {
    let mut world = World::new();
    let id = submit(&mut world, &sample(name, 1));
    world.pass(500);
    assert!(is_same(&mut world, id, &sample(name, 1)), "{name}");
    if is_same(&mut world, id, &sample(name, 2)) { "-" } else { "compared" }
}

fn copy(name: &str) -> &'static str {
    let mut world = World::new();
    let id = submit(&mut world, &sample(name, 1));
    let copy = Policy::parse(sample(name, 1).to_string().as_bytes()).unwrap().for_copy().to_json();
    if copy[name].is_null() {
        return "-";
    }
    assert_eq!(copy[name], stored(&world, id, name), "{name}");
    "copied"
}

fn child_with(mut policy: Value, is_spread: bool) -> Value {
    policy.as_object_mut().unwrap().entry("spread").or_insert(is_spread.into());
    json!({"kind": "spawn", "name": "part", "child": {"kind": "part", "policy": policy}})
}

fn adoption(name: &str, is_spread: bool) -> &'static str {
    let (mut world, parent) = running();
    let first = child_with(sample(name, 1), is_spread);
    if world.clone().try_write(parent, json!({"entries": [child_with(sample(name, 1), false)]})).is_err() {
        return "-";
    }
    let child = world.landed(parent, first.clone());
    let before = stored(&world, child, name);
    world.give_up(parent);
    world.land_all();
    world.take_again(parent);
    assert_eq!(world.clone().landed(parent, adopting(first, 1)), child, "{name}");

    let second = world.landed(parent, adopting(child_with(sample(name, 2), is_spread), 1));
    let after = stored(&world, second, name);
    if second == child && after == before {
        return "nothing";
    }
    let fresh = submit(&mut world, &sample(name, 2));
    assert_eq!(after, stored(&world, fresh, name), "{name}");
    if second == child { "updates" } else { "replaces" }
}

/// Claims an execution that may have a budget or a quota.
fn take_admitted(world: &mut World, execution_id: ExecutionId) {
    let ticket = world.execution(execution_id).quota_policy_id().map(|_| 1);
    let command = world.take_args(execution_id).into_command();
    world.run(Admitted { execution_id, ticket, command }).unwrap();
}

fn start_hooks(world: &mut World) {
    let timers: Vec<_> = world.records.values().filter_map(Record::named::<Timer>).collect();
    for timer in timers {
        if let command @ Command::StartHook(_) = decode_request(timer.command.bytes()).unwrap() {
            world.run(RunDeferred::new(command, Some(timer))).unwrap();
        }
    }
}

fn heirs(name: &str) -> Vec<&'static str> {
    let mut world = World::new();
    let mut policy = sample(name, 1);
    policy["after_failure"] = json!({"kind": "alert"});
    let parent = submit(&mut world, &policy);
    take_admitted(&mut world, parent);

    let ask = json!({"kind": "spawn", "name": "c", "child": call("ann", "debit")});
    let mut started = world.write(parent, [spawn("a"), spread("b"), ask, undoable("d")]);
    world.land_all();
    world.give_up(parent);
    world.land_all();

    let undo = world.open_undo(parent).unwrap();
    take_admitted(&mut world, undo);
    world.succeed(undo);
    world.land_all();
    start_hooks(&mut world);
    started.extend([undo, world.execution(parent).hook_id(0)]);

    let own = stored(&world, parent, name);
    let roles = ["child", "spread", "ask", "undo", "hook"].into_iter().zip(started);
    roles.filter(|(_, id)| stored(&world, *id, name) == own && !own.is_null()).map(|(role, _)| role).collect()
}

#[test]
fn every_option_behaves_as_its_row_says() {
    let rows: Vec<Vec<&str>> = TABLE.trim().lines().map(|line| line.split_whitespace().collect()).collect();
    for name in Policy::FURTHER_FIELDS {
        assert!(rows.iter().any(|row| row[0] == *name), "add a row for {name}");
    }

    for row in rows {
        let name = row[0];
        let mut found = vec![name, repeat(name), copy(name), adoption(name, false), adoption(name, true)];
        found.extend(heirs(name));
        assert_eq!(found, row);
    }
}

#[test]
fn a_duration_that_format_6_did_not_keep_is_not_compared() {
    for is_from_format_6 in [true, false] {
        let mut world = World::new();
        let id = submit(&mut world, &sample("start_within_ms", 1));
        if is_from_format_6 {
            world.remove_tag::<crate::extensions::StartOptions>(id);
        }

        // The second round follows a replay, which removes the date.
        for _ in 0..2 {
            assert!(is_same(&mut world, id, &sample("start_within_ms", 1)));
            assert_eq!(is_same(&mut world, id, &sample("start_within_ms", 2)), is_from_format_6);
            world.cancel(id);
            world.rerun(id).unwrap();
        }
    }
}

#[test]
fn a_hook_is_compared_with_its_defaults_filled_in() {
    let mut world = World::new();
    let id = submit(&mut world, &json!({"after_failure": {"kind": "a"}}));
    for (hook, expected) in [
        (json!({"kind": "a", "lane": "default", "priority": 0, "tags": {}, "policy": {"retry_policy": {}}}), true),
        (json!({"kind": "a", "policy": sample("trace_context", 1)}), true),
        (json!({"kind": "a", "policy": sample("retry_policy", 1)}), false),
        (json!({"kind": "a", "lane": "alerts"}), false),
        (Value::Null, false),
    ] {
        assert_eq!(is_same(&mut world, id, &json!({"after_failure": hook})), expected, "{hook}");
    }
}

#[test]
fn a_repeat_with_a_malformed_option_is_a_duplicate_that_differs() {
    let mut world = World::new();
    let execution_id = submit(&mut world, &json!({}));
    let repeat = request(&mut world, &json!({"fair_key": 5}));
    assert_eq!(repeat.has_policy_of(&world.execution(execution_id)), Ok(false));
    assert_eq!(world.run(repeat), Ok(CreateOutcome::Duplicate { execution_id }));
}

#[test]
fn an_adopted_child_with_steps_runs_the_hook_of_its_last_spawn() {
    let changed = json!({"after_failure": {"kind": "alert2"}, "start_within_ms": 5});
    for (policy, expected) in [(changed, Some("alert2")), (json!({}), None)] {
        for is_spread in [false, true] {
            let (mut world, parent) = running();
            let child = world.landed(parent, child_with(sample("after_failure", 1), is_spread));
            world.take(child);
            world.write(child, [result("charge")]);
            world.give_up(child);
            world.land_all();

            assert_eq!(world.landed(parent, adopting(child_with(policy.clone(), is_spread), 1)), child);
            world.take(child);
            world.give_up(child);
            start_hooks(&mut world);

            let hook = world.execution(child).hook_id(1);
            assert_eq!(world.has_landed(hook).then(|| world.execution(hook).spec.kind.clone()).as_deref(), expected);
            assert!(world.execution(child).may_have_hooks(), "an erasure must still find the first hook");
        }
    }
}

#[test]
fn a_child_without_a_policy_is_adopted_when_it_gains_a_fair_key() {
    let (mut world, parent) = running();
    let child = world.landed(parent, spawn("part"));
    world.cancel(child);
    assert_eq!(world.landed(parent, adopting(child_with(sample("fair_key", 1), false), 1)), child);
    assert_eq!(stored(&world, child, "fair_key"), "1");
}
