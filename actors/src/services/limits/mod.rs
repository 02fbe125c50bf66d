//! Implements the operations on budgets and quota policies, which together are called limits.
//!
//! Each limit is a record in a partition that its id determines. Its terms are its settings. A limit without a stored
//! record reads as an unused one that has no definition. Each limit has an alarm, a timer for its maintenance, which
//! also wakes its waiters, the executions that it blocks.
//!
//! A quota policy can apply separately to each quota key, such as a customer:
//!
//! * A key has its own `Quota` record in the policy's partition, and may override the policy's terms.
//! * While a key is below its limit, it needs no record. Its slots are pooled in the policy's records, which saves
//!   writes.
//! * The policy's total is an optional limit across all its keys.

pub(crate) mod budgets;
pub(crate) mod keys;
pub(crate) mod known;
mod names;
pub(super) mod pages;
pub(crate) mod quota_record;
pub(crate) mod quotas;
mod warnings;
