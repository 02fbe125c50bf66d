//! `rotate_api_key`: gives a key a new secret.

use crate::api_keys::{create, works};
use crate::case::Case;
use leasehold_contract::{KEY_GRACE_MS, KEY_GRACE_MS_MAX, RotateApiKey};
use leasehold_core::time::Rfc3339;
use serde_json::json;

pub async fn the_old_secret_works_for_a_day_or_for_the_given_grace(case: &mut Case) {
    let (first, mut args) = (create(case, "ci", json!({})).await.unwrap(), RotateApiKey::new("ci"));
    let second = case.engine.rotate_api_key(args.clone()).await.unwrap();
    let end = Some(Rfc3339(case.now().plus(86_400_000)));
    assert_eq!((second.key.key_id, second.key.old_secret_expires_at), (first.key.key_id, end));
    for (ms, old_works) in [(KEY_GRACE_MS - 1, true), (1, false)] {
        case.advance(ms);
        assert_eq!([works(case, &first.secret).await, works(case, &second.secret).await], [old_works, true]);
    }
    args.grace_ms = Some(KEY_GRACE_MS_MAX + 1);
    for wrong in [args.clone(), RotateApiKey::new("other")] {
        case.code(case.engine.rotate_api_key(wrong).await, "invalid_input");
    }
    (args.grace_ms, args.expires_in_ms) = (Some(0), Some(1000));
    let third = case.engine.rotate_api_key(args).await.unwrap();
    assert_eq!([works(case, &second.secret).await, works(case, &third.secret).await], [false, true]);
    assert_eq!(third.key.expires_at, Some(Rfc3339(case.now().plus(1000))));
}

crate::suite::cases! {
    codes [invalid_input]
    the_old_secret_works_for_a_day_or_for_the_given_grace
}
