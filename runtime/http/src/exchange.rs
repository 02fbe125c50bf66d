//! `POST /v1/exchange`: a [batch](crate::batch) of a worker's calls, in which completions and tasks have a compact
//! form.
//!
//! The request and the response each consist of a JSON part followed by raw bytes: the results of the completions in
//! the request, and the payloads of the claimed tasks in the response. [`leasehold_wire::exchange`] describes the
//! format.
//!
//! If the request has only one call, that call behaves as on its own route: a poll may wait for work, and an error
//! fails the whole request.

use crate::answer::Octets;
use crate::api::Api;
use crate::batch::{self, BatchCall, BatchOutcome, in_time};
use crate::body::{Headed, Requested};
use crate::error::Refusal;
use crate::options::BodyLimits;
use crate::serve::Closing;
use crate::work::poll_tasks;
use axum::Extension;
use axum::extract::State;
use axum::http::StatusCode;
use bytes::Bytes;
use futures::future::{join, join_all};
use leasehold_contract::{CompleteExecution, EngineError, EngineResult};
use leasehold_operations::{Operation, row};
use leasehold_wire::exchange::{self, Completion, Row};
use leasehold_wire::{BatchPoll, CompleteRequest};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use tokio::sync::watch;

pub(crate) static ROW: Operation = row!(work exchange: POST "/v1/exchange" [needs(Work, Nothing)]);

/// The JSON part of a request.
#[derive(Deserialize)]
pub(crate) struct Calls {
    #[serde(default)]
    completions: Vec<Completion>,
    #[serde(default)]
    items: Vec<BatchCall>,
}

impl Requested for Calls {
    const WHEN_TOO_LARGE: &str = CompleteRequest::WHEN_TOO_LARGE;

    fn limit(limits: &BodyLimits) -> usize {
        limits.complete
    }
}

/// The JSON part of a response. The responses to the completions come first.
#[derive(Serialize)]
struct Answers {
    items: Vec<Answer>,
}

#[derive(Serialize)]
#[serde(untagged)]
enum Answer {
    /// Always 0, the shortest JSON for a success.
    Completed(u8),
    Polled {
        outcome: &'static str,
        answer: Vec<Row>,
        #[serde(skip)]
        payloads: Vec<Bytes>,
    },
    Other(BatchOutcome),
}

impl Answer {
    const fn has_lease(&self) -> bool {
        match self {
            Self::Completed(_) => false,
            Self::Polled { answer, .. } => !answer.is_empty(),
            Self::Other(outcome) => outcome.has_lease(),
        }
    }
}

pub(crate) async fn handle(
    State(api): State<Api>,
    closing: Option<Extension<Closing>>,
    Headed(Calls { completions, mut items }, results): Headed<Calls>,
) -> Result<Octets, Refusal> {
    let shift = batch::arrange(&mut items, completions.len())?;
    let is_alone = items.len() + completions.len() == 1;
    let has_lease = watch::Sender::new(false);

    // Run the completions and the other calls concurrently. The rotation undoes that of `arrange`.
    let completing = complete(&api, commands(&api, completions, &results)?, &has_lease);
    let calls = items.into_iter().map(|call| {
        in_time(&has_lease, call.is_poll(), run(&api, call, is_alone, closing.as_ref()), Answer::has_lease)
    });
    let (completed, mut others) = join(completing, join_all(calls)).await;
    others.rotate_right(shift);

    let refused =
        |refusal| if is_alone { Err(refusal) } else { Ok(Answer::Other(BatchOutcome::refused(&api, refusal))) };
    let answers = completed.into_iter().map(|done| done.map(|()| Answer::Completed(0))).chain(others);
    let head = Answers { items: answers.map(|answer| answer.or_else(refused)).collect::<Result<_, _>>()? };

    let tail = head.items.iter().find_map(|answer| match answer {
        Answer::Polled { payloads, .. } => Some(&payloads[..]),
        _ => None,
    });
    exchange::join(&head, tail.unwrap_or_default())
        .map(Octets)
        .map_err(|error| Refusal::coded(StatusCode::INTERNAL_SERVER_ERROR, "outcome_unknown", &error.to_string()))
}

/// Gives each completion its part of the raw results. A wrong size fails the whole request, because it would shift all
/// later results.
fn commands(
    api: &Api,
    all: Vec<Completion>,
    mut results: &[u8],
) -> Result<Vec<EngineResult<CompleteExecution>>, Refusal> {
    let named = all.iter().filter_map(Completion::size).fold(0, usize::saturating_add);
    let sent = results.len();
    if named != sent {
        return Err(Refusal::invalid_input(format!(
            "completions: the result sizes add up to {named} bytes, but {sent} bytes were sent"
        )));
    }
    let tag = api.tag();
    let command = |one: Completion| {
        let result = one.size().and_then(|size| exchange::take(&mut results, size));
        one.command(result, tag)
    };
    Ok(all.into_iter().map(command).collect())
}

/// Runs the completions, and returns their outcomes in the same order.
///
/// It makes one call for each partition, so that a stalled partition does not hold up the others' responses.
async fn complete(
    api: &Api,
    commands: Vec<EngineResult<CompleteExecution>>,
    has_lease: &watch::Sender<bool>,
) -> Vec<Result<(), Refusal>> {
    let mut answers = vec![None; commands.len()];
    // For each partition: the positions of its completions in the request, and their commands.
    let mut groups = BTreeMap::<u16, (Vec<usize>, Vec<CompleteExecution>)>::new();
    for (at, command) in commands.into_iter().enumerate() {
        match command {
            Ok(command) => groups.entry(command.execution_id.partition()).or_default().extend([(at, command)]),
            Err(error) => answers[at] = Some(Err(Refusal::from(error))),
        }
    }

    let calls = groups.into_values().map(|(places, group)| async move {
        let completing = async { Ok(api.engine.complete_executions(group).await?) };
        (places, in_time(has_lease, false, completing, |_| false).await)
    });
    for (places, outcomes) in join_all(calls).await {
        for (at, outcome) in places.into_iter().zip(outcomes.into_iter().flatten()) {
            answers[at] = Some(outcome.map(drop).map_err(Refusal::from));
        }
    }

    // A completion without a response was cut short by `in_time`, or its group has failed as a whole.
    let late = || Err(EngineError::OutcomeUnknown { op: ROW.name }.into());
    answers.into_iter().map(|answer| answer.unwrap_or_else(late)).collect()
}

async fn run(
    api: &Api,
    call: BatchCall,
    is_alone: bool,
    closing: Option<&Extension<Closing>>,
) -> Result<Answer, Refusal> {
    let BatchCall::PollTasks(BatchPoll { worker_id, mut request, prefetch }) = call else {
        return batch::run(api, call).await.map(Answer::Other);
    };
    if !is_alone {
        batch::forbid_wait(&mut request)?;
    }
    let tasks = poll_tasks::claim(api, &worker_id, request, prefetch, closing.filter(|_| is_alone).cloned()).await?;
    let (answer, payloads) = exchange::pack(tasks, api.tag());
    Ok(Answer::Polled { outcome: "polled", answer, payloads })
}
