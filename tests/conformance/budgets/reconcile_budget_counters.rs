//! `reconcile_budget_counters`: a recount of reservations.

use crate::case::Case;
use crate::limited::{budget, keyed, plain, report, tokens};

pub async fn sound_counters_stay(case: &mut Case) {
    budget(case, 100, 0).await;
    report(case, 5, "").await;
    case.engine.reserve_budget(keyed(40, "a")).await.unwrap();
    let counts = case.engine.reconcile_budget_counters(plain()).await.unwrap();
    assert_eq!((counts.processed, counts.wrong, counts.skipped, counts.errors, counts.next), (1, 0, 0, 0, None));
    assert_eq!(tokens(case).await, [5, 40]);
}

crate::suite::cases! {
    codes []
    sound_counters_stay
}
