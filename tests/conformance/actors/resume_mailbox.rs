//! `resume_mailbox`: nothing passes a failed message unless somebody says so.

use super::{ask, automatic, claim, fail_for_good, listed, mailbox, notices, resume, send, tell};
use crate::case::Case;
use crate::flows::graph::cancel;
use crate::journal::state;
use crate::retention::set_retention::{age, left, set};
use leasehold_contract::GiveBack;
use leasehold_core::state::PublicState;
use leasehold_tests::harness::act;
use serde_json::{Value, json};

pub async fn poison_pauses_and_outlasts_retention_until_it_is_retried_or_skipped(case: &mut Case) {
    let [poison, next] = [tell(case).await, tell(case).await];
    set(case, age(1000)).await;
    for (choice, front) in [("retry", poison), ("skip", next)] {
        fail_for_good(case, &claim(case).await, "bug").await;
        case.kill_for(2000).await;
        assert_eq!(
            (mailbox(case).await.paused.unwrap().poison, left(case, &[poison]).await),
            (Some(poison), vec![poison])
        );
        case.refused(next, resume(case, Value::Null), "invalid_input").await;
        let resumed = resume(case, json!(choice)).await.unwrap();
        assert_eq!(
            (resumed.paused, resumed.front, state(case, front).await),
            (None, Some(front), PublicState::Waiting)
        );
    }
    assert_eq!(notices(case, "mailbox_paused").await, 2);
    case.kill_for(86_400_000).await;
    assert_eq!(left(case, &[poison]).await, []);
}

pub async fn a_front_that_expires_after_a_try_is_poison_and_a_cancelled_or_untried_one_is_not(case: &mut Case) {
    automatic(case).await;
    let until = |ms| json!({"method": "add", "execution_deadline_at": case.now().plus(ms)});
    let ids = send(case, json!([{"method": "add"}, until(10), until(20)])).await;
    cancel(case, ids[0]).await;
    case.pass(10).await;
    assert_eq!(mailbox(case).await.paused, None);
    let claimed = claim(case).await.claimed;
    case.pass(10).await;
    case.engine.give_back(GiveBack::new(ids[2], claimed.fence())).await.unwrap();
    assert_eq!(mailbox(case).await.paused.unwrap().poison, Some(ids[2]));
    resume(case, json!("skip")).await.unwrap();
    assert_eq!(listed(case, json!({})).await, [""; 0]);
}

pub async fn a_replay_puts_poison_first_and_any_other_message_last(case: &mut Case) {
    let [skipped, poison, next] = [ask(case).await, tell(case).await, tell(case).await];
    for _ in 0..2 {
        fail_for_good(case, &claim(case).await, "bug").await;
    }
    let answer = case.engine.replay_execution(act::replay(skipped)).await.unwrap();
    assert_eq!(answer.public_state, PublicState::WaitingChildren);
    assert!(answer.warnings.concat().contains("cart/ann"), "{answer:?}");
    assert!(mailbox(case).await.paused.is_some());
    let answer = case.engine.replay_execution(act::replay(poison)).await.unwrap();
    let shown = mailbox(case).await;
    assert_eq!(
        (answer.public_state, shown.paused, shown.messages),
        (PublicState::Waiting, None, vec![poison, next, skipped])
    );
}

crate::suite::cases! {
    codes [invalid_input]
    poison_pauses_and_outlasts_retention_until_it_is_retried_or_skipped
    a_front_that_expires_after_a_try_is_poison_and_a_cancelled_or_untried_one_is_not
    a_replay_puts_poison_first_and_any_other_message_last
}
