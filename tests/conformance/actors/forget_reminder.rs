//! `forget_reminder`: removes one reminder, from one key or from many.

use super::{about, claim, filled, finish, mailbox, read_as, to};
use crate::case::Case;
use leasehold_tests::harness::NAMESPACE;
use serde_json::json;

pub async fn one_reminder_goes_from_the_chosen_keys_and_the_others_stay(case: &mut Case) {
    for key in ["ann", "ben", "bob"] {
        case.engine.send_to_actor(about(json!({"key": key, "items": [{"method": "add"}]}))).await.unwrap();
        let reminders = ["bill", "tidy"].map(|name| json!({"name": name, "every_ms": 1000, "message": to(key, name)}));
        finish(case, &claim(case).await, json!({"messages": [{"reminders": reminders}]})).await;
    }
    let forget = |members| {
        let defaults = json!({"name": "cart", "namespace": NAMESPACE, "reminder": "bill"});
        case.engine.forget_reminder(read_as(&filled(members, &defaults)))
    };
    for bad in [json!({}), json!({"prefix": ""}), json!({"key": "ann", "all": true})] {
        case.code(forget(bad).await, "invalid_input");
    }
    for (members, expected) in [
        (json!({"prefix": "b", "dry_run": true}), "ben bob"),
        (json!({"key": "ben"}), "ben"),
        (json!({"key": "ben"}), ""),
        (json!({"all": true}), "ann bob"),
    ] {
        let mut keys = forget(members).await.unwrap().keys;
        keys.sort();
        assert_eq!(keys.join(" "), expected);
    }
    assert_eq!(mailbox(case).await.reminders.iter().map(|one| &one.name).collect::<Vec<_>>(), ["tidy"]);
}

crate::suite::cases! {
    codes [invalid_input]
    one_reminder_goes_from_the_chosen_keys_and_the_others_stay
}
