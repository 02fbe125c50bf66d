//! `leasehold wait`: waits for the end of an execution and prints its result.

use crate::connection::{Connection, execution_id};
use crate::error::CliError;
use crate::reconnect::Reconnect;
use crate::server::Server;
use crate::watch::Watch;
use crate::{output, payload, progress, time};
use bytes::Bytes;
use clap::Args;
use leasehold_contract::{ExplainExecution, Looking, Reads, Work, check_result_not_erased};
use leasehold_core::explain::Cause;
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::Instant;

/// The length of one long poll.
const POLL: Duration = Duration::from_secs(10);

/// The time before the first check for a blocker. Later pauses start at this length and double.
const CHECK_AFTER: Duration = Duration::from_secs(2);

/// The longest pause between two checks for a blocker. A check may read every partition.
const CHECK_PAUSE_MAX: Duration = Duration::from_mins(1);

/// Wait for an execution to finish, and print its result.
#[derive(Args, Debug)]
pub struct WaitArgs {
    /// The execution id.
    id: String,
    #[command(flatten)]
    reconnect: Reconnect,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

impl WaitArgs {
    pub(crate) async fn run(&self) -> Result<(), CliError> {
        let id = execution_id(&self.id)?;
        finish(&self.connection, &self.reconnect, id, json!({"execution_id": id, "id": id.plain()})).await
    }
}

/// Waits for the execution to finish, and prints its result. Any final state other than `completed` is an error.
///
/// `shown` holds the fields that the output of `--json` has besides the outcome.
pub(crate) async fn finish(
    connection: &Connection,
    reconnect: &Reconnect,
    id: ExecutionId,
    mut shown: Value,
) -> Result<(), CliError> {
    let began = Instant::now();
    let end = |server: Server| async move {
        progress::show(&format!("waiting for {} ({})", id.plain(), time::age(began.elapsed().as_millis() as i64)));
        let Some(state) = poll(&server, id).await? else { return Ok(None) };
        let reason = match state {
            PublicState::Completed => None,
            _ => server.ask(server.routes().read_execution_status(&id)).await?.status.reason,
        };
        let result = result(&server, id, state, connection.json).await?;

        // Fail if the result is missing because it was erased.
        if state == PublicState::Completed && result.is_none() {
            server.ask(Box::pin(check_result_not_erased(&server.engine, id))).await?;
        }
        Ok(Some((state, reason.filter(|reason| !reason.is_empty()), result)))
    };

    let (state, reason, result) = tokio::select! {
        biased;
        ended = reconnect.until(connection, format!("wait {}", id.plain()), end) => ended?,
        Err(error) = report_blockers(connection, id), if !connection.json => return Err(error),
    };

    let text = result.as_deref().and_then(|bytes| std::str::from_utf8(bytes).ok());
    if connection.json {
        let bytes = result.as_deref().map(payload::base64);
        shown["public_state"] = state.as_str().into();
        for (name, value) in [("result", bytes.as_deref()), ("result_text", text), ("reason", reason.as_deref())] {
            if let Some(value) = value {
                shown[name] = value.into();
            }
        }
        output::json(&shown);
    } else {
        output::data(&text.map_or_else(|| id.to_string(), output::printable));
        if let Some(reason) = reason {
            output::note(&output::printable(&format!("reason: {reason}")));
        }
    }

    if state != PublicState::Completed {
        let execution_id = output::id(id, connection.json);
        return Err(CliError::EndedOtherwise { execution_id, public_state: state.to_string() });
    }
    Ok(())
}

/// Says why the execution is not running whenever a new cause needs a person, such as a missing worker.
///
/// A failed check is ignored: the wait itself reports an outage, and the API key may not be allowed to call `explain`.
async fn report_blockers(connection: &Connection, id: ExecutionId) -> Result<Infallible, CliError> {
    let server = connection.server()?.watched(Watch::silent());
    let mut reported = None;
    let mut pause = CHECK_AFTER;
    time::pause(CHECK_AFTER).await;

    loop {
        match server.ask(server.engine.explain_execution(ExplainExecution::new(id))).await {
            Ok(explanation) => {
                let mut blockers = explanation.blockers.into_iter();
                let blocker = blockers.find(|blocker| Cause::parse(&blocker.cause).is_some_and(Cause::needs_person));
                if let Some(blocker) = blocker.as_ref().filter(|blocker| reported.as_ref() != Some(&blocker.cause)) {
                    let line = format!("still waiting: {}; see `leasehold explain {}`", blocker.detail, id.plain());
                    output::note(&output::printable(&line));
                }
                reported = blocker.map(|blocker| blocker.cause);
            }
            Err(error) if error.is_forbidden() => return std::future::pending().await,
            Err(_) => {}
        }

        time::pause(pause).await;
        pause = (pause * 2).min(CHECK_PAUSE_MAX);
    }
}

/// Returns the result. If the API key may not read results, returns `None` instead of failing, so that the caller can
/// still show everything else.
pub(crate) async fn result(
    server: &Server,
    id: ExecutionId,
    state: PublicState,
    as_json: bool,
) -> Result<Option<Bytes>, CliError> {
    match server.ask(server.engine.get_execution_result(id)).await {
        Err(error) if error.refusal().is_some_and(|refusal| refusal.code() == "scope_missing") => {
            let notice = "the result is omitted, because your API key lacks the scope `payloads`";
            if state == PublicState::Completed {
                output::note(&if as_json { json!({"notice": notice}).to_string() } else { notice.to_owned() });
            }
            Ok(None)
        }
        result => result,
    }
}

/// Makes one long poll, and returns the final state if the execution has ended.
pub(crate) async fn poll(server: &Server, id: ExecutionId) -> Result<Option<PublicState>, CliError> {
    server.ask(server.engine.wait_terminal(id, POLL)).await
}
