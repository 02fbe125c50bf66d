//! `export_actors`: pages of states, bounded by their bytes.

use super::{about, claim, finish, pause, read_as, tell, to};
use crate::case::Case;
use leasehold_contract::{ExportActors, TRANSFER_BYTES};
use serde_json::json;

pub async fn pages_end_by_their_bytes_and_count_what_they_leave_behind(case: &mut Case) {
    let _ = [tell(case).await, tell(case).await];
    let end = json!({"reminders": [{"name": "r", "after_ms": 1000, "message": to("ann", "ring")}]});
    finish(case, &claim(case).await, json!({"state": {"n": 1}, "schema": 4, "messages": [end]})).await;
    pause(case).await;
    for key in 0..7 {
        let large = json!({"key": key.to_string(), "state": {"a": "x".repeat(900_000)}});
        case.engine.put_actor(about(large)).await.unwrap();
    }
    let (mut args, mut found, mut left) = (ExportActors::default(), Vec::new(), Vec::new());
    loop {
        let page = case.engine.export_actors(args.clone()).await.unwrap();
        assert!(page.items.iter().map(|item| item.state.bytes().len()).sum::<usize>() < TRANSFER_BYTES + 1_000_000);
        found.extend(page.items.iter().map(|item| format!("{}:{}", item.key, item.schema)));
        left.extend(Some([page.reminders, page.messages, page.pauses]).filter(|counts| *counts != [0; 3]));
        args.cursor = page.next;
        if args.cursor.is_none() {
            break;
        }
    }
    found.sort();
    assert_eq!((found.join(" ").as_str(), left), ("0:1 1:1 2:1 3:1 4:1 5:1 6:1 ann:4", vec![[1; 3]]));
    case.code(case.engine.export_actors(read_as(&json!({"cursor": "x"}))).await, "invalid_input");
}

crate::suite::cases! {
    codes [invalid_input]
    pages_end_by_their_bytes_and_count_what_they_leave_behind
}
