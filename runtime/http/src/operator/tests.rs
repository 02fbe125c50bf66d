//! Tests of routes, with a module for each operation.

use crate::testing::{Harness, json};

mod compare_execution {
    use super::*;

    #[tokio::test]
    async fn differences_are_listed_and_nothing_is_created() {
        let api = Harness::new().await;
        let id = api.create("mail").await;
        let answer = api.post(&id, "compare", json!({"kind": "send", "lane": "mail", "payload": 1})).await;
        assert_eq!(answer.body, json!({"differs": ["payload"]}));
        assert_eq!(api.all().await, [id]);
    }
}
