//! `list_quota_policies`: pages over all partitions.

use crate::case::Case;
use crate::limited::with;
use serde_json::json;

pub async fn pages_show_each_once_and_none_that_was_deleted(case: &mut Case) {
    let ids: Vec<_> = (1..=6).map(|number| uuid::Uuid::from_u128(number * 0x1357)).collect();
    for id in &ids {
        case.engine.create_quota_policy(with(json!({"quota_policy_id": id}))).await.unwrap();
    }
    case.engine.delete_quota_policy(with(json!({"quota_policy_id": ids[0]}))).await.unwrap();
    let (mut seen, mut cursor) = (Vec::new(), json!(null));
    loop {
        let page = case.engine.list_quota_policies(with(json!({"cursor": cursor, "limit": 2}))).await.unwrap();
        assert!(page.items.len() <= 2);
        seen.extend(page.items.iter().map(|item| item.quota_policy_id.as_uuid()));
        let Some(next) = page.next else { break };
        cursor = json!(next);
    }
    seen.sort();
    assert_eq!(seen, ids[1..]);
    case.code(case.engine.list_quota_policies(with(json!({"limit": 0}))).await, "invalid_input");
}

crate::suite::cases! {
    codes [invalid_input]
    pages_show_each_once_and_none_that_was_deleted
}
