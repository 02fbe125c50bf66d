//! `import_actors`: stores what is missing, and replaces what differs only on request.

use super::{about, claim, listed, stored, tell, text};
use crate::case::Case;
use leasehold_contract::{EngineResult, ExportedActor, ImportActors, JsonText};
use serde_json::json;

/// Returns the counts of created, replaced and unchanged states, and the refused items.
async fn import(case: &Case, items: &[(&str, u32, &str)], option: &str) -> EngineResult<([u64; 3], Vec<(u32, bool)>)> {
    let mut args = ImportActors::default();
    args.overwrite = option == "overwrite";
    args.dry_run = option == "dry_run";
    for (key, schema, state) in items {
        let mut item: ExportedActor = about(json!({"key": key, "schema": schema, "state": {}}));
        item.state = JsonText::new((*state).to_owned()).unwrap();
        args.items.push(item);
    }
    let report = case.engine.import_actors(args).await?;
    let refused = report.refused.iter().map(|one| (one.index, one.differs));
    Ok(([report.created, report.replaced, report.unchanged], refused.collect()))
}

pub async fn a_repeat_changes_nothing_and_another_state_or_schema_needs_overwrite(case: &mut Case) {
    let state = r#"{"z":1e400,"a":"\" x"}"#;
    let first = [("ann", 2, state), ("ben", 1, "{}"), ("ben", 1, "{ }"), ("ben", 1, r#"{"n":1}"#)];
    assert_eq!(import(case, &first[..2], "dry_run").await, Ok(([2, 0, 0], vec![])));
    assert_eq!(listed(case, json!({})).await.len(), 0);
    assert_eq!(import(case, &first, "").await, Ok(([2, 0, 1], vec![(3, true)])));
    let before = stored(case).await;
    assert_eq!((text(&before), before.schema), (state, Some(2)));
    let again =
        [("ann", 2, "{\"z\": 1e400,\n\"a\": \"\\\" x\"}"), ("ann", 3, state), ("ann", 2, r#"{"z":1e400,"a":"\"x"}"#)];
    assert_eq!(import(case, &again, "").await, Ok(([0, 0, 1], vec![(1, true), (2, true)])));
    assert_eq!(stored(case).await, before);
    assert_eq!(import(case, &again[1..2], "overwrite").await, Ok(([0, 1, 0], vec![])));
    tell(case).await;
    claim(case).await;
    assert_eq!(import(case, &first[..1], "overwrite").await, Ok(([0; 3], vec![(0, false)])));
}

pub async fn a_malformed_item_refuses_the_whole_call(case: &mut Case) {
    for bad in [("ben", 0, "{}"), ("ben", 1, "[]"), ("", 1, "{}")] {
        let error = case.code(import(case, &[("ann", 1, "{}"), bad], "").await, "invalid_input");
        assert!(error.to_string().contains("items[1]"), "{error}");
    }
    assert_eq!(listed(case, json!({})).await.len(), 0);
}

crate::suite::cases! {
    codes [invalid_input]
    a_repeat_changes_nothing_and_another_state_or_schema_needs_overwrite
    a_malformed_item_refuses_the_whole_call
}
