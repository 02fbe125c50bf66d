//! `declare_tasks`: enters the tasks of a worker in the catalogue.

use super::{declare, listed, task};
use crate::case::Case;
use leasehold_contract::{DeclareTasks, JsonText};
use leasehold_core::catalogue::{DeclaredCount, DeclaredKind};
use leasehold_core::ids::{LaneId, Namespace};
use leasehold_core::partition::Partition;

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

pub async fn only_a_change_is_written_and_the_last_declaration_wins(case: &mut Case) {
    let mut full = task("a", "x");
    (full.description, full.priority) = (Some("\n Sends\tmail.\n\nMore.".to_owned()), Some(5));
    full.policy = JsonText::new(r#"{"max_reclaim_count":2}"#);
    full.payload_schema = JsonText::new(r#"{"type": "number", "maximum": 1.10}"#);
    assert_eq!(declare(case, "n", vec![task("a", "x"), task("b", "x")]).await.written, 2);
    for written in [1, 0] {
        assert_eq!(declare(case, "n", vec![task("a", "x"), full.clone()]).await.written, written);
    }
    case.restart().await;
    let [a, _] = listed(case).await.try_into().unwrap();
    assert_eq!((a.description.as_deref(), a.priority), (Some("Sends mail."), Some(5)));
    assert_eq!((a.policy, a.payload_schema), (full.policy, full.payload_schema));
}

pub async fn a_declaration_is_refreshed_daily_and_outlasts_its_last_worker_by_30_days(case: &mut Case) {
    declare(case, "early", vec![task("a", "x")]).await;
    for (ms, written) in [(0, 1), (DAY_MS - 1, 0), (1, 1), (DAY_MS - 1, 0)] {
        case.advance(ms);
        assert_eq!(declare(case, "late", vec![task("a", "x")]).await.written, written);
    }
    case.options.engine.automatic = true;
    let counts = [DeclaredKind::key_of(&LaneId::new("x"), "a"), DeclaredCount::key_of(&Namespace::new("late"))];
    for (ms, left) in [(30 * DAY_MS, 1), (2 * HOUR_MS, 0)] {
        case.kill_for(ms).await;
        case.pass(1000).await;
        assert_eq!(listed(case).await.len(), left);
        let stored = case.backend.load(Partition::SYSTEM, &counts, &[]).await.unwrap().records;
        assert_eq!(stored.iter().flatten().count(), 2 * left);
    }
}

pub async fn a_part_that_cannot_be_stored_is_left_out_with_a_warning(case: &mut Case) {
    let (mut large, mut deep) = (task("large", "x"), task("deep", "x"));
    large.payload_schema = JsonText::new(format!("{:?}", "x".repeat(70_000)));
    deep.payload_schema = JsonText::new("[".repeat(65) + &"]".repeat(65));
    (deep.policy, deep.description) = (JsonText::new(r#"{"quota_policy_id":1}"#), Some("€".repeat(99)));
    let warnings = declare(case, "n", vec![large, deep]).await.warnings;
    assert_eq!(warnings.len(), 3, "{warnings:?}");
    assert_eq!(
        warnings[2],
        r#"the task "large" is declared without its payload_schema: 70002 bytes exceed the limit of 32768 bytes"#
    );
    let [deep, large] = listed(case).await.try_into().unwrap();
    assert_eq!([deep.policy, deep.payload_schema, large.payload_schema], [None, None, None]);
    assert_eq!(deep.description, Some("€".repeat(85)));
    for tasks in [vec![task("", "x")], vec![task("a\0", "x")], vec![task("a", "x"); 257]] {
        case.code(case.engine.declare_tasks(DeclareTasks::new(tasks)).await, "invalid_input");
    }
}

crate::suite::cases! {
    codes [invalid_input]
    only_a_change_is_written_and_the_last_declaration_wins
    #[one_node] a_declaration_is_refreshed_daily_and_outlasts_its_last_worker_by_30_days
    a_part_that_cannot_be_stored_is_left_out_with_a_warning
}
