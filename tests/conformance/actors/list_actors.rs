//! `list_actors`: pages through the mailboxes of all partitions.

use super::{about, listed, pause, read_as};
use crate::case::Case;
use futures::{StreamExt, TryStreamExt};
use leasehold_tests::harness::NAMESPACE;
use serde_json::json;

pub async fn filters_and_pages_find_each_mailbox_once_among_many_others(case: &mut Case) {
    let edit = |namespace, name, key: String| {
        case.engine.put_actor(about(json!({"namespace": namespace, "name": name, "key": key, "state": {}})))
    };
    let others = (0..160).map(|number| edit("other", "cart", format!("a{number}")));
    let own = ["a", "b", "bä", "b/c", "c"].map(|key| edit(NAMESPACE, "cart", key.to_owned()));
    let further = [edit("other", "cart", "bz".to_owned()), edit(NAMESPACE, "chat", "b".to_owned())];
    futures::stream::iter(others.chain(own).chain(further)).buffered(32).try_collect::<Vec<_>>().await.unwrap();
    pause(case).await;
    for (filter, expected) in [
        (json!({"namespace": NAMESPACE, "limit": 2}), "cart/a cart/ann cart/b cart/b/c cart/bä cart/c chat/b"),
        (json!({"namespace": NAMESPACE, "name": "cart", "prefix": "b", "limit": 1}), "cart/b cart/b/c cart/bä"),
        (json!({"prefix": "b", "limit": 3}), "cart/b cart/b/c cart/bz cart/bä chat/b"),
        (json!({"name": "chat"}), "chat/b"),
        (json!({"stuck": true, "limit": 1}), "cart/ann"),
        (json!({"stuck": true, "namespace": "other"}), ""),
    ] {
        assert_eq!(listed(case, filter).await.join(" "), expected);
    }
    assert_eq!(listed(case, json!({"limit": 50})).await.len(), 168);
    for bad in [json!({"cursor": "x"}), json!({"limit": 0}), json!({"limit": 1001})] {
        case.code(case.engine.list_actors(read_as(&bad)).await, "invalid_input");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    filters_and_pages_find_each_mailbox_once_among_many_others
}
