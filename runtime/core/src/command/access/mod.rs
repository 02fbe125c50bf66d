//! The commands that store the data of access control: API keys, logouts and the audit log.

pub(super) mod api_keys;
pub(super) mod audit;
