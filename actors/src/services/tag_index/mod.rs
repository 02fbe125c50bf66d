//! Reads, builds and checks the index on tags.
//!
//! Each tag of an execution has one entry in the execution's partition, which the core writes in the same commit. The
//! entry's name contains a hash of `key=value`, whether the execution has finished, and its position in a search. So a
//! tag costs an insert at the submit, a delete and an insert at the finish, and a delete at the removal.
//!
//! Only a search for `key=value` uses the index, as do bulk jobs, `erase --tag` and a group's `cancel_all`. A key
//! without a value, `*=value` and some built-in tags, such as `schedule.name`, scan the executions. The engine's own
//! tags have no entries, except for the group, so actor messages and scheduled runs cost no extra row.
//!
//! See `docs/design/observability.md#the-tag-index` for the reasons.

pub(crate) mod build;
pub(crate) mod check;
mod lookup;
mod messages;

pub(crate) use lookup::TagLookup;
