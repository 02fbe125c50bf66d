//! `call_live_actor`: asks and tells with JSON.

use super::{add_one, ask, message, register};
use crate::case::Case;
use leasehold_contract::LiveCallOutcome;

pub async fn a_tell_is_accepted_and_an_ask_gets_the_result(case: &mut Case) {
    register(case);
    let told = case.engine.call_live_actor(message("a/b ?", "add", "9007199254740992")).await.unwrap();
    assert_eq!((told.outcome, told.result), (LiveCallOutcome::Accepted, None));
    assert_eq!(add_one(case, "a/b ?").await, "9007199254740993");
}

pub async fn an_error_and_a_panic_of_the_method_are_outcomes(case: &mut Case) {
    register(case);
    let failed = ask(case, "ann", "add", "0").await.unwrap();
    assert_eq!((failed.outcome, failed.reason.as_deref()), (LiveCallOutcome::Failed, Some("nothing to add")));

    let panicked = ask(case, "ann", "add", "13").await.unwrap();
    assert_eq!(panicked.outcome, LiveCallOutcome::Panicked);
    assert!(panicked.reason.unwrap().contains("unlucky"));
}

pub async fn a_refused_call_has_not_run(case: &mut Case) {
    register(case);
    for (key, method, argument) in [("ann", "private", "1"), ("ann", "add", "\"one\""), ("", "add", "1")] {
        case.code(ask(case, key, method, argument).await, "invalid_input");
    }
    assert_eq!(add_one(case, "ann").await, "1");

    let refusal = case.code(ask(case, "broken", "add", "1").await, "transport");
    assert!(refusal.to_string().contains("no such row"), "{refusal}");
}

crate::suite::cases! {
    codes [invalid_input transport]
    a_tell_is_accepted_and_an_ask_gets_the_result
    an_error_and_a_panic_of_the_method_are_outcomes
    a_refused_call_has_not_run
}
