//! Creates a batch of executions, and preserves the order of messages to the same mailbox.
//!
//! A partition does not always decide commands in arrival order: one that waits for records to load can be overtaken.
//! So the messages for one address are sent as a single command. If they do not fit, each further command is sent
//! only after the response to the previous one. Other executions need no order, and are sent concurrently.

use crate::engine::EngineHandle;
use crate::services::limits::known::LimitCheck;
use leasehold_contract::{CreateExecution, CreateOutcome, EngineError, EngineResult, MailboxAddress, SEND_ITEMS_MAX};
use leasehold_core::command::{Command, Operation, Reply, SendMessages};
use leasehold_core::error::BugKind;
use std::collections::BTreeMap;

/// A command takes no more messages once their payloads reach this size.
const COMMAND_BYTES: usize = 4 << 20;

type Outcome = EngineResult<CreateOutcome>;

/// Returns one outcome per item, in order. An item's flag is true if its id was generated for this call, so that the
/// partition need not look it up.
pub(crate) async fn create_in_order(
    engine: &EngineHandle,
    mut items: Vec<EngineResult<(CreateExecution, bool)>>,
) -> Vec<Outcome> {
    // A failed read fails all items, so that no message overtakes one that the caller will retry.
    if let Err(error) = refuse_missing_limits(engine, &mut items).await {
        return vec![Err(error); items.len()];
    }
    let mut outcomes = vec![Err(EngineError::OutcomeUnknown { op: "create_executions" }); items.len()];

    let mut unordered = Vec::new();
    let mut queues = BTreeMap::<_, Vec<_>>::new();
    for (index, item) in items.into_iter().enumerate() {
        match item.and_then(|(create, minted)| Ok((address_of(&create)?, create, minted))) {
            Ok((Some(address), create, _)) => queues.entry(address).or_default().push((index, create)),
            Ok((None, create, minted)) => unordered.push((index, (create.into_command(), minted))),
            Err(error) => outcomes[index] = Err(error),
        }
    }

    let (indexes, commands): (Vec<_>, _) = unordered.into_iter().unzip();
    let (replies, ()) =
        futures::future::join(engine.router.submit_bulk(commands), send_all(engine, queues, &mut outcomes)).await;
    for (index, reply) in indexes.into_iter().zip(replies) {
        outcomes[index] = outcome_of::<CreateExecution>(reply);
    }
    outcomes
}

/// Replaces each item that names a missing budget or quota with its refusal.
async fn refuse_missing_limits(
    engine: &EngineHandle,
    items: &mut [EngineResult<(CreateExecution, bool)>],
) -> EngineResult<()> {
    let mut limits = LimitCheck::new(engine);
    for item in items {
        if let Ok((create, _)) = item
            && let Some(refusal) = limits.refusal(create).await?
        {
            *item = Err(refusal);
        }
    }
    Ok(())
}

/// Returns the address of a create, if it is a message.
fn address_of(create: &CreateExecution) -> EngineResult<Option<MailboxAddress>> {
    create.mailbox()?.map(|mailbox| mailbox.address(&create.namespace)).transpose()
}

/// The unsent messages for one address, each with its index in the batch.
type Queue = Vec<(usize, CreateExecution)>;

/// Sends the queues in rounds, with one command per address in each round.
async fn send_all(engine: &EngineHandle, mut queues: BTreeMap<MailboxAddress, Queue>, outcomes: &mut [Outcome]) {
    while !queues.is_empty() {
        let (sent, commands): (Vec<_>, _) =
            queues.iter_mut().map(|(address, queue)| take_command(address, queue)).unzip();
        let replies = engine.router.submit_bulk(commands).await;

        for ((queue, indexes), reply) in queues.values_mut().zip(sent).zip(replies) {
            let results = outcome_of::<SendMessages>(reply).unwrap_or_else(|error| vec![Err(error); indexes.len()]);
            // The caller will retry the failed message. Fail the unsent ones too, so that they cannot overtake it.
            if let Some(failure) = results.iter().find(|result| result.as_ref().is_err_and(EngineError::is_retryable)) {
                for (index, _) in queue.drain(..) {
                    outcomes[index].clone_from(failure);
                }
            }
            for (index, result) in indexes.into_iter().zip(results) {
                outcomes[index] = result;
            }
        }

        queues.retain(|_, queue| !queue.is_empty());
    }
}

/// Removes as many messages from the queue as fit into one command. Returns their indexes and that command.
///
/// The `false` beside the command makes the partition check whether the ids exist already.
fn take_command(address: &MailboxAddress, queue: &mut Queue) -> (Vec<usize>, (Command, bool)) {
    let mut count = 0;
    let mut bytes = 0;
    while count < queue.len().min(SEND_ITEMS_MAX) && bytes < COMMAND_BYTES {
        bytes += queue[count].1.input_payload.len();
        count += 1;
    }

    let (indexes, creates) = queue.drain(..count).unzip();
    (indexes, (SendMessages { address: address.clone(), creates }.into_command(), false))
}

/// Sends commands of one type together, and returns their outcomes in order.
pub(super) async fn submit_all<O: Operation>(engine: &EngineHandle, commands: Vec<O>) -> Vec<EngineResult<O::Outcome>> {
    let commands = commands.into_iter().map(|command| (command.into_command(), false)).collect();
    engine.router.submit_bulk(commands).await.into_iter().map(outcome_of::<O>).collect()
}

fn outcome_of<O: Operation>(reply: EngineResult<Reply>) -> EngineResult<O::Outcome> {
    O::outcome(reply?).map_err(|_| EngineError::bug(BugKind::Panic, "unexpected reply type"))
}
