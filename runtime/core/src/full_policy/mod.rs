//! Holds every option of an execution in one type, [`Policy`].
//!
//! `ExecutionPolicy` is a stable type that cannot gain fields. So later options travel beside its fields in the JSON,
//! and are stored as extensions (optional fields) of the execution's record. Each rule that concerns all options
//! destructures `Policy` without `..`. A new option therefore does not compile until every rule says what happens to
//! it.
//!
//! | File | Rules |
//! |---|---|
//! | `json` | Parsing, printing and copying |
//! | `stored` | Writing to a record, reading from a record, and the store format that this needs |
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
