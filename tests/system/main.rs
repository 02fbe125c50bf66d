//! Whole nodes on real disks and servers.

mod fdatasync;
mod inbox;
mod killed;
mod stores;
