//! `delete_actor`: removes the state, the reminders and the pause.

use super::{about, claim, finish, listed, pause, stored, tell, to};
use crate::case::Case;
use crate::flows::graph::cancel;
use leasehold_contract::ActorSnapshot;
use serde_json::json;

pub async fn a_deletion_needs_the_version_and_an_empty_mailbox(case: &mut Case) {
    let [_, open] = [tell(case).await, tell(case).await];
    let end = json!({"reminders": [{"name": "r", "every_ms": 1000, "message": to("ann", "ring")}]});
    finish(case, &claim(case).await, json!({"state": {}, "messages": [end]})).await;
    let (version, delete) =
        (stored(case).await.version, |version| case.engine.delete_actor(about(json!({"if_version": version}))));
    case.refused(open, delete(version), "invalid_input").await;
    pause(case).await;
    cancel(case, open).await;
    case.code(delete(None).await, "invalid_input");
    assert_eq!(delete(version).await, Ok(ActorSnapshot::default()));
    assert_eq!((stored(case).await.state, listed(case, json!({})).await.len()), (None, 0));
}

crate::suite::cases! {
    codes [invalid_input]
    a_deletion_needs_the_version_and_an_empty_mailbox
}
