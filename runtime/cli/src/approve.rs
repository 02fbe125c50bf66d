//! `leasehold approve` and `leasehold reject`: answer an execution that waits
//! for an approval.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::{output, waits};
use clap::Args;
use leasehold_client::wire::DeliverApprovalSignalRequest;
use leasehold_contract::SignalOutcome;
use leasehold_core::error::EngineError;
use leasehold_core::ids::WaitpointId;
use leasehold_core::suspension::SignalEffect;
use std::io::IsTerminal;

/// Approve or reject an execution that is waiting for approval.
#[derive(Args, Debug)]
pub struct ApproveArgs {
    /// The execution id.
    pub id: String,
    /// The waitpoint's id or key. You can omit it if the execution has only one open waitpoint.
    pub waitpoint: Option<String>,
    /// The name of the person who is voting. Each waitpoint of a quorum counts once, whoever votes at it. A personal
    /// API key always votes under its own name.
    #[arg(long, default_value = "cli")]
    pub by: String,
    /// The server.
    #[command(flatten)]
    pub connection: Connection,
}

impl ApproveArgs {
    /// `signal_name` is the answer: `approved` or `rejected`.
    pub(crate) async fn run(&self, signal_name: &str) -> Result<(), CliError> {
        let (id, server) = (execution_id(&self.id)?, self.connection.server()?);
        let waitpoint_id = match &self.waitpoint {
            // Pass an id on unchecked. Its waitpoint may be closed, which the server can explain better.
            Some(id) if id.parse::<WaitpointId>().is_ok() => id.clone(),
            named => {
                let open = waits::open_waitpoints(&server, id).await?;
                let keys: Vec<_> = open.iter().map(|waitpoint| waitpoint.waitpoint_key.as_str()).collect();
                if open.is_empty() && !self.connection.json {
                    let state = server.ask(server.routes().read_execution_status(&id)).await?.status.info.public_state;
                    output::note(&format!(
                        "the execution's state is {state}; for details, run `leasehold explain {}`",
                        id.plain()
                    ));
                }
                open[pick(&keys, named.as_deref())?].waitpoint_id.to_string()
            }
        };

        // Only a personal API key has `groups`, and it always votes under its own name.
        let caller = server.ask(Box::pin(server.engine.whoami())).await?;
        let by = if caller.groups.is_some() { caller.name } else { self.by.clone() };

        let request = DeliverApprovalSignalRequest {
            waitpoint_id: Some(waitpoint_id),
            signal_name: signal_name.to_owned(),
            idempotency_suffix: by.clone(),
            source_identity: by.clone(),
            ..DeliverApprovalSignalRequest::default()
        };
        let answer = server.ask(server.routes().deliver_approval_signal(&id, &request)).await?;

        // Scripts read the signal's id and effect. A person needs only the sentence.
        if self.connection.json || !std::io::stdout().is_terminal() {
            output::delivered(&answer, self.connection.json);
        }
        if !self.connection.json {
            output::note(&output::printable(&format!("{signal_name} by {by}; {}", effect(&answer))));
        }
        Ok(())
    }
}

const fn effect(answer: &SignalOutcome) -> &'static str {
    match answer {
        SignalOutcome::Accepted { effect: SignalEffect::ResumeConditionSatisfied, .. } => "this vote ends the wait",
        SignalOutcome::Accepted { effect: SignalEffect::AppendedToWaitpoint, .. } => "the execution needs more votes",
        SignalOutcome::Accepted { effect: SignalEffect::BufferedForPendingWaitpoint, .. } => {
            "the vote is stored until the execution starts waiting"
        }
        SignalOutcome::Accepted { effect: SignalEffect::AppendedToWaitpointDuplicate, .. }
        | SignalOutcome::Duplicate { .. } => "this vote is a duplicate, so only the earlier vote counts",
        SignalOutcome::Accepted { .. } => "this vote does not count toward the approval",
    }
}

/// Returns the index of `key` among the keys of the open waitpoints. Without a `key`, exactly one must be open.
fn pick(keys: &[&str], key: Option<&str>) -> Result<usize, CliError> {
    let found: Vec<_> = (0..keys.len()).filter(|place| key.is_none_or(|key| keys[*place] == key)).collect();
    if let [only] = found[..] {
        return Ok(only);
    }
    let detail = match (key, found.len()) {
        _ if keys.is_empty() => "waitpoint: the execution is not waiting for an approval or a signal".to_owned(),
        (Some(key), 2..) => {
            format!("waitpoint: several waitpoints have the key {key}; pass an id from `leasehold waitpoints`")
        }
        (Some(key), _) => format!("waitpoint: no open waitpoint has the key {key}; choose one of {}", keys.join(", ")),
        (None, _) => format!("waitpoint: several are open; choose one of {}", keys.join(", ")),
    };
    Err(EngineError::invalid_input(detail).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_waitpoint_is_found_by_its_key_or_because_it_is_the_only_one() {
        assert_eq!(pick(&["ann"], None).unwrap(), 0);
        assert_eq!(pick(&["ann", "ben"], Some("ben")).unwrap(), 1);
        for (keys, key, detail) in [
            (&[][..], None, "the execution is not waiting for an approval or a signal"),
            (&["ann", "ben"], None, "several are open; choose one of ann, ben"),
            (&["ann", "ben"], Some("cy"), "no open waitpoint has the key cy; choose one of ann, ben"),
            (
                &["ann", "ann"],
                Some("ann"),
                "several waitpoints have the key ann; pass an id from `leasehold waitpoints`",
            ),
        ] {
            let refused = pick(keys, key).unwrap_err().to_string();
            assert!(refused.ends_with(detail), "{refused}");
        }
    }
}
