//! Gives every actor and task of a node an owner, and records their failures.
//! See `docs/design/write-path.md#supervision`.
//!
//! A [`Child`] is a linked actor that its supervisor restarts by the policy of [`Restarts`]. [`Tasks`] end with their
//! owner, and report a panic to it. The [`Tree`] counts both by [`Role`], for `leasehold supervision`.

mod child;
mod restarts;
mod roles;
mod tasks;
mod tree;

pub(crate) use child::{Child, Job, ended};
pub(crate) use restarts::Restarts;
pub(crate) use roles::Role;
pub(crate) use tasks::{Scope, Task, Tasks};
pub(crate) use tree::{RECENT, RunningGuard, Tree};
