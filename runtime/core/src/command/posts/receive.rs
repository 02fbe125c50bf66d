//! Applies the posts from one sending partition, in order and exactly once.
//!
//! A `PostMark` records the last post applied from that sender. It advances in the same commit as the posts' effects,
//! so a redelivered post is recognised and skipped.
//!
//! Most posts are about a child that is in another partition than its parent. They name the parent and the journal
//! entry that spawned the child (see `steps/posted.rs`). Others carry a message whose sender does not wait, or search
//! for a deadlock (see `steps/probe.rs`).

use super::send::decode;
use crate::command::flow::{FlowView, Halt, On};
use crate::command::lost_work::losses;
use crate::command::steps::{self, posted, probe, stranded};
use crate::command::timers::deferred::is_fault;
use crate::command::{CreateOutcome, PartitionRule, Subject};
use crate::erasure::ToldBy;
use crate::error::EngineError;
use crate::log::Notice;
use crate::partition::Partition;
use crate::record::{Extensions, Post, PostBody, PostMark, PostPosition, RecordKey};
use crate::steps::StoredStep;
use crate::time::TimestampMs;
use crate::view::View;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Applies as many posts as fit in one decision, and returns their number, including skipped duplicates.
#[derive(Clone, Debug, serde::Serialize, serde::Deserialize)]
pub struct ReceivePosts {
    /// The receiving partition.
    pub home: Partition,
    /// The sending partition.
    pub sender: Partition,
    /// The posts, in order.
    pub posts: Vec<(PostPosition, Arc<Post>)>,
}

/// Applies one post to the execution that it is addressed to.
fn apply(view: &mut FlowView<'_>, on: &On<'_>, post: &Post) -> Result<(), Halt> {
    let id = post.to;
    let context = on.context;
    let now = on.context.now;
    // Most posts need only the plain `View`, without the flow's wrapper.
    let plain = &mut view.view;

    match &post.body {
        PostBody::Create(create) => {
            let (create, seed) = decode(create)?;
            create.create_seeded(plain, context, seed)?;
        }
        PostBody::Tell { create, sender } => {
            let (create, seed) = decode(create)?;
            if let CreateOutcome::Created { execution_id, .. } = create.create_seeded(plain, context, seed)? {
                let mut told = Arc::unwrap_or_clone(plain.execution(execution_id)?);
                told.set_extension(&ToldBy(*sender))?;
                plain.put_execution(Arc::new(told));
            }
        }
        PostBody::Spawn { create, tie, keeps_steps } => {
            let (create, seed) = decode(create)?;
            posted::land(plain, context, &create, seed, tie, *keeps_steps)?;
        }
        PostBody::Cancel { parent, seq, reason } => {
            stranded::respond_to_cancel(plain, id, (*parent, *seq), now)?;
            steps::cancel_child(view, on, id, (*parent, *seq), reason)?;
        }
        PostBody::Missing { child, seq } => stranded::end_missing(plain, *child, (id, *seq), now)?,
        PostBody::Ended { link, entry, remains } => posted::hear(plain, link, entry, *remains, now)?,
        PostBody::AskReplay { link, undo, replay } => posted::grant_replay(plain, link, *undo, replay, now)?,
        PostBody::GrantReplay { link, tie, replay } => {
            posted::replay(plain, context, id, (link, tie.as_ref()), replay)?;
        }
        PostBody::Probe { path, entries } => probe::visit(plain, id, (path, &[]), *entries, now)?,
        PostBody::RankedProbe { path, stakes, entries } => probe::visit(plain, id, (path, stakes), *entries, now)?,
        PostBody::Break { front, cycle } => probe::break_at(plain, context, id, *front, cycle)?,
        PostBody::Detach(link) => posted::detach(plain, link)?,
    }
    Ok(())
}

