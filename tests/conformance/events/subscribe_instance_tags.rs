//! `subscribe_instance_tags`: tags that executions gain and lose.

use super::subscribe_events::{all, fields, past, tagged};
use crate::case::Case;
use leasehold_contract::SetExecutionTag;

pub async fn changes_are_logged_and_large_tags_match_without_being_repeated(case: &mut Case) {
    let plain = case.waiting().await;
    assert_eq!(case.log(plain.partition()).await, []);
    let execution_id = case.created(|args| args.tags = [("app.stage".into(), "a".into())].into()).await;
    for (key, value) in [("app.stage", "a".into()), ("app.stage", "b".into()), ("app.notes", "n".repeat(1024))] {
        case.engine.set_execution_tag(SetExecutionTag { execution_id, key: key.into(), value }).await.unwrap();
    }
    let events = past(case.engine.subscribe_instance_tags(all().into()).await).await;
    assert_eq!(fields(&events, "type"), "tag_attached tag_cleared tag_attached tag_attached");
    assert_eq!(fields(&events[..3], "value"), "a a b");
    assert_eq!([2, 3].map(|n| events[n].labels.as_ref().unwrap().tags.is_some()), [true, false]);
    for (tag, expected) in [("app.stage=a", &events[..2]), ("app.stage=b", &events[1..])] {
        assert_eq!(past(case.engine.subscribe_instance_tags(tagged(tag).into()).await).await, expected);
    }
}

crate::suite::cases! {
    codes []
    changes_are_logged_and_large_tags_match_without_being_repeated
}
