//! `replay_steps_with_warnings`: the warnings depend on the step from which it runs again.

use crate::case::Case;
use crate::executions::replay_execution_with_warnings::unwound;
use crate::journal::claim;
use leasehold_contract::ReplaySteps;

pub async fn only_the_steps_that_stay_are_named(case: &mut Case) {
    let id = unwound(case, true).await;
    let replay =
        async |from| case.engine.replay_steps_with_warnings(ReplaySteps::new(id, from)).await.unwrap().warnings;
    let warnings = replay(3).await.concat();
    assert!(warnings.contains("charge") && !warnings.contains("ship"), "{warnings}");
    claim(case).await.fail(case).await;
    case.settle().await;
    assert_eq!(replay(1).await, [""; 0]);
}

crate::suite::cases! {
    codes []
    only_the_steps_that_stay_are_named
}
