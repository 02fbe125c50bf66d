//! Defines `ExecutionRule`, the trait of a command on one execution. Other commands implement `PartitionRule`.
//!
//! Each such command has its own file, and the `commands!` macro dispatches to it. The partition loads the records that
//! the command names, and then calls `decide`.

use crate::decision::{Context, Rejection};
use crate::ids::ExecutionId;
use crate::record::flow::Beneath;
use crate::record::{RecordKey, WaitKey};
use crate::state::PublicState;
use crate::view::View;

/// Gives a command its outcome type. The `commands!` macro implements it.
pub(crate) trait HasOutcome {
    type Outcome;
}

/// Extra work that is needed when a command's execution is a member of a flow.
pub(crate) enum InFlow<C: HasOutcome + ?Sized> {
    /// Blocks the member while it has unmet dependencies. The function returns the outcome's state field to update.
    AwaitDependencies(fn(&mut C::Outcome) -> &mut PublicState),
    /// Evaluates the member's dependencies again. The function returns the outcome's state field to update.
    Replay(fn(&mut C::Outcome) -> &mut PublicState),
    /// Changes the member's saved hold or delay (its `Beneath`), which applies once its dependencies are met.
    Beneath(fn(&C, &mut Option<Beneath>) -> C::Outcome),
}

/// The rule that decides an operation. Private to the core: the outside calls [`decide`](super::decide).
pub(crate) trait ExecutionRule: HasOutcome {
    /// The extra work after this command succeeds on a member of a flow.
    const IN_FLOW: Option<InFlow<Self>> = None;

    /// Returns the execution that the command acts on.
    fn execution_id(&self) -> ExecutionId;

    /// Returns other records to load before deciding.
    fn further_keys(&self) -> Vec<RecordKey> {
        Vec::new()
    }

    /// Returns the suspension, waitpoint and signal records to load before deciding.
    fn wait_keys(&self) -> Vec<WaitKey> {
        Vec::new()
    }

    /// Returns the records that cannot exist yet, and need no lookup, if the command's ids are newly generated.
    fn minted(&self) -> Vec<RecordKey> {
        Vec::new()
    }

    /// Stages the command's changes in `view`, and returns its outcome.
    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Self::Outcome, Rejection>;
}
