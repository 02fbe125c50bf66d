//! Decides commands on cached records, stages their changes, and answers once those are durable.

pub(super) mod commands;
pub(super) mod ending;
pub(super) mod history;
pub(super) mod hot;
pub(super) mod isolation;
pub(super) mod ledger;
pub(super) mod quota_names;
pub(super) mod release;
pub(super) mod weight;
