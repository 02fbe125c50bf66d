//! `describe_live_actor`: the node and the instance of one key.

use super::{add_one, describe, message, register};
use crate::case::Case;

pub async fn it_starts_no_instance_and_says_whether_the_owner_has_the_actor(case: &mut Case) {
    assert!(!describe(case, "ann").await.is_registered);
    register(case);
    for _ in 0..2 {
        let view = describe(case, "ann").await;
        assert_eq!((view.is_registered, view.instance), (true, None));
    }
}

pub async fn it_shows_the_age_the_queue_and_the_running_method(case: &mut Case) {
    let gate = register(case);
    add_one(case, "ann").await;
    case.clock.advance(250);
    for (method, argument) in [("wait", "null"), ("add", "1"), ("add", "1")] {
        case.engine.call_live_actor(message("ann", method, argument)).await.unwrap();
    }
    gate.entered.notified().await;

    let instance = describe(case, "ann").await.instance.unwrap();
    assert_eq!((instance.age_ms, instance.queued, instance.running.as_deref()), (250, 2, Some("wait")));
    gate.opened.notify_one();
    assert_eq!(add_one(case, "ann").await, "4");
}

crate::suite::cases! {
    it_starts_no_instance_and_says_whether_the_owner_has_the_actor
    it_shows_the_age_the_queue_and_the_running_method
}
