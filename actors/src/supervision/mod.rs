//! Gives every actor and task of a node an owner, and records their failures.
//! See `docs/design/write-path.md#supervision`.
//!
//! A [`Child`] is a linked actor that its supervisor restarts by the policy of [`Restarts`]. [`Tasks`] end with their
//! owner, and report a panic to it. The [`Tree`] counts both by [`Role`], for `leasehold supervision`.
//!
//! A node is one supervision tree of ractor actors, which the [crate's doc](crate) draws. A failed reconciler, duty or
//! partition restarts alone. If a committer, the dispatcher or the inbox actor fails, the node starts a new
//! incarnation. Workers are not linked, because one fleet serves all partitions, and a running attempt survives a
//! partition move.
//!
//! Two properties of ractor shape this module. It drops a failed actor's mailbox, and reports the failure before the
//! actor's last messages. So a supervisor keeps the pending work itself, and ignores reports from a former child.
//! ractor also stops children in an order that no seed reproduces, so a supervisor cancels its children's jobs itself.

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
