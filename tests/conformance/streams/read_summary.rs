//! `read_summary`: the merge of all patches of an attempt.

use crate::case::Case;
use crate::case::meets;
use crate::frames::{append, read};
use leasehold_contract::{Frame, NULL_SENTINEL, ReadSummary, SummaryRead};
use serde_json::{Value, json};

fn nested(depth: usize) -> Value {
    (0..depth).fold(json!(1), |inner, _| json!({"deep": inner}))
}

pub async fn patches_merge_and_outlive_their_frames(case: &mut Case) {
    let (held, began) = (case.leased().await, case.now());
    let args = ReadSummary::new(held.execution.execution_id, 0);
    assert_eq!(case.engine.read_summary(args.clone()).await, Ok(SummaryRead::default()));
    let nil = NULL_SENTINEL;
    let steps = [
        (json!({"a": 1, "b": {"c": 2}}), json!({"a": 1, "b": {"c": 2}})),
        (json!({"a": null, "b": {"d": 3}}), json!({"b": {"c": 2, "d": 3}})),
        (
            json!({"a": {"x": null, "y": nil}, "b": [nil, {"z": nil}]}),
            json!({"a": {"y": null}, "b": [null, {"z": null}]}),
        ),
        (json!({"b": [1], "c": {}}), json!({"a": {"y": null}, "b": [1], "c": {}})),
        (json!({"a": 42, "b": {"e": 1}, "c": null}), json!({"a": 42, "b": {"e": 1}})),
    ];
    for (version, (patch, document)) in (1..).zip(steps) {
        let outcome = append(case, &held, [Frame::summary(&patch), "text".into()]).await.unwrap();
        assert_eq!((outcome.summary_version, outcome.frame_count), (Some(version), 2 * version));
        let summary = case.engine.read_summary(args.clone()).await.unwrap().summary.unwrap();
        assert_eq!((summary.document, summary.version), (document, version));
        assert_eq!((summary.first_applied_at.0, summary.last_updated_at.0), (began, case.now()));
        case.advance(1);
    }
    let good = Frame::summary(&json!({"a": "refused"}));
    let (mut broken, mut foreign) = (good.clone(), good.clone());
    (broken.payload, foreign.patch_kind) = ("{".to_owned(), Some("json-patch".to_owned()));
    let [list, deep] = [json!([1]), nested(17)].each_ref().map(Frame::summary);
    for (bad, text) in [(broken, "JSON"), (foreign, "patch_kind"), (list, "object"), (deep, "patch_depth_exceeded")] {
        assert!(meets(append(case, &held, [good.clone(), bad]).await, "invalid_input").to_string().contains(text));
    }
    case.kill().await;
    append(case, &held, vec![Frame::summary(&nested(16)); 64]).await.unwrap();
    assert_eq!(read(case, &held).await.frames.iter().find_map(|frame| frame.summary_version), Some(6));
    let large = |key: &str| [Frame::summary(&json!({key: "x".repeat(60_000)}))];
    for key in ["1", "2", "3", "4"] {
        append(case, &held, large(key)).await.unwrap();
    }
    meets(append(case, &held, large("5")).await, "retention_limit_exceeded");
    case.engine.revoke_lease(leasehold_tests::harness::act::revocation(args.execution_id)).await.unwrap();
    let last = case.engine.read_summary(args).await.unwrap();
    let summary = last.summary.unwrap();
    assert_eq!((&summary.document["a"], summary.version, last.fenced), (&json!(42), 73, true));
}

crate::suite::cases! {
    codes []
    patches_merge_and_outlive_their_frames
}
