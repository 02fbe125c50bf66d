//! The rules of suspensions, waitpoints and signals.

pub mod codec;
mod doors;
mod endings;
pub mod fixture;
mod invariant;
mod list;
mod mark;
mod notification;
mod order;
mod pending;
mod postponed;
mod settle;
mod signal;
mod suspend;
mod token;
