//! `revoke_api_key`: deletes a key.

use crate::api_keys::{create, works};
use crate::case::Case;
use leasehold_contract::{RevokeApiKey, RotateApiKey};
use serde_json::json;

pub async fn both_secrets_end_and_the_name_returns_under_another_id(case: &mut Case) {
    let first = create(case, "ci", json!({})).await.unwrap();
    let second = case.engine.rotate_api_key(RotateApiKey::new("ci")).await.unwrap();
    assert_eq!(case.engine.revoke_api_key(RevokeApiKey::new("ci")).await.unwrap(), second.key);
    let again = create(case, "ci", json!({})).await.unwrap();
    case.code(case.engine.revoke_api_key(RevokeApiKey::new(first.key.key_id.to_string())).await, "invalid_input");
    assert!(
        !works(case, &first.secret).await && !works(case, &second.secret).await && works(case, &again.secret).await
    );
}

crate::suite::cases! {
    codes [invalid_input]
    both_secrets_end_and_the_name_returns_under_another_id
}
