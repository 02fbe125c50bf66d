//! Validates the execution policies in one request.
//!
//! The items of a bulk submit or a flow usually have the same policy, so a repeat of the last one is not checked again.

use crate::error::Refusal;
use bytes::Bytes;
use serde_json::value::RawValue;

/// Remembers the last accepted policy, as it was given and in the engine's form.
#[derive(Default)]
pub(crate) struct Policies(Option<(Box<RawValue>, Bytes)>);

impl Policies {
    /// Checks a policy and returns it in the engine's form.
    pub fn check(&mut self, given: Box<RawValue>) -> Result<Bytes, Refusal> {
        if let Some((last, checked)) = &self.0
            && last.get() == given.get()
        {
            return Ok(checked.clone());
        }
        #[cfg(test)]
        tests::CHECKS.set(tests::CHECKS.get() + 1);
        let checked = Bytes::from(leasehold_input::policy(given.get().as_bytes())?);
        self.0 = Some((given, checked.clone()));
        Ok(checked)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Harness, json};
    use axum::http::Method;
    use serde_json::value::to_raw_value;
    use std::cell::Cell;

    thread_local! {
        /// The calls of `leasehold_input::policy`.
        pub(super) static CHECKS: Cell<usize> = const { Cell::new(0) };
    }

    #[tokio::test]
    async fn a_bulk_with_one_policy_checks_it_once() {
        let api = Harness::new().await;
        let items = vec![json!({"kind": "send", "policy": {"max_retries": 5}}); 500];
        CHECKS.set(0);
        let answer = api.send(Method::POST, "/v1/executions/bulk", Some(json!({"executions": items}))).await;
        let created = answer.body.as_array().unwrap().iter().filter(|item| item["Created"].is_object());
        assert_eq!(created.count(), 500);
        assert_eq!(CHECKS.get(), 1);
    }

    #[test]
    fn no_item_gets_the_policy_of_another() {
        let mut policies = Policies::default();
        for retries in [1, 1, 2, -1, -1, 2, 1] {
            let checked = policies.check(to_raw_value(&json!({"max_retries": retries})).unwrap());
            let expected = Bytes::from(json!({"retry_policy": {"max_retries": retries}}).to_string());
            assert_eq!(checked.ok(), (retries >= 0).then_some(expected));
        }
    }
}
