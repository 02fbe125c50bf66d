//! A repeated submit or flow is known by its value, whatever its spelling and its place.

use super::shelf::Shelf;
use super::{codec, vectors};
use crate::engine::rig::{Rig, request};
use leasehold_contract::{Operator, Reads};
use leasehold_core::ids::ExecutionId;
use leasehold_sdk::codec::{Codec, Encryption, Layer};
use serde_json::{Value, json};
use uuid::Uuid;

#[tokio::test]
async fn digests_match_the_shared_vectors() {
    let (rig, vectors) = (Rig::start().await, vectors());
    let stored = async |codec: Codec, value: String| {
        let submission = rig.client.clone().codec(codec).submit("t", value).idempotency_key("k");
        serde_json::from_slice::<Value>(&request(submission).await.input_payload).unwrap()
    };
    for case in vectors["digests"].as_array().unwrap() {
        assert_eq!(stored(codec("new"), case["value"].as_str().unwrap().to_owned()).await["digests"][0], case["keyed"]);
    }
    // 0.3.0 has made its digests of this spelling.
    let keys = ["old", "new"].map(|name| (name, vectors["keys"][name].as_str().unwrap()));
    let layer = Encryption::new(keys, "new").unwrap();
    let digests = [layer.digests(b"20", b"k"), layer.digests(b"20.0", b"k")].concat();
    assert_eq!(stored(codec("new"), "20.0".to_owned()).await["digests"], json!(digests));

    let case = &vectors["stored_payload"];
    let value = case["value"].as_str().unwrap().repeat(case["times"].as_u64().unwrap() as usize);
    let client = rig.client.clone().codec(Codec::new().store(Shelf::new(&rig)));
    let id = client.submit("t", value).idempotency_key(case["salt"].as_str().unwrap()).await.unwrap().execution_id;
    assert_eq!(rig.engine.read_execution_context(id).await.unwrap().input_payload, case["stored"].as_str().unwrap());
}

#[tokio::test]
async fn a_repeat_differs_only_if_its_value_does() {
    let rig = Rig::start().await;
    let shelf = Shelf::new(&rig);
    let (plain, stores, encrypts) = (Codec::new(), Codec::new().store(shelf.clone()), codec("new").store(shelf));
    let long = "x".repeat(40_000);
    let first = format!(r#"{{"a":"{long}","b":20}}"#);
    let pairs = [(&plain, &plain), (&plain, &stores), (&stores, &plain), (&stores, &stores), (&encrypts, &encrypts)];
    for (number, (earlier, later)) in (1..).zip(pairs.into_iter().chain([(&plain, &encrypts)])) {
        let submission = |codec: &Codec, payload: &str| {
            rig.client.clone().codec(codec.clone()).submit("t", payload.to_owned()).idempotency_key(number.to_string())
        };
        let flow = |codec: &Codec, payload: &str| {
            let client = rig.client.clone().codec(codec.clone());
            let flow = client.flow("f").flow_id(Uuid::from_u128(number).into());
            let flow = flow.node("first", client.submit("t", payload.to_owned()));
            flow.node("last", client.submit("t", payload.to_owned())).after(["first"]).with_results()
        };
        let id = submission(earlier, &first).await.unwrap().execution_id;
        flow(earlier, &first).await.unwrap();
        for (b, is_same) in [("20", true), ("20.0", true), ("21", false)] {
            let payload = format!(r#"{{"b": {b}, "a": "{long}"}}"#);
            let differs = submission(later, &payload).send_compared().await.unwrap().1;
            assert_eq!(differs.is_empty(), is_same, "{number} {b}");
            // Only the client can compare a plain payload with an encrypted one.
            let is_known = is_same && number <= 5;
            assert_eq!(flow(later, &payload).await.is_ok_and(|flow| flow.duplicate), is_known, "{number} {b}");
            let sent = request(submission(later, &payload)).await;
            assert_eq!(rig.engine.compare_execution(id, &sent).await.unwrap().is_empty(), is_known, "{number} {b}");
        }
    }
}

#[tokio::test]
async fn a_flow_keeps_the_digest_that_format_5_has_stored() {
    let rig = Rig::start().await;
    for (payload, released) in [
        (r#"{"b": 20, "a": 1}"#, 16_709_431_848_729_960_099),
        (r#"{"$leasehold":{"codec":"stored","name":"n"}}"#, 15_050_158_969_297_729_869),
        (r#"{"$leasehold":{"codec":"stored","name":"n"},"digests":["sha256:AA=="]}"#, 15_050_158_969_297_729_869),
        (r#"{"$leasehold":{"codec":"c","data":"x"},"digests":["k1"]}"#, 14_273_366_083_151_626_771),
    ] {
        let mut spec = rig.client.flow("f").node("a", rig.client.submit("t", "")).into_spec().unwrap();
        let create = &mut spec.nodes[0].execution;
        create.execution_id = format!("fp0-{}", Uuid::from_u128(1)).parse::<ExecutionId>().unwrap();
        create.input_payload = payload.into();
        create.payload_encoding = None;
        create.policy_json = None;
        assert!(spec.digests().contains(&released), "{payload}");
        // A newer SDK adds a digest to the envelope, and must still find this flow.
        assert!(!payload.ends_with("}}") || spec.digests()[0] == released, "{payload}");
    }
}
