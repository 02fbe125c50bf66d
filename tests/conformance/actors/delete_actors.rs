//! `delete_actors`: deletes the keys of one name and one namespace that have a prefix.

use super::{about, listed, pause, put, read_as, tell};
use crate::case::Case;
use leasehold_tests::harness::NAMESPACE;
use serde_json::json;

pub async fn a_prefix_spares_other_keys_names_and_namespaces_and_a_key_with_messages(case: &mut Case) {
    for members in [json!({"key": "a"}), json!({"key": "ben"}), json!({"name": "chat"}), json!({"namespace": "other"})]
    {
        case.engine.put_actor(about(super::filled(members, &json!({"state": {}})))).await.unwrap();
    }
    case.engine.pause_mailbox(about(json!({"key": "al"}))).await.unwrap();
    put(case, "{}").await.unwrap();
    pause(case).await;
    tell(case).await;
    let delete = |members| {
        case.engine.delete_actors(read_as(&super::filled(members, &json!({"name": "cart", "namespace": NAMESPACE}))))
    };
    for bad in [json!({}), json!({"prefix": ""}), json!({"prefix": "a", "all": true})] {
        case.code(delete(bad).await, "invalid_input");
    }
    for (dry_run, left) in
        [(true, "cart/a cart/al cart/ann cart/ann cart/ben chat/ann"), (false, "cart/ann cart/ann cart/ben chat/ann")]
    {
        let mut report = delete(json!({"prefix": "a", "dry_run": dry_run})).await.unwrap();
        report.keys.sort();
        assert_eq!(json!([report.keys, report.refused[0].key, report.next]), json!([["a", "al"], "ann", null]));
        assert_eq!(listed(case, json!({})).await.join(" "), left);
    }
    assert_eq!(delete(json!({"all": true})).await.unwrap().keys, ["ben"]);
}

crate::suite::cases! {
    codes [invalid_input]
    a_prefix_spares_other_keys_names_and_namespaces_and_a_key_with_messages
}
