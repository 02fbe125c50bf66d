//! `forget_reminder`: removes one reminder, from one key or from many.

use super::{about, automatic, claim, filled, finish, mailbox, read_as, to};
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

pub async fn a_message_that_has_not_begun_goes_with_its_reminder(case: &mut Case) {
    automatic(case).await;
    for has_begun in [false, true] {
        case.engine.send_to_actor(about(json!({"items": [{"method": "add"}]}))).await.unwrap();
        let reminder = json!({"name": "bill", "every_ms": 1000, "message": to("ann", "bill")});
        finish(case, &claim(case).await, json!({"messages": [{"reminders": [reminder]}]})).await;
        case.pass(1000).await;
        if has_begun {
            claim(case).await;
        }
        assert_eq!(mailbox(case).await.count, 1);
        case.engine.forget_reminder(about(json!({"reminder": "bill"}))).await.unwrap();
        assert_eq!(mailbox(case).await.count, u64::from(has_begun));
    }
}

crate::suite::cases! {
    codes [invalid_input]
    a_message_that_has_not_begun_goes_with_its_reminder
    one_reminder_goes_from_the_chosen_keys_and_the_others_stay
}
