//! `replay_steps`: runs an ended execution again from one of its steps.

use crate::case::Case;
use crate::executions::replay_execution::unwound;
use crate::journal::{claim, entries, kinds, result, start};
use leasehold_contract::{ReplaySteps, find_step};
use leasehold_tests::harness::act;
use serde_json::json;

pub async fn a_replay_forgets_from_a_step_or_all_of_a_success_or_nothing(case: &mut Case) {
    let mut run = start(case).await;
    let id = run.id;
    let find = async |name| find_step(&*case.engine, id, name).await.map_err(|error| error.code());
    run.write(case, json!([result("pack"), result("pa/1"), result("pa/2")])).await;
    case.refused(id, case.engine.replay_steps(ReplaySteps::new(id, 2)), "execution_not_terminal").await;
    run.fail(case).await;
    case.engine.replay_execution(act::replay(id)).await.unwrap();
    claim(case).await.fail(case).await;
    assert_eq!(kinds(&entries(case, id).await), "result result result");

    assert_eq!([find("pa").await, find("pa/2").await, find("p").await], [Ok(2), Ok(3), Err("invalid_input")]);
    case.refused(id, case.engine.replay_steps(ReplaySteps::new(id, 4)), "invalid_input").await;
    case.engine.replay_steps(ReplaySteps::new(id, 2)).await.unwrap();
    assert_eq!(find("pa").await, Ok(2), "a forgotten step is still found");
    let mut run = claim(case).await;
    run.write(case, json!([result("pa/2")])).await;
    assert_eq!([find("pack").await, find("pa").await], [Ok(1), Ok(5)]);
    run.complete(case, "1").await;
    case.engine.replay_execution(act::replay(id)).await.unwrap();
    let froms: Vec<_> = entries(case, id).await.iter().filter_map(|entry| Some((entry.seq, entry.from?))).collect();
    assert_eq!(froms, [(4, 2), (6, 1)]);
    case.code(case.engine.replay_steps(ReplaySteps::new(case.id(), 1)).await, "execution_not_found");
}

pub async fn only_the_steps_that_stay_are_named(case: &mut Case) {
    let id = unwound(case, true).await;
    let mut args = ReplaySteps::new(id, 3);
    case.refused(id, case.engine.replay_steps(args.clone()), "unsafe_replay").await;
    args.force = true;
    let warnings = case.engine.replay_steps(args).await.unwrap().warnings.concat();
    assert!(warnings.contains("charge") && !warnings.contains("ship"), "{warnings}");
    claim(case).await.fail(case).await;
    case.settle().await;
    assert_eq!(case.engine.replay_steps(ReplaySteps::new(id, 1)).await.unwrap().warnings, [""; 0]);
}

crate::suite::cases! {
    codes [execution_not_found execution_not_terminal invalid_input unsafe_replay]
    a_replay_forgets_from_a_step_or_all_of_a_success_or_nothing
    only_the_steps_that_stay_are_named
}
