//! Tests links over pipes under injected time, and over TCP on the loopback address.

mod bounds;
mod calls;
mod faults;
mod pair;
mod proof;
mod questions;
#[cfg(feature = "tcp")]
mod relay;
mod shared;
#[cfg(feature = "tcp")]
mod tcp;
