//! `send_to_actor`: create several messages in their order.
//!
//! All of them go to one mailbox. Each gets its own outcome, so one refused message does not fail the others.

use crate::command::create::create_execution::Writer;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::timers::deferred::is_fault;
use crate::command::{CreateExecution, CreateOutcome, ExecutionRule, PartitionRule, Subject};
use crate::error::EngineError;
use crate::mailbox::MailboxAddress;
use crate::record::RecordKey;

/// Creates messages of one address in one decision. Separate commands could overtake each other while they load.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct SendMessages {
    /// The mailbox.
    pub address: MailboxAddress,
    /// The messages, in order.
    pub creates: Vec<CreateExecution>,
}

impl PartitionRule for SendMessages {
    fn subject(&self) -> Subject {
        self.address.subject()
    }

    fn keys(&self) -> Vec<RecordKey> {
        // `minted` returns the key of the new execution, which must be loaded in case that id exists already.
        self.creates.iter().flat_map(|create| create.further_keys().into_iter().chain(create.minted())).collect()
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<Vec<Result<CreateOutcome, EngineError>>, Halt> {
        let mut outcomes = Vec::new();
        for create in &self.creates {
            // `place` returns the id that this uuid has in the mailbox's partition.
            if create.execution_id != self.address.place(create.execution_id.uuid(), &view.view.partitions()) {
                let detail = format!(
                    "execution_id: this id is not in the partition of the mailbox {}; leave it out",
                    self.address
                );
                outcomes.push(Err(EngineError::invalid_input(detail)));
                continue;
            }
            // `Writer::Waits` means that the sender awaits the response, so a closed lane or full mailbox may refuse.
            // A refused create has staged nothing, so the rest can continue. A fault (a bug or corrupt data) may have
            // left partial changes, so it fails the whole command.
            match create.create(&mut view.view, on.context, Writer::Waits) {
                Err(refused) if is_fault(&refused.error) => return Err(refused.into()),
                outcome => outcomes.push(outcome.map_err(|refused| refused.error)),
            }
        }
        Ok(outcomes)
    }
}
