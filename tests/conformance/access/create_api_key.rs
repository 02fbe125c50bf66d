//! `create_api_key`: stores a key, and shows its secret once.

use crate::api_keys::{create, works};
use crate::case::Case;
use leasehold_contract::{ApiKeySecret, GetApiKey, Keystore};
use leasehold_core::ids::LaneId;
use leasehold_core::time::Rfc3339;
use serde_json::json;

pub async fn a_key_and_the_signing_secret_survive_a_crash_and_the_key_expires(case: &mut Case) {
    let new = create(case, "ci", json!({"role": "producer", "scopes": ["work"], "expires_in_ms": 5000})).await.unwrap();
    let (id, signing) = (new.key.key_id, case.handle.signing_secret().await.unwrap());
    let expected = json!({
        "key_id": id, "name": "ci", "role": "worker", "scopes": ["read", "payloads", "submit", "work", "signal"],
        "namespace": null, "lanes": [], "budget_ids": [], "quota_policy_id": null, "created_at": Rfc3339(case.now()),
        "expires_at": Rfc3339(case.now().plus(5000)), "is_expired": false, "rotated_at": null,
        "old_secret_expires_at": null, "last_used_at": null,
        "max_priority": null, "max_retention_ms": null, "personal": false, "groups": [],
    });
    assert_eq!(json!(new.key), expected);
    case.kill_for(4999).await;
    assert!(works(case, &new.secret).await && !works(case, &ApiKeySecret::new(id, [0; 32])).await);
    assert_eq!(case.handle.signing_secret().await.unwrap(), signing);
    case.advance(1);
    assert!(!works(case, &new.secret).await && case.engine.get_api_key(GetApiKey::new("ci")).await.unwrap().is_expired);
}

pub async fn a_confined_key_names_its_private_lanes_and_its_missing_limits(case: &mut Case) {
    for lane in ["shop", "shop9~", "shop:", "shop:mail", "shop;", "shops:mail", "mail"] {
        let mut args = case.create(case.id());
        args.lane_id = LaneId::new(lane);
        case.engine.create_execution(args).await.unwrap();
    }
    let [budget, absent] = [(); 2].map(|()| case.id().uuid());
    let terms = json!({"budget_id": budget, "hard_limits": {"tokens": 5}});
    case.engine.create_budget(serde_json::from_value(terms).unwrap()).await.unwrap();
    let more = json!({
        "namespace": "shop", "lanes": ["mail", "mail"], "budget_ids": [budget, absent], "quota_policy_id": absent,
    });
    let new = create(case, "shop", more).await.unwrap();
    assert_eq!(json!([new.private_lanes, new.key.lanes]), json!([["shop:", "shop:mail"], ["mail"]]));
    assert_eq!(new.warnings.iter().map(|one| one.contains(&absent.to_string())).collect::<Vec<_>>(), [true; 2]);
}

pub async fn a_taken_name_in_any_letter_case_and_bad_terms_are_refused(case: &mut Case) {
    let first = create(case, "ci", json!({})).await.unwrap();
    for (name, more) in [("CI", json!({})), ("a b", json!({})), ("other", json!({"lanes": ["mail"]}))] {
        case.code(create(case, name, more).await, "invalid_input");
    }
    assert_eq!(case.engine.get_api_key(GetApiKey::new("ci")).await.unwrap(), first.key);
}

crate::suite::cases! {
    codes [invalid_input]
    a_key_and_the_signing_secret_survive_a_crash_and_the_key_expires
    a_confined_key_names_its_private_lanes_and_its_missing_limits
    #[pure] a_taken_name_in_any_letter_case_and_bad_terms_are_refused
}
