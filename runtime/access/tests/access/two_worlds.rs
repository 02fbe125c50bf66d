//! Runs the program of a tenant `a` twice: alone, and beside a busy `b` whose ids, leases and tokens it knows.
//!
//! In both worlds the platform has work of its own in the namespace of `a`. With every second seed the timers fire.

use crate::platform::{self, Round};
use crate::program::{Program, answer};
use crate::world::{World, create, namespace, partitions, settle};
use leasehold_access::{Denial, Guarded, Subject, named};
use leasehold_backend::prelude::*;
use leasehold_contract::*;
use leasehold_core::handle::BackendTag;
use leasehold_generators::{Call, Reply};
use std::collections::BTreeSet;

/// The turns of each tenant, and the steps of a turn.
const TURNS: u64 = 12;
const STEPS: u64 = 25;

async fn world(has_timers: bool) -> (World, Guarded) {
    let world = World::with_timers(has_timers).await;
    let seed = SeedHmacSecret { kid: "one".to_owned(), secret_hex: SecretHex::new("ab".repeat(32)) };
    world.engine.seed_waitpoint_hmac_secret(seed).await.unwrap();
    let a = platform::tenant(&world).await;
    (world, a)
}

/// Makes a call with the same random numbers in each world. The platform claims by name, which no tenant may.
async fn play(world: &World, tenant: &Guarded, call: &Call, seed: u64) -> Option<(EngineResult<Reply>, String)> {
    let mut engine: &dyn Engine = tenant;
    if let Call::IssueGrantAndClaim(args) = call
        && tenant.get_execution_namespace(args.execution_id).await.unwrap().is_some()
    {
        engine = &*world.engine;
    }
    world.entropy.seed(seed);
    let answer = answer(engine, call).await;
    settle().await;
    answer
}

/// Returns the records of `b`'s executions, and all that `b` sees of its other records.
async fn records_of_b(world: &World, b: &Guarded) -> Vec<String> {
    let mut records = Vec::new();
    let mut calls = vec![
        Call::ListRecentFlows(None, 1000),
        ListSchedules::default().into(),
        ListWorkers::default().into(),
        ListBulks::default().into(),
        ListActors::default().into(),
        Subscribe::after(EventCursor::START).into(),
    ];
    for partition in partitions().flows() {
        for execution in world.backend.list_executions(partition, None, 1000).await.unwrap() {
            if execution.spec.namespace == namespace("b") {
                records.push(format!("{execution:?}"));
                calls.push(Call::ReadExecutionContext(execution.id));
            }
        }
    }
    calls
        .extend(b.list_recent_flows(None, 1000).await.unwrap().flows.iter().map(|one| Call::DescribeFlow(one.flow_id)));
    for lane_id in b.list_lanes(None, 1000).await.unwrap().lanes {
        calls.push(DescribeLane { lane_id, limit: None, wait_ms: None }.into());
    }
    let actors = b.list_actors(ListActors::default()).await.unwrap().items;
    calls.extend(actors.into_iter().map(|actor| ReadActor::new(actor.name, actor.key).into()));
    for call in calls {
        records.push(answer(b, &call).await.unwrap().1);
    }
    records
}

fn is_taken<T>(answer: &EngineResult<T>) -> bool {
    answer.as_ref().is_err_and(|error| Denial::of(error) == Some(Denial::IdTaken))
}

/// Shows two texts from shortly before their first difference.
fn difference(one: &str, other: &str) -> String {
    let same = one.chars().zip(other.chars()).take_while(|(one, other)| one == other).count();
    let part = |text: &str| text.chars().skip(same.saturating_sub(200)).take(500).collect::<String>();
    format!("\n  {}\n  {}", part(one), part(other))
}

#[derive(Default)]
struct Coverage {
    calls: u64,
    taken: u64,
    called: BTreeSet<&'static str>,
    succeeded: BTreeSet<&'static str>,
    /// The operations that `a` has called with an id of `b`.
    trespassed: BTreeSet<&'static str>,
}

async fn advance(worlds: [&World; 2], ms: u64) {
    for world in worlds {
        world.entropy.seed(world.now().0.unsigned_abs());
        world.advance(ms).await;
    }
}

/// Returns the drawn operations that write, and that the tenant has yet to call.
fn uncalled(called: &BTreeSet<&str>) -> Vec<&'static str> {
    let writes = leasehold_operations::all().filter(|row| !row.reads).map(|row| row.name);
    writes.filter(|name| is_drawn(name) && !called.contains(name)).collect()
}

fn is_drawn(name: &str) -> bool {
    leasehold_generators::EXEMPT.iter().all(|(exempt, _)| *exempt != name)
}

/// Lets the platform add work in both worlds, of which the tenant learns.
async fn plant(worlds: [&World; 2], round: Round, of_a: &mut Program) {
    for call in round.plant() {
        let numbers = of_a.dice.number();
        let mut answers = Vec::new();
        for world in worlds {
            world.entropy.seed(numbers);
            answers.push(call.clone().run(&*world.engine).await);
            settle().await;
        }
        of_a.model.learn(&call, &answers[0], BackendTag::Memory);
    }
}

