//! `list_api_keys`: pages through the keys by name.

use crate::api_keys::create;
use crate::case::Case;
use serde_json::{Value, json};

/// Returns the names in a page, and its `next`.
async fn page(case: &Case, args: Value) -> Value {
    let page = case.engine.list_api_keys(serde_json::from_value(args).unwrap()).await.unwrap();
    json!([page.items.iter().map(|key| &key.name).collect::<Vec<_>>(), page.next])
}

pub async fn pages_follow_the_names_and_select_a_namespace(case: &mut Case) {
    for (name, namespace) in [("z", json!("shop")), ("Y", json!(null)), ("x.1", json!("bank")), ("x", json!("shop"))] {
        create(case, name, json!({"namespace": namespace})).await.unwrap();
    }
    // The key of the harness sorts before these.
    assert_eq!(page(case, json!({"cursor": "w", "limit": 3})).await, json!([["x", "x.1", "Y"], "Y"]));
    assert_eq!(page(case, json!({"cursor": "Y", "limit": 1})).await, json!([["z"], null]));
    assert_eq!(page(case, json!({"namespace": "shop", "limit": 2})).await, json!([["x", "z"], null]));
    for args in [json!({"cursor": "a b"}), json!({"limit": 0}), json!({"limit": 1001})] {
        case.code(case.engine.list_api_keys(serde_json::from_value(args).unwrap()).await, "invalid_input");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    pages_follow_the_names_and_select_a_namespace
}
