//! The catalogue of tasks: the kinds that workers declare, and the wait of an execution whose handler is missing.

mod declaration;
mod records;
mod unhandled;

pub use declaration::{DECLARE_TASKS_MAX, DeclareTasks, DeclaredActor, TaskDeclaration, TasksDeclared};
#[doc(hidden)]
pub use records::{DeclaredCount, DeclaredKind, DeclaredTask};
pub use unhandled::{DeclineOutcome, DeclineTask, Handlers, TaskDeclined, Unhandled};
