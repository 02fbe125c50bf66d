//! `watch_actor`: yields the present state, then later ones and deletions.

use super::{about, claim, finish, put, tell, text};
use crate::case::Case;
use leasehold_contract::ActorSnapshot;
use serde_json::json;

pub async fn each_watcher_begins_at_the_present_and_reaches_the_last_state(case: &mut Case) {
    let watch = async || case.engine.watch_actor(about(json!({}))).await.unwrap();
    let (mut eager, mut slow) = (watch().await, watch().await);
    let mut versions = vec![eager.next().await.unwrap().unwrap().version];
    assert_eq!(versions, [None]);
    for state in ["{\n\n\"n\": 1}", "{}", r#"{"n": 1.10}"#] {
        versions.push(put(case, state).await.unwrap().version);
        for feed in [&mut watch().await, &mut eager] {
            let seen = feed.next().await.unwrap().unwrap();
            assert_eq!(
                (Some(&seen.version), text(&seen).replace('\n', "")),
                (versions.last(), state.replace('\n', ""))
            );
        }
    }
    let mut unseen = versions.into_iter();
    while unseen.len() > 0 {
        let seen = slow.next().await.unwrap().unwrap().version;
        assert!(unseen.any(|version| version == seen), "a version repeats or goes back");
    }
    for members in [json!({}), json!({"delete": true})] {
        tell(case).await;
        finish(case, &claim(case).await, members).await;
    }
    assert_eq!(eager.next().await, Some(Ok(ActorSnapshot::default())));
    case.code(case.engine.watch_actor(about(json!({"key": ""}))).await, "invalid_input");
}

crate::suite::cases! {
    codes [invalid_input]
    each_watcher_begins_at_the_present_and_reaches_the_last_state
}
