//! Hands work to workers, and keeps the leases and the tenure under which they run.

pub(super) mod admission;
pub(super) mod claims;
pub(super) mod fair;
pub(super) mod full_keys;
pub(super) mod lanes;
pub(super) mod table;
pub(super) mod tenure;
