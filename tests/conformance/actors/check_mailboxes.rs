//! `check_mailboxes`: compares mailboxes with the records that they name.

use super::{address, put, read_as, replace, send};
use crate::case::Case;
use leasehold_contract::CheckMailboxes;
use leasehold_core::mailbox::Mailbox;
use leasehold_core::record::{RecordKind, Timer};
use serde_json::json;

async fn flaws(case: &Case) -> String {
    let page = case.engine.check_mailboxes(CheckMailboxes::default()).await.unwrap();
    assert_eq!((page.processed, page.next), (1, None));
    page.flaws.into_iter().map(|flaw| flaw.place).collect()
}

pub async fn a_lost_state_timer_or_mailbox_is_reported(case: &mut Case) {
    put(case, "{}").await.unwrap();
    send(case, json!([{"method": "add"}, {"method": "add"}])).await;
    assert_eq!(flaws(case).await, "");
    let look = Timer::key_of(case.now().plus(300_000), &Mailbox::empty(address()).timer_name(""));
    for (key, what) in [(address().record_key(RecordKind::ActorState), "its state"), (look, "a timer")] {
        let lost = replace(case, key.clone(), |_| None).await;
        assert_eq!(flaws(case).await, format!("the mailbox cart/ann of tenant ({what} is missing)"));
        replace(case, key, |_| lost).await;
    }
    let key = address().record_key(RecordKind::Mailbox);
    let lost = replace(case, key.clone(), |_| None).await;
    assert_eq!(case.engine.check_journals(read_as(&json!({}))).await.unwrap().flaws.len(), 2);
    replace(case, key, |_| lost).await;
    assert_eq!(case.engine.check_journals(read_as(&json!({}))).await.unwrap().flaws, []);
    case.code(case.engine.check_mailboxes(read_as(&json!({"cursor": "1.x"}))).await, "invalid_input");
}

crate::suite::cases! {
    codes [invalid_input]
    a_lost_state_timer_or_mailbox_is_reported
}
