//! Keeps the settings of lanes, the list of workers and the tasks that they declare.

pub(super) mod declare_tasks;
pub(super) mod lane_shares;
pub(super) mod lanes;
pub(super) mod workers;
