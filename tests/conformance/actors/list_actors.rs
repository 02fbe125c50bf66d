//! `list_actors`: pages through the mailboxes of all partitions.

use super::{about, listed, mailbox, pause, read_as, tell};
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

pub async fn states_are_found_by_idle_time_size_and_schema_and_read_only_on_request(case: &mut Case) {
    for (key, schema, text) in [("ann", 1, ""), ("old", 2, "x"), ("new", 1, "xx")] {
        case.engine.put_actor(about(json!({"key": key, "schema": schema, "state": {"a": text}}))).await.unwrap();
        case.advance(1000);
    }
    case.engine.pause_mailbox(about(json!({"key": "bare"}))).await.unwrap();
    tell(case).await;
    for (filter, expected) in [
        (json!({"idle_ms": 2000}), "cart/old"),
        (json!({"idle_ms": 2001}), ""),
        (json!({"min_bytes": 9, "limit": 1}), "cart/new cart/old"),
        (json!({"schema_below": 2, "limit": 1}), "cart/ann cart/new"),
        (json!({"schema_below": 2, "min_bytes": 9}), "cart/new"),
        (json!({"details": true, "limit": 3}), "cart/ann cart/bare cart/new cart/old"),
    ] {
        assert_eq!(listed(case, filter).await.join(" "), expected);
    }
    let first = async |filter| case.engine.list_actors(read_as(&filter)).await.unwrap().items.remove(0);
    let described = mailbox(case).await;
    assert!(described.changed_at.is_some() && (described.state_bytes, described.schema) == (Some(8), Some(1)));
    assert_eq!((first(json!({"details": true})).await, first(json!({})).await.state_bytes), (described, None));
}

crate::suite::cases! {
    codes [invalid_input]
    filters_and_pages_find_each_mailbox_once_among_many_others
    states_are_found_by_idle_time_size_and_schema_and_read_only_on_request
}
