//! Ties the arguments of a command to the type of its answer.

use super::{Command, Reply};

/// An operation's arguments, with the answer it gives.
pub trait Operation: Sized + Send + 'static {
    /// The answer.
    type Outcome: Send + 'static;
    /// The one name of the operation.
    const NAME: &'static str;
    /// True only for [`Minted`].
    const MINTED: bool = false;

    /// As one of all commands.
    fn into_command(self) -> Command;
    /// Reads the answer back out of a reply.
    ///
    /// # Errors
    ///
    /// Gives the reply back when it belongs to another operation.
    fn outcome(reply: Reply) -> Result<Self::Outcome, Reply>;
}

/// An operation whose ids were generated for this call. The records that it creates need not be looked up.
///
/// A repeat must not be wrapped, because the first try may have stored them.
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
