//! Repairs, while the node serves, the data that a store has kept from formats 1 and 2.
//!
//! Neither repair can be part of the upgrade, which runs once while no node serves. One reads every execution, which
//! takes too long for that. The other must wait until an operator sets a retention rule, which may never happen.

mod blocked_executions;
pub(crate) mod idempotency_keys;

use crate::env::Env;

/// Returns true if the store was created in format 1 or 2. Any other store needs no repair.
fn predates_format_3(env: &Env) -> bool {
    env.retention.born_format() < 3
}
