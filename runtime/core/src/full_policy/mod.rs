//! Holds every option of an execution in one type, [`Policy`].
//!
//! In JSON, all options stand side by side. A record stores the `ExecutionPolicy` as one struct, and the options that
//! most executions lack as optional fields.
//!
//! | File | Rules |
//! |---|---|
//! | `options` | The table of plain options |
//! | `json` | Parsing, printing and copying |
//! | `stored` | Writing to a record, reading from a record |
//! | `compare` | Comparing a submit with an earlier submit, or with a task's declaration |
//! | `inherit` | What children, undos, messages and failure hooks inherit |
//! | `adopt` | What a changed option does to the child of a replayed parent |

mod adopt;
mod compare;
pub(crate) mod duplicates;
mod inherit;
mod json;
mod options;
mod stored;

pub(crate) use inherit::Role;
pub use options::Policy;
