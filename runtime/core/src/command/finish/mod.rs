//! Ends attempts and executions by success, failure, expiry or cancellation, and starts the failure hook.

pub(super) mod cancel_execution;
pub(super) mod cancel_group;
pub(super) mod complete_execution;
pub(super) mod expire_execution;
pub(super) mod fail_execution;
pub(super) mod groups;
pub(super) mod start_hook;
