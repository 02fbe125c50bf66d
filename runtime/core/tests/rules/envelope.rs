//! The engine spells JSON as the SDKs do, and refuses an edit that no reader of an envelope would see.

use crate::fixture::{World, detail, refused};
use leasehold_core::command::EditActor;
use leasehold_core::envelope::{canonical, unkeyed_digest};
use leasehold_core::ids::Namespace;
use leasehold_core::mailbox::MailboxAddress;
use leasehold_core::steps::JsonText;
use serde_json::Value;

#[test]
fn canonical_json_and_its_digests_match_the_shared_vectors() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/sdks/vectors/envelopes.json");
    let vectors: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    let text = |case: &Value, name: &str| case[name].as_str().unwrap().to_owned();
    for case in vectors["canonical"].as_array().unwrap() {
        assert_eq!(String::from_utf8_lossy(&canonical(text(case, "json").as_bytes())), text(case, "canonical"));
    }
    for case in vectors["digests"].as_array().unwrap() {
        assert_eq!(unkeyed_digest(text(case, "value").as_bytes()), text(case, "unkeyed"));
    }
}

#[test]
fn an_edit_that_keeps_the_envelope_may_change_nothing_beside_it() {
    const SEALED: &str = r#"{"$leasehold":{"codec":"c","data":"x"},"count":1}"#;
    for (old, new, is_refused) in [
        (SEALED, r#"{"$leasehold":{"codec":"c","data":"x"},"count":100}"#, true),
        (SEALED, r#"{ "$leasehold": {"data": "x", "codec": "c"}, "count": 100 }"#, true),
        (SEALED, r#"{"$leasehold":{"codec":"c","data":"x"},"count":1,"more":2}"#, true),
        (SEALED, r#"{"count":1,"$leasehold":{"codec":"c","data":"x"}}"#, true),
        (SEALED, r#"{ "$leasehold": {"codec": "c", "data": "x"}, "count": 1 }"#, false),
        (SEALED, r#"{"$leasehold":{"codec":"c","data":"y"},"count":100}"#, false),
        (SEALED, r#"{"count":100}"#, false),
        (r#"{"$leasehold":{},"count":1}"#, r#"{"$leasehold":{},"count":100}"#, false),
    ] {
        let mut world = World::new();
        let mut edit = |state: &str, if_version| {
            let address = MailboxAddress::new(Namespace::new("tests"), "cart", "ann").unwrap();
            let state = JsonText::new(state.to_owned()).unwrap();
            let version = world.mint();
            world.run(EditActor {
                address,
                state,
                schema: None,
                if_version,
                version,
                force: true,
                is_live: false,
                reencrypts: false,
            })
        };
        let version = edit(old, None).unwrap().version;
        let edited = edit(new, version);
        assert_eq!(edited.is_err(), is_refused, "{new}");
        assert!(!is_refused || detail(&refused(edited, "invalid_input")).contains("whole decoded state"));
    }
}
