//! `send_message`: adds a message to the journal of an execution that has not ended.

use crate::case::Case;
use crate::journal::{claim, entries, message};
use leasehold_contract::{MessageOutcome, MessageSent, SendMessage};
use leasehold_core::steps::MESSAGE_BYTES_MAX;

pub async fn a_message_is_stored_before_the_first_claim_and_once_for_its_key(case: &mut Case) {
    let id = case.created_under(r#"{"max_signals_per_execution":2}"#).await;
    let mut keyed = message(id);
    keyed.idempotency_key = Some("k".to_owned());
    assert_eq!(case.engine.send_message(keyed.clone()).await.unwrap(), MessageSent::new(MessageOutcome::Sent, 1));
    let large = message(id).with_value(vec![0; MESSAGE_BYTES_MAX + 1]);
    case.refused(id, case.engine.send_message(large), "payload_too_large").await;
    case.refused(id, case.engine.send_message(SendMessage::new(id, "")), "invalid_input").await;
    case.engine.send_message(message(id).with_value(vec![0; MESSAGE_BYTES_MAX])).await.unwrap();
    case.refused(id, case.engine.send_message(message(id)), "signal_limit_exceeded").await;
    let stored = entries(case, id).await;
    assert_eq!((stored.len(), stored[0].topic.as_deref()), (2, Some("news")));
    assert_eq!(stored[0].bytes().unwrap(), "[1.10]");

    claim(case).await.complete(case, "1").await;
    let repeat = case.changes_nothing(id, case.engine.send_message(keyed)).await;
    assert_eq!(repeat, MessageSent::new(MessageOutcome::Duplicate, 1));
    case.refused(id, case.engine.send_message(message(id)), "execution_not_active").await;
    case.code(case.engine.send_message(message(case.id())).await, "execution_not_found");
}

crate::suite::cases! {
    codes [execution_not_active execution_not_found invalid_input payload_too_large signal_limit_exceeded]
    a_message_is_stored_before_the_first_claim_and_once_for_its_key
}
