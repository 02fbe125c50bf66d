//! The catalogue of tasks: the kinds that workers declare, and the wait of an execution whose handler is missing.
//!
//! A namespace has up to 4,096 kinds, and a schema up to 64 levels. Anything beyond is left out with a warning.
//! Payloads are never validated against a schema. A namespace-scoped API key can declare tasks only in its namespace
//! and private lanes, and lists only those.

mod declaration;
mod records;
mod unhandled;

pub use declaration::{DECLARE_TASKS_MAX, DeclareTasks, DeclaredActor, TaskDeclaration, TasksDeclared};
#[doc(hidden)]
pub use records::{DeclaredCount, DeclaredKind, DeclaredTask};
pub use unhandled::{DeclineOutcome, DeclineTask, Handlers, TaskDeclined, Unhandled};