async fn run(seed: u64, coverage: &mut Coverage) -> Result<(), String> {
    let ((alone, a_alone), (busy, a_busy)) = (world(seed % 2 == 1).await, world(seed % 2 == 1).await);
    let b = busy.tenant("b").await;
    let (mut of_a, mut of_b) = (Program::new(seed, "a", "b"), Program::new(!seed, "b", "a"));
    for turn in 0..TURNS {
        for _ in 0..STEPS {
            for call in of_b.draw(busy.now()) {
                advance([&alone, &busy], 1).await;
                let Some((answer, _)) = play(&busy, &b, &call, of_b.dice.number()).await else { continue };
                of_b.model.learn(&call, &answer, BackendTag::Memory);
                if of_b.dice.one_in(2) {
                    of_a.model.learn(&call, &answer, BackendTag::Memory);
                }
            }
        }
        let search = SearchExecutions { limit: Some(1000), ..SearchExecutions::default() };
        let executions = b.search_executions(search).await.unwrap().items;
        let flows = b.list_recent_flows(None, 1000).await.unwrap().flows;
        let ids =
            executions.iter().map(|one| one.execution_id.uuid()).chain(flows.iter().map(|one| one.flow_id.as_uuid()));
        let ids_of_b: Vec<_> = ids.map(|id| id.to_string()).collect();
        // Views of `b` hold times, so the clock stands during the turn of `a`.
        let before = records_of_b(&busy, &b).await;
        let round = Round(turn, busy.now());
        for step in 0..STEPS + 3 {
            let calls = if step == 0 && turn % 6 == 0 {
                plant([&alone, &busy], round, &mut of_a).await;
                let reused = executions.first().map(|one| create(one.execution_id, "a", "a:alpha").into());
                round.tries().into_iter().chain(reused).collect()
            } else if step < STEPS {
                of_a.draw(busy.now())
            } else {
                of_a.draw_one_of(&uncalled(&coverage.called), busy.now())
            };
            for mut call in calls {
                coverage.called.insert(call.name());
                let (numbers, shown) = (of_a.dice.number(), format!("{call:?}"));
                coverage.calls += 1;
                coverage.trespassed.extend(ids_of_b.iter().any(|id| shown.contains(id)).then(|| call.name()));
                let mut beside = play(&busy, &a_busy, &call, numbers).await;
                match (&mut call, &mut beside) {
                    (_, Some((answer, _))) if is_taken(answer) => {
                        coverage.taken += 1;
                        continue;
                    }
                    (Call::CreateExecutions(items), Some((Ok(Reply::CreateExecutions(outcomes)), text))) => {
                        let mut verdicts = outcomes.iter();
                        items.retain(|_| !is_taken(verdicts.next().unwrap()));
                        outcomes.retain(|outcome| !is_taken(outcome));
                        *text = format!("{:?}", Ok::<_, ()>(Reply::CreateExecutions(outcomes.clone())));
                    }
                    _ => {}
                }
                let by_itself = play(&alone, &a_alone, &call, numbers).await;
                let [one, other] = [&by_itself, &beside].map(|answer| answer.as_ref().map_or("waits", |one| &one.1));
                if one != other {
                    return Err(format!("turn {turn}: {shown:.400}{}", difference(one, other)));
                }
                if let Some((answer, _)) = by_itself {
                    coverage.succeeded.extend(answer.is_ok().then(|| call.name()));
                    of_a.model.learn(&call, &answer, BackendTag::Memory);
                }
            }
        }
        let after = records_of_b(&busy, &b).await;
        if before != after {
            return Err(format!("turn {turn} changed b{}", difference(&before.concat(), &after.concat())));
        }
        advance([&alone, &busy], 700).await;
        platform::check(&busy).await.map_err(|fault| format!("turn {turn}: {fault}"))?;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
#[expect(clippy::print_stdout, reason = "the figures show what the seeds have covered")]
async fn a_tenant_gets_the_same_answers_beside_another_and_changes_nothing_of_it() {
    let is_full = std::env::var_os("LEASEHOLD_TEST_FULL_SIZE").is_some();
    let (seeds, mut coverage, mut faults) = (if is_full { 60 } else { 4 }, Coverage::default(), Vec::new());
    for seed in 0..seeds {
        faults.extend(run(seed, &mut coverage).await.err().map(|fault| format!("seed {seed}, {fault}")));
    }
    assert!(faults.is_empty(), "{}", faults.join("\n\n"));
    let Coverage { calls, taken, called, succeeded, trespassed } = coverage;
    assert_eq!(uncalled(&called), [""; 0], "every operation that writes is tried");
    let by_id = |name: &&str| matches!(named(name).subject, Subject::Execution | Subject::Flow | Subject::Lease);

    // The arguments of `read_waitpoint_token` name no execution.
    let is_drawn = |name: &&str| *name != "read_waitpoint_token" && is_drawn(name);
    let all: Vec<_> = leasehold_operations::all().map(|row| row.name).filter(by_id).filter(is_drawn).collect();
    let spared: Vec<_> = all.iter().filter(|name| !trespassed.contains(*name)).collect();
    let figures = format!("{calls} calls, {taken} ids taken, {} operations succeeded", succeeded.len());
    assert!(taken > 0 && succeeded.len() >= 70, "{figures}");
    assert!(spared.len() <= if is_full { 0 } else { all.len() / 2 }, "never called with a foreign id: {spared:?}");
    println!("{figures}; {} of {} operations by id met a foreign one", all.len() - spared.len(), all.len());
}
