//! `stop_live_actor`: an operator ends one instance.

use super::{add_one, describe, register};
use crate::case::Case;
use leasehold_contract::{LiveActorStopped, StopLiveActor};

pub async fn only_the_named_instance_stops_and_the_next_message_starts_another(case: &mut Case) {
    register(case);
    for key in ["ann", "ben"] {
        add_one(case, key).await;
    }
    for expected in [LiveActorStopped::Stopped, LiveActorStopped::NotRunning] {
        assert_eq!(case.engine.stop_live_actor(StopLiveActor::new("tally", "ann")).await, Ok(expected));
        assert_eq!(describe(case, "ann").await.instance, None);
    }
    assert_eq!([add_one(case, "ann").await, add_one(case, "ben").await], ["1", "2"]);
}

crate::suite::cases! {
    only_the_named_instance_stops_and_the_next_message_starts_another
}
