//! Links the arguments of a command to the type of its outcome, so that callers get typed results.

use super::{Command, Reply};

/// The arguments of an operation.
pub trait Operation: Sized + Send + 'static {
    /// The result of a successful call.
    type Outcome: Send + 'static;
    /// The name of the operation.
    const NAME: &'static str;
    /// True only for [`Minted`].
    const MINTED: bool = false;

    /// Wraps the arguments in a [`Command`].
    fn into_command(self) -> Command;
    /// Extracts this operation's outcome from a [`Reply`].
    ///
    /// # Errors
    ///
    /// Gives the reply back when it belongs to another operation.
    fn outcome(reply: Reply) -> Result<Self::Outcome, Reply>;
}

/// An operation whose ids were generated for this call. The records that it creates need not be looked up.
///
/// Do not wrap a retry, because the first call may have stored those records.
#[derive(Debug)]
pub struct Minted<O>(pub O);

impl<O: Operation> Operation for Minted<O> {
    type Outcome = O::Outcome;
    const NAME: &'static str = O::NAME;
    const MINTED: bool = true;

    fn into_command(self) -> Command {
        self.0.into_command()
    }

    fn outcome(reply: Reply) -> Result<O::Outcome, Reply> {
        O::outcome(reply)
    }
}
