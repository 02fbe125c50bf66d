//! `update_api_key`: changes the terms of a key, and keeps its secret.

use crate::api_keys::{create, works};
use crate::case::Case;
use leasehold_contract::{ApiKeyView, EngineResult, GetApiKey, RotateApiKey};
use serde_json::{Value, json};

async fn update(case: &Case, mut args: Value) -> EngineResult<ApiKeyView> {
    args["key"] = "ci".into();
    case.engine.update_api_key(serde_json::from_value(args).unwrap()).await
}

pub async fn named_terms_change_and_the_others_stay(case: &mut Case) {
    case.code(update(case, json!({})).await, "invalid_input");
    let terms = json!({"namespace": "shop", "lanes": ["mail"], "max_priority": 5, "max_retention_ms": 9});
    let issued = create(case, "ci", terms).await.unwrap();
    let shown = |key: ApiKeyView| json!([key.lanes, key.max_priority, key.max_retention_ms, key.personal, key.groups]);
    let change = json!({"personal": true, "groups": ["risk"], "unset": ["max_priority"]});
    assert_eq!(shown(update(case, change).await.unwrap()), json!([["mail"], null, 9, true, ["risk"]]));
    update(case, json!({"lanes": [], "personal": false})).await.unwrap();
    for wrong in [json!({"lanes": ["bank:pay"]}), json!({"groups": ["risk"]}), json!({"max_priority": 9001})] {
        case.code(update(case, wrong).await, "invalid_input");
    }
    case.kill().await;
    assert_eq!(shown(case.engine.get_api_key(GetApiKey::new("ci")).await.unwrap()), json!([[], null, 9, false, []]));
    assert!(works(case, &issued.secret).await);
}

pub async fn a_rotation_warns_of_a_near_expiry_which_an_update_moves_while_the_key_lives(case: &mut Case) {
    create(case, "ci", json!({"expires_in_ms": 3_600_000})).await.unwrap();
    let rotated = case.engine.rotate_api_key(RotateApiKey::new("ci")).await.unwrap();
    assert!(rotated.warnings[0].contains("still expires"));
    update(case, json!({"expires_in_ms": 7_200_000})).await.unwrap();
    case.advance(7_199_999);
    assert!(works(case, &rotated.secret).await);
    case.advance(1);
    case.code(update(case, json!({"expires_in_ms": 1000})).await, "invalid_input");
}

crate::suite::cases! {
    codes [invalid_input]
    named_terms_change_and_the_others_stay
    a_rotation_warns_of_a_near_expiry_which_an_update_moves_while_the_key_lives
}
