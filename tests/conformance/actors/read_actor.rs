//! `read_actor`: returns the stored text, without a worker.

use super::{about, put, stored, tell, text};
use crate::case::Case;
use leasehold_contract::ActorSnapshot;
use serde_json::json;

pub async fn a_read_passes_waiting_messages_and_keeps_the_text(case: &mut Case) {
    let state = r#"{"z": 1.10, "a": 123456789012345678901234567890, "\u0000": "世界"}"#;
    put(case, state).await.unwrap();
    tell(case).await;
    case.kill().await;
    assert_eq!(text(&stored(case).await), state);
    for other in [json!({"namespace": null}), json!({"key": "7"}), json!({"name": "Cart"})] {
        assert_eq!(case.engine.read_actor(about(other)).await, Ok(ActorSnapshot::default()));
    }
    case.code(case.engine.read_actor(about(json!({"name": "a b"}))).await, "invalid_input");
}

crate::suite::cases! {
    codes [invalid_input]
    a_read_passes_waiting_messages_and_keeps_the_text
}
