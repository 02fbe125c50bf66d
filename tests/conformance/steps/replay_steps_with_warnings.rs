//! `replay_steps_with_warnings`: the warnings depend on the step from which it runs again.

use crate::case::Case;
use crate::executions::replay_execution_with_warnings::unwound;
use crate::journal::claim;
use leasehold_contract::ReplaySteps;

pub async fn only_the_steps_that_stay_are_named(case: &mut Case) {
    let id = unwound(case, true).await;
    let mut args = ReplaySteps::new(id, 3);
    case.refused(id, case.engine.replay_steps_with_warnings(args.clone()), "unsafe_replay").await;
    args.force = true;
    let warnings = case.engine.replay_steps_with_warnings(args).await.unwrap().warnings.concat();
    assert!(warnings.contains("charge") && !warnings.contains("ship"), "{warnings}");
    claim(case).await.fail(case).await;
    case.settle().await;
    assert_eq!(case.engine.replay_steps_with_warnings(ReplaySteps::new(id, 1)).await.unwrap().warnings, [""; 0]);
}

crate::suite::cases! {
    codes [unsafe_replay]
    only_the_steps_that_stay_are_named
}
