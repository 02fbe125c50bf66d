//! Creates many executions, and keeps the order of those with the same mailbox.
//!
//! A command that waits for a load is overtaken. So the messages of one address are one command, or several of which
//! each is sent after the answer to the one before.

use crate::engine::EngineHandle;
use leasehold_contract::{CreateExecution, CreateOutcome, EngineError, EngineResult, MailboxAddress, SEND_ITEMS_MAX};
use leasehold_core::command::{Command, Operation, Reply, SendMessages};
use leasehold_core::error::BugKind;
use std::collections::BTreeMap;

/// The payloads after which a command takes no more messages.
const COMMAND_BYTES: usize = 4 << 20;

type Outcome = EngineResult<CreateOutcome>;

/// Returns an outcome for each item. True beside an item means that its id was generated for this call.
pub(crate) async fn create_in_order(
    engine: &EngineHandle,
    items: Vec<EngineResult<(CreateExecution, bool)>>,
) -> Vec<Outcome> {
    let mut outcomes = vec![Err(EngineError::OutcomeUnknown { op: "create_executions" }); items.len()];
    let (mut plain, mut queues) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
    for (index, item) in items.into_iter().enumerate() {
        match item.and_then(|(create, minted)| Ok((address_of(&create)?, create, minted))) {
            Ok((Some(address), create, _)) => queues.entry(address).or_default().push((index, create)),
            Ok((None, create, minted)) => {
                // The router checks only the first command for each partition.
                let command = create.into_command();
                match command.check_format(engine.env.format.in_force()) {
                    Ok(()) => plain.push((index, (command, minted))),
                    Err(error) => outcomes[index] = Err(error),
                }
            }
            Err(error) => outcomes[index] = Err(error),
        }
    }
    let (indexes, commands): (Vec<_>, _) = plain.into_iter().unzip();
    let (replies, ()) =
        futures::future::join(engine.router.submit_bulk(commands), send_all(engine, queues, &mut outcomes)).await;
    for (index, reply) in indexes.into_iter().zip(replies) {
        outcomes[index] = typed::<CreateExecution>(reply);
    }
    outcomes
}

/// Returns the address of a create, if it is a message.
fn address_of(create: &CreateExecution) -> EngineResult<Option<MailboxAddress>> {
    create.mailbox()?.map(|mailbox| mailbox.address(&create.namespace)).transpose()
}

/// The messages of one address that are not sent yet, each with its place among the outcomes.
type Queue = Vec<(usize, CreateExecution)>;

/// Sends one command of each address at a time.
async fn send_all(engine: &EngineHandle, mut queues: BTreeMap<MailboxAddress, Queue>, outcomes: &mut [Outcome]) {
    while !queues.is_empty() {
        let (sent, commands): (Vec<_>, _) = queues.iter_mut().map(|(address, queue)| take(address, queue)).unzip();
        let replies = engine.router.submit_bulk(commands).await;
        for ((queue, indexes), reply) in queues.values_mut().zip(sent).zip(replies) {
            let answers = typed::<SendMessages>(reply).unwrap_or_else(|error| vec![Err(error); indexes.len()]);
            // The caller will repeat that message, so no later one may pass it.
            if let Some(failure) = answers.iter().find(|answer| answer.as_ref().is_err_and(EngineError::is_retryable)) {
                queue.drain(..).for_each(|(index, _)| outcomes[index].clone_from(failure));
            }
            indexes.into_iter().zip(answers).for_each(|(index, answer)| outcomes[index] = answer);
        }
        queues.retain(|_, queue| !queue.is_empty());
    }
}

/// Takes the next command from a queue, with the places of its messages.
fn take(address: &MailboxAddress, queue: &mut Queue) -> (Vec<usize>, (Command, bool)) {
    let (mut count, mut bytes) = (0, 0);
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
    engine.router.submit_bulk(commands).await.into_iter().map(typed::<O>).collect()
}

fn typed<O: Operation>(reply: EngineResult<Reply>) -> EngineResult<O::Outcome> {
    O::outcome(reply?).map_err(|_| EngineError::bug(BugKind::Panic, "a reply of another operation"))
}
