//! `leasehold approve` and `leasehold reject`: answer an execution that waits
//! for an approval.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::http_client::execution_path;
use crate::{output, waits};
use clap::Args;
use leasehold_core::error::EngineError;
use leasehold_core::ids::WaitpointId;
use serde_json::{Value, json};

/// Answer an execution that waits for an approval.
#[derive(Args, Debug)]
pub struct ApproveArgs {
    /// The execution.
    pub id: String,
    /// Which of its waitpoints, by id or by key; the only one unless named.
    pub waitpoint: Option<String>,
    /// The person who answers. A repeat of their answer counts once, and conditions that count sources count them as
    /// one.
    #[arg(long, default_value = "cli")]
    pub by: String,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl ApproveArgs {
    /// `signal_name` is the answer: `approved` or `rejected`.
    pub(crate) async fn run(&self, signal_name: &str) -> Result<(), CliError> {
        let id = execution_id(&self.id)?;
        let client = self.connection.client()?;
        let waitpoint = match &self.waitpoint {
            // An id may be that of a closed waitpoint, of which the server knows more.
            Some(id) if id.parse::<WaitpointId>().is_ok() => id.clone(),
            named => pick(&waits::open_waitpoints(&client, id).await?, named.as_deref())?,
        };
        let body = json!({
            "waitpoint_id": waitpoint, "signal_name": signal_name, "idempotency_suffix": self.by,
            "source_identity": self.by,
        });
        let answer = client.post(&execution_path(id, "/approval-signal"), &body).await?.json()?;
        output::delivered(&answer, self.connection.json);
        Ok(())
    }
}

/// The id of the waitpoint of this key, or of the only one there is.
fn pick(open: &[Value], key: Option<&str>) -> Result<String, CliError> {
    let text = |waitpoint: &Value, field: &str| waitpoint[field].as_str().unwrap_or_default().to_owned();
    let of_key = |waitpoint: &&Value| key.is_none_or(|key| waitpoint["waitpoint_key"] == key);
    let found: Vec<&Value> = open.iter().filter(of_key).collect();
    if let [only] = found.as_slice() {
        return Ok(text(only, "waitpoint_id"));
    }
    let keys: Vec<String> = open.iter().map(|waitpoint| text(waitpoint, "waitpoint_key")).collect();
    let detail = match (key, found.len()) {
        _ if open.is_empty() => "waitpoint: the execution takes no signals now".to_owned(),
        (Some(key), 2..) => format!("waitpoint: several have the key {key}; name one by its id"),
        (Some(key), _) => format!("waitpoint: none has the key {key}; there are {}", keys.join(", ")),
        (None, _) => format!("waitpoint: name one of {}", keys.join(", ")),
    };
    Err(EngineError::invalid_input(detail).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_waitpoint_is_found_by_its_key_or_because_it_is_the_only_one() {
        let open = |keys: &[&str]| -> Vec<Value> {
            keys.iter().map(|key| json!({"waitpoint_key": key, "waitpoint_id": format!("id of {key}")})).collect()
        };
        assert_eq!(pick(&open(&["ann"]), None).unwrap(), "id of ann");
        assert_eq!(pick(&open(&["ann", "ben"]), Some("ben")).unwrap(), "id of ben");
        for (keys, key, detail) in [
            (&[][..], None, "the execution takes no signals now"),
            (&["ann", "ben"], None, "name one of ann, ben"),
            (&["ann", "ben"], Some("cy"), "none has the key cy; there are ann, ben"),
            (&["ann", "ann"], Some("ann"), "several have the key ann; name one by its id"),
        ] {
            let refused = pick(&open(keys), key).unwrap_err().to_string();
            assert!(refused.ends_with(detail), "{refused}");
        }
    }
}
