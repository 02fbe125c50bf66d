//! Defines the *catalogue*: the kinds of executions for which workers have declared a handler. A declared task is such
//! a kind with its defaults.
//!
//! Operators list the catalogue. The engine consults it when a worker has no handler for a claimed execution, to decide
//! whether the execution waits for another worker or fails.
//!
//! A namespace has up to 4,096 kinds, and a schema up to 64 levels. Anything beyond is left out with a warning.
//! Payloads are never validated against a schema. A namespace-scoped API key can declare tasks only in its namespace
//! and private lanes, and lists only those.

mod declaration;
mod records;
mod unhandled;

pub use declaration::{DECLARE_TASKS_MAX, DeclareTasks, DeclaredActor, TaskDeclaration, TasksDeclared};
pub use records::{DeclaredCount, DeclaredKind, DeclaredTask};
pub use unhandled::{DeclineOutcome, DeclineTask, Handlers, TaskDeclined, Unhandled};