/// Reports a refusal to the parent that waits for the post, or else in the log.
fn refuse(view: &mut View<'_>, post: &Post, error: &EngineError, now: TimestampMs) -> Result<(), EngineError> {
    if let PostBody::Spawn { tie, .. } | PostBody::GrantReplay { tie: Some(tie), .. } = &post.body {
        posted::report_refusal(view, post.to, tie.link, error, now);
        return Ok(());
    }
    view.notify_of(post.to, now, Notice::PostRefused { code: error.code().to_owned(), message: error.to_string() });
    let (PostBody::Create(create) | PostBody::Tell { create, .. }) = &post.body else { return Ok(()) };
    let create = decode(create).ok();
    let names = create.as_ref().map(|(create, _)| (&create.namespace, &*create.execution_kind));
    losses::note_create(view, post.to, names, error, now)
}

/// Applies as many posts as fit into one decision, and returns their number.
fn apply_first(view: &mut FlowView<'_>, on: &On<'_>, posts: &[(PostPosition, Arc<Post>)]) -> Result<usize, Halt> {
    // The executions that have received a post, each with true if that post only appended to its journal.
    let mut reached = BTreeMap::new();
    for (index, (_, post)) in posts.iter().enumerate() {
        // An execution may change state only once per decision, so stop at a second post to it. `Ended` posts only
        // append journal entries, so several of those can share a decision.
        let appends = matches!(post.body, PostBody::Ended { .. });
        if reached.insert(post.to, appends).is_some_and(|appended| !(appended && appends)) {
            return Ok(index);
        }

        match apply(view, on, post) {
            Ok(()) => {}
            // The decision will rerun after a load. Continue, so that one load fetches the records of all posts.
            Err(_) if view.view.is_missing_something() => {}
            // Staged changes can only be discarded as a whole. So discard them and apply just the earlier posts. The
            // failing post is then the first of the next decision.
            Err(_) if index > 0 => {
                view.view.take_back();
                return apply_first(view, on, &posts[..index]);
            }
            // An ordinary refusal is reported and uses the post up. After a bug or corrupt data, it is sent again.
            Err(Halt::Refused(refused)) if !is_fault(&refused.error) => {
                view.view.take_back();
                refuse(&mut view.view, post, &refused.error, on.context.now)?;
                return Ok(1);
            }
            Err(fault) => return Err(fault),
        }

        // Stop after a flow member, because applying another post would resolve its dependents again. Also leave half
        // of the row limit for the changes that follow from these posts.
        let ends_member = !appends && view.view.find_execution(post.to).is_some_and(|found| found.flow_id.is_some());
        if ends_member || 2 * view.view.staged_set().rows() >= on.limits.rows {
            return Ok(index + 1);
        }
    }
    Ok(posts.len())
}

impl ReceivePosts {
    /// Returns true if a post may create an execution.
    pub(in crate::command) fn grows(&self) -> bool {
        self.posts.iter().any(|(_, post)| post.creates())
    }
}

impl PartitionRule for ReceivePosts {
    fn subject(&self) -> Subject {
        Subject::Partition(self.home)
    }

    fn keys(&self) -> Vec<RecordKey> {
        let mut keys = vec![PostMark::key_of(self.sender)];
        for (_, post) in &self.posts {
            keys.push(RecordKey::Execution(post.to.uuid()));
            if let PostBody::Ended { link, .. } = &post.body {
                keys.push(StoredStep::key_of(link.id, link.seq));
            }
        }
        keys
    }

    fn decide(&self, view: &mut FlowView<'_>, on: &On<'_>) -> Result<usize, Halt> {
        let first = || PostMark { sender: self.sender, last: None, extensions: Extensions::default() };
        let mut mark = view.view.named(&PostMark::key_of(self.sender)).map_or_else(first, Arc::unwrap_or_clone);

        let duplicates = self.posts.iter().take_while(|(place, post)| !mark.is_new(*place, post)).count();
        let new = &self.posts[duplicates..];
        let count = apply_first(view, on, new)?;

        for (place, post) in &new[..count] {
            mark.pass(*place, post);
        }
        if count > 0 {
            view.view.put_named(mark);
        }
        Ok(duplicates + count)
    }
}
