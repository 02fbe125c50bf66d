//! `pause_mailbox`: accepts messages and frees none.

use super::{about, claim, finish, notices, pause, resume, tell};
use crate::case::Case;
use crate::journal::state;
use leasehold_core::state::PublicState;
use serde_json::{Value, json};

pub async fn a_free_front_goes_on_and_the_next_waits_even_after_a_restart(case: &mut Case) {
    tell(case).await;
    let paused = pause(case).await;
    case.advance(5);
    assert_eq!((pause(case).await, notices(case, "mailbox_paused").await), (paused.clone(), 1));
    assert_eq!((paused.paused.unwrap().reason.as_deref(), paused.stuck_since.is_some()), (Some("audit"), true));
    let next = tell(case).await;
    finish(case, &claim(case).await, json!({})).await;
    case.restart().await;
    assert_eq!(state(case, next).await, PublicState::WaitingChildren);
    assert_eq!(resume(case, Value::Null).await.unwrap().stuck_since, None);
    assert_eq!(claim(case).await.claimed.execution_id, next);
    case.code(case.engine.pause_mailbox(about(json!({"reason": "a\0"}))).await, "invalid_input");
}

crate::suite::cases! {
    codes [invalid_input]
    a_free_front_goes_on_and_the_next_waits_even_after_a_restart
}
