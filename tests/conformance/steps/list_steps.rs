//! `list_steps`: reads a journal in pages.

use crate::case::Case;
use crate::journal::{result, start};
use leasehold_contract::{EntryKind, ListSteps, NewEntry, StepPage};
use serde_json::{Value, json};

pub async fn pages_end_by_count_or_size_and_values_are_whole_after_a_restart(case: &mut Case) {
    let mut run = start(case).await;
    let first = ListSteps::new(run.id);
    assert_eq!(case.engine.list_steps(first).await.unwrap(), StepPage::new(1, 0, Vec::new()));
    run.write(case, (0..130).map(|number| result(&number.to_string())).collect::<Value>()).await;
    let large: Vec<u8> = (0..2_200_000_u32).map(|at| (at % 251) as u8).collect();
    let mut write = run.next(&json!([]));
    write.entries.extend(["x", "y"].map(|name| NewEntry::named(EntryKind::Result, name).with_value(large.clone())));
    run.send(case, write).await;
    case.restart().await;

    let page = async |after, limit| {
        let mut args = first;
        (args.after, args.limit) = (after, limit);
        case.engine.list_steps(args).await
    };
    let shape = |page: StepPage| (page.items.first().map(|entry| entry.seq), page.items.len(), page.next, page.length);
    assert_eq!(shape(page(None, None).await.unwrap()), (Some(1), 131, Some(131), 132));
    assert_eq!(shape(page(Some(5), Some(2)).await.unwrap()), (Some(6), 2, Some(7), 132));
    assert_eq!(shape(page(Some(u64::MAX), None).await.unwrap()), (None, 0, None, 132));
    let last = page(Some(131), None).await.unwrap();
    assert!(last.next.is_none() && *last.items[0].bytes().unwrap() == large);
    for limit in [0, 10_001] {
        case.code(page(None, Some(limit)).await, "invalid_input");
    }
    case.code(case.engine.list_steps(ListSteps::new(case.id())).await, "execution_not_found");
}

crate::suite::cases! {
    codes [execution_not_found invalid_input]
    pages_end_by_count_or_size_and_values_are_whole_after_a_restart
}
