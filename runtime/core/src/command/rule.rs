//! The traits that the file of a command implements.

use crate::decision::{Context, Rejection};
use crate::ids::ExecutionId;
use crate::record::flow::Beneath;
use crate::record::{RecordKey, WaitKey};
use crate::state::PublicState;
use crate::view::View;

/// Ties a command to its outcome. The list of commands implements it.
pub(crate) trait Yields {
    type Outcome;
}

/// A step that a flow adds to a command on a member.
pub(crate) enum InFlow<C: Yields + ?Sized> {
    /// Blocks the member while a dependency is open. The function selects the state to correct.
    AwaitDependencies(fn(&mut C::Outcome) -> &mut PublicState),
    /// Reopens the member's join. The function selects the state to correct.
    Replay(fn(&mut C::Outcome) -> &mut PublicState),
    /// Decides on the hold or delay of a member that still waits for its dependencies.
    Beneath(fn(&C, &mut Option<Beneath>) -> C::Outcome),
}

/// The rule that decides an operation. Private to the core: the outside calls [`decide`](super::decide).
pub(crate) trait Decide: Yields {
    /// The step that its flow adds when it succeeds on a member.
    const IN_FLOW: Option<InFlow<Self>> = None;

    /// The execution it is about.
    fn execution_id(&self) -> ExecutionId;
    /// Records it names besides that execution.
    fn further_keys(&self) -> Vec<RecordKey> {
        Vec::new()
    }
    /// Records of suspension it names.
    fn wait_keys(&self) -> Vec<WaitKey> {
        Vec::new()
    }
    /// Under what nothing is stored if its ids were minted for it.
    fn minted(&self) -> Vec<RecordKey> {
        Vec::new()
    }
    /// The rule.
    fn decide(&self, view: &mut View<'_>, context: &Context) -> Result<Self::Outcome, Rejection>;
}
