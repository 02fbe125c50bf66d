//! Defines posts: intents for one execution that take effect exactly once, in the order in which their partition sent
//! them.
//!
//! The receiving partition stores a `PostMark` for each sender, with which it skips repeats. Posts create executions in
//! other partitions, connect such children with their parents (`command/steps/posted.rs`), and carry the probes that
//! look for deadlocks between actors (`command/steps/probe.rs`).

use super::{Extensions, Named, RecordKey, RecordKind};
use crate::codec::Stored;
use crate::ids::ExecutionId;
use crate::partition::Partition;
use crate::steps::{Parent, Remains, StepEntry, Tie};
use crate::time::TimestampMs;
use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

/// An effect on one execution, which need not exist yet.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Post {
    /// The execution.
    pub to: ExecutionId,
    /// The time at which it was stored.
    pub at: TimestampMs,
    pub(crate) body: PostBody,
}

/// The content of a post.
///
/// - A field `create` is an encoded submit, in the same form as an entry of the inbox. If the execution has a `Seed`
///   for its steps' idempotency keys, that comes first.
/// - A *spawn* is the entry in a parent's journal that starts a child, and `seq` is that entry's number.
/// - A *probe* travels from each waiting execution to the one that it waits for, and records each as a *hop*.
// Stores keep the index of a variant, so a new one goes last.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) enum PostBody {
    /// Creates an execution without a parent.
    Create(Vec<u8>),
    /// Creates a child, or resumes it if it still exists from an earlier spawn.
    Spawn { create: Vec<u8>, tie: Tie, keeps_steps: bool },
    /// Cancels the child of a spawn.
    Cancel { parent: ExecutionId, seq: u64, reason: String },
    /// Reports the end of a child to its parent.
    Ended { link: Parent, entry: Box<StepEntry>, remains: Remains },
    /// Asks a parent whether its failed undo may be replayed.
    AskReplay { link: Parent, undo: ExecutionId, replay: Replay },
    /// Allows that replay. `tie` is the link to a new spawn, if the parent still keeps the step that the undo reverses.
    GrantReplay { link: Parent, tie: Option<Tie>, replay: Replay },
    /// Follows the waits of an execution to find a deadlock. `entries` is how many journal entries it may still read.
    Probe { path: Vec<Hop>, entries: u32 },
    /// Breaks a deadlock at the receiving message, if it still waits behind `front`, the first message of its mailbox.
    Break { front: ExecutionId, cycle: String },
    /// Ends a parent's wait for an undo that is part of a cycle.
    Detach(Parent),
    /// Like `Probe`, with a score for each hop in `stakes`. In a deadlock, the scores decide which `ask` fails.
    RankedProbe { path: Vec<Hop>, stakes: Vec<i64>, entries: u32 },
    /// Like `Create`, but also names the actor message that sent it.
    Tell { create: Vec<u8>, sender: ExecutionId },
    /// Tells a parent that the child of a spawn does not exist.
    Missing { child: ExecutionId, seq: u64 },
}

/// The arguments of a replay that waits for a parent's consent.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Replay {
    pub requested_by: Option<String>,
    pub reason: Option<String>,
    /// The journal entry from which all steps run again. `None` for a plain replay.
    pub from: Option<u64>,
    /// True if finished steps are reused although an actor's state has changed.
    pub keeps_steps: bool,
}

/// An execution that a probe has passed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub(crate) struct Hop {
    pub id: ExecutionId,
    /// Its name in the description of a cycle.
    pub label: String,
    /// The first message of its mailbox, if the execution waits behind that. Otherwise it waits for a child.
    pub behind: Option<ExecutionId>,
    pub is_undo: bool,
}

impl Post {
    /// Returns true if it may create its execution.
    pub const fn creates(&self) -> bool {
        matches!(self.body, PostBody::Create(_) | PostBody::Tell { .. } | PostBody::Spawn { .. })
    }

    /// Returns the child that it starts, or whose end it reports.
    pub fn child(&self) -> Option<ExecutionId> {
        match &self.body {
            PostBody::Ended { entry, .. } => entry.child_id,
            PostBody::Missing { child, .. } => Some(*child),
            PostBody::GrantReplay { .. } => Some(self.to),
            _ => self.creates().then_some(self.to),
        }
    }

    /// Estimates the bytes that the post takes when it is stored.
    pub fn size(&self) -> usize {
        128 + match &self.body {
            PostBody::Create(create) | PostBody::Tell { create, .. } | PostBody::Spawn { create, .. } => create.len(),
            PostBody::Cancel { reason: text, .. } | PostBody::Break { cycle: text, .. } => text.len(),
            PostBody::Ended { entry, .. } => entry.size(),
            PostBody::AskReplay { replay, .. } | PostBody::GrantReplay { replay, .. } => {
                replay.reason.as_ref().map_or(0, String::len)
            }
            PostBody::Probe { path, .. } | PostBody::RankedProbe { path, .. } => {
                path.iter().map(|hop| 64 + hop.label.len()).sum()
            }
            PostBody::Detach(_) | PostBody::Missing { .. } => 0,
        }
    }
}

impl Stored for Post {
    const KIND: &'static str = "post";
}

crate::wire::serde_as_stored!(Post);

/// The position of an effect among all that its partition has sent. Later effects have higher positions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Encode, Decode, Serialize, Deserialize)]
pub struct PostPosition {
    /// The epoch of its intent.
    pub epoch: u64,
    /// The number of its intent.
    pub number: u64,
    /// Its index in the intent.
    pub index: u32,
}

/// The record of the posts that a partition has received from another.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PostMark {
    /// The partition that sent the posts.
    pub(crate) sender: Partition,
    /// The position of the last post received, and the latest `Post::at` of all posts received.
    pub(crate) last: Option<(PostPosition, TimestampMs)>,
    pub(crate) extensions: Extensions,
}

impl PostMark {
    pub(crate) fn key_of(sender: Partition) -> RecordKey {
        RecordKind::PostMark.key(&[&sender.number().to_be_bytes()])
    }

    /// Returns true unless the post was received before.
    ///
    /// Either a higher position or a later time proves that it is new. The position still grows if the sender's clock
    /// moves back, and the time still grows if a store failover has lost an epoch.
    pub(crate) fn is_new(&self, place: PostPosition, post: &Post) -> bool {
        self.last.is_none_or(|(last, latest)| place > last || post.at > latest)
    }

    /// Records that the post was received.
    pub(crate) fn pass(&mut self, place: PostPosition, post: &Post) {
        self.last = Some((place, self.last.map_or(post.at, |(_, latest)| latest.max(post.at))));
    }
}

impl Named for PostMark {
    fn key(&self) -> RecordKey {
        Self::key_of(self.sender)
    }
}
