//! `get_api_key`: shows a key by its name or its id.

use crate::api_keys::create;
use crate::case::Case;
use leasehold_contract::{GetApiKey, Keystore};
use serde_json::json;

pub async fn a_key_is_found_by_name_and_id_with_the_hour_of_its_last_use(case: &mut Case) {
    let mut key = create(case, "Ann@shop", json!({})).await.unwrap().key;
    case.handle.note_api_key_use(key.key_id).await.unwrap();
    key.last_used_at = Some(serde_json::from_value(json!("2023-11-14T22:00:00Z")).unwrap());
    for text in ["ann@SHOP".to_owned(), key.key_id.to_string(), key.key_id.to_string().to_uppercase()] {
        assert_eq!(case.engine.get_api_key(GetApiKey::new(text)).await.unwrap(), key);
    }
    for unknown in ["ann", "0123456789abcdef", "größe/ b"] {
        case.code(case.engine.get_api_key(GetApiKey::new(unknown)).await, "invalid_input");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    a_key_is_found_by_name_and_id_with_the_hour_of_its_last_use
}
