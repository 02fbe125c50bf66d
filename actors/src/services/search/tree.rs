//! Reads the journal and the relatives of an execution, for its explanation and for the check before its replay.
//!
//! The relatives are its parent and further ancestors, its children and their descendants, and the earlier executions
//! with the same key that it waits for. A `Review` summarises one journal, and shows for example whether undos have
//! reversed steps that a replay would keep.
//!
//! `explain` reads the last 100,000 entries of the execution's journal. It also reads up to 1,000 children, with
//! another 100,000 entries among them. Beyond that, it gives the warning `journal_unchecked`, and a replay needs
//! `force`.
//!
//! In a large workflow, the two `descendant_` warnings can also be missing. Their checks read at most 256 children, and
//! the last 64 journal entries of at most 15 descendants.

use crate::engine::EngineHandle;
use leasehold_contract::EngineResult;
use leasehold_core::explain::{Review, Tree, has_failed, needs_review};
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::{Execution, Record, RecordKey, RecordKind};
use leasehold_core::state::PublicState;
use leasehold_core::steps::{ChildRole, Journal, StoredStep};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most entries that are read of an ended execution. A longer journal is replayed only by force.
const ENTRIES_MAX: u64 = 100_000;

/// The last entries that are read of a waiting workflow, or of a relative.
const TAIL_ENTRIES: u64 = 64;

/// The entries of one read. Each may take 128 KiB.
const READ_ENTRIES: usize = 128;

/// The most children of one parent that are read.
const CHILDREN_MAX: usize = 256;

/// The most children that are reviewed because a replay resumes them. They share another `ENTRIES_MAX`.
const RESUMED_MAX: usize = 1000;

/// The most relatives whose journals are read, and the most predecessors.
const RELATIVES_MAX: usize = 16;

/// Reviews the journals on which the replay of a finished execution depends.
pub(crate) async fn review_replay(
    engine: &EngineHandle,
    execution: &Execution,
    from: Option<u64>,
) -> EngineResult<Review> {
    let reader = Reader { engine, op: "replay_execution" };
    // A replay from the start keeps no step, so its own journal matters only if an undo has failed: it would then
    // repeat a step that was never reversed. `kept_steps` lists the steps with such undos.
    let starts_over = from.map_or(!has_failed(execution), |from| from <= 1);
    let has_failed_undo = has_failed(execution) && !execution.kept_steps()?.is_empty();
    let mut review =
        if starts_over && !has_failed_undo { Review::default() } else { reader.review_for_replay(execution).await? };
    reader.ancestors(execution, &mut review).await?;
    Ok(review)
}

/// Reads as much of an execution's journal, mailbox and relatives as its explanation needs.
pub(super) async fn read(engine: &EngineHandle, op: &'static str, execution: &Execution) -> EngineResult<Tree> {
    let reader = Reader { engine, op };
    let mut tree = Tree::default();

    // Review a finished execution as for a replay. For a parked workflow, the last entries show what it waits for.
    match execution.journal()? {
        Some(_) if needs_review(execution) => tree.review = reader.review_for_replay(execution).await?,
        Some(Journal { park: Some(park), .. }) => {
            tree.review = reader.review(execution, TAIL_ENTRIES).await?;
            let awaited = park.waits_for.iter().filter_map(|wait| tree.review.open_child(&wait.name)).collect();
            reader.awaited(awaited, &mut tree).await?;
        }
        _ => {}
    }

    if let Some(message) = execution.message()? {
        tree.mailbox =
            engine.load_named(op, execution.id.home(), message.address.record_key(RecordKind::Mailbox)).await?;
    }

    // A failure may involve the ancestors and descendants. Any other execution may be waiting for a predecessor.
    if has_failed(execution) {
        tree.parent = reader.find(execution.parent()?.map(|link| link.id)).await?;
        reader.ancestors(execution, &mut tree.review).await?;
        reader.descendants(&mut tree).await?;
    } else if let Some(holder) = reader.predecessor(execution).await? {
        let review = reader.review(&holder, TAIL_ENTRIES).await?;
        tree.predecessor = Some((holder, review));
    }
    Ok(tree)
}

struct Reader<'a> {
    engine: &'a EngineHandle,
    op: &'static str,
}

impl Reader<'_> {
    async fn find(&self, id: Option<ExecutionId>) -> EngineResult<Option<Arc<Execution>>> {
        let Some(id) = id else { return Ok(None) };
        self.engine.read_one(self.op, id.home(), RecordKey::Execution(id.uuid())).await
    }

    /// Summarises the last `most` entries of a journal in a `Review`. A restart or retention may delete some meanwhile.
    async fn review(&self, execution: &Execution, most: u64) -> EngineResult<Review> {
        let Some(journal) = execution.journal()? else { return Ok(Review::default()) };
        let id = execution.id;
        let unread = journal.entries().saturating_sub(most);
        let mut review = Review::after(unread);
        let mut seqs = journal.floor + unread..=journal.length;
        review.note_execution(execution)?;
        while !seqs.is_empty() {
            let keys: Vec<_> = seqs.by_ref().take(READ_ENTRIES).map(|seq| StoredStep::key_of(id, seq)).collect();
            let records = self.engine.env.search.read(self.engine.read(self.op, id.home(), &keys)).await?;
            for stored in records.iter().flatten().filter_map(Record::named::<StoredStep>) {
                review.read(&stored);
            }
        }
        Ok(review)
    }

    /// Reviews the journal of a finished execution, and those of the descendants that its replay would resume.
    async fn review_for_replay(&self, execution: &Execution) -> EngineResult<Review> {
        let mut review = self.review(execution, ENTRIES_MAX).await?;
        // `left` has the children still to review, each with the field that receives its review.
        let mut left = review.resumed_mut();
        let mut entries_left = ENTRIES_MAX;
        for _ in 0..RESUMED_MAX {
            let Some((id, place)) = left.pop() else { break };
            let own = match self.find(Some(id)).await? {
                Some(child) => {
                    let own = self.review(&child, entries_left).await?;
                    entries_left = entries_left.saturating_sub(child.journal()?.map_or(0, |journal| journal.entries()));
                    own
                }
                None => Review::default(),
            };
            left.extend(place.insert(own).resumed_mut());
        }
        Ok(review)
    }

    /// Notes in `review` whether the workflows to which a child belongs have reversed work.
    async fn ancestors(&self, execution: &Execution, review: &mut Review) -> EngineResult<()> {
        // Climb while each ancestor still accepts its child's outcome. Stop at the first that may have reversed work,
        // for which `note_ancestor` returns true.
        let mut link = execution.parent()?;
        let mut is_parent = true;
        while let Some(spawn) = link.filter(|link| link.role == ChildRole::Attached)
            && let Some(ancestor) = self.find(Some(spawn.id)).await?
            && ancestor.journal()?.is_some_and(|journal| spawn.is_heard_by(&ancestor, &journal))
            // Stop at a parent that is still open, because its child cannot be replayed alone anyway.
            && (ancestor.vector().is_terminal() || !is_parent)
            && !review.note_ancestor(ancestor.id, &self.review(&ancestor, ENTRIES_MAX).await?, spawn.seq)
        {
            link = ancestor.parent()?;
            is_parent = false;
        }
        Ok(())
    }

    /// Returns the earliest execution with the same key that this one waits for. Any between them were replaced before
    /// they started.
    async fn predecessor(&self, execution: &Execution) -> EngineResult<Option<Arc<Execution>>> {
        let mut next = execution.predecessor()?;
        let mut earliest = None;
        for _ in 0..RELATIVES_MAX {
            let Some(holder) = self.find(next).await? else { break };
            next = holder.predecessor()?;
            earliest = Some(holder);
        }
        Ok(earliest)
    }

    /// Inspects the children that a workflow waits for. Notes the first that is a message to an actor, and any whose
    /// creation or result is still in transit between partitions.
    async fn awaited(&self, ids: Vec<ExecutionId>, tree: &mut Tree) -> EngineResult<()> {
        for id in ids {
            match self.find(Some(id)).await?.filter(|child| child.vector().public_state() != PublicState::Completed) {
                Some(child) if tree.asked.is_none() => tree.asked = child.message()?.map(|link| (id, link.address)),
                Some(_) => {}
                None => tree.in_transit = Some(id),
            }
        }
        Ok(())
    }

    /// Reads the first children of a journal, each in its own partition.
    async fn children(&self, review: &Review) -> EngineResult<Vec<Arc<Execution>>> {
        let mut homes = BTreeMap::<_, Vec<_>>::new();
        let mut children = Vec::new();
        for id in review.children().take(CHILDREN_MAX) {
            homes.entry(id.home()).or_default().push(RecordKey::Execution(id.uuid()));
        }
        for (home, keys) in homes {
            let records = self.engine.read(self.op, home, &keys).await?;
            children.extend(records.iter().flatten().filter_map(Record::as_execution).cloned());
        }
        Ok(children)
    }

    /// Adds the descendants that have a failed undo, or are still open although their parent has completed.
    async fn descendants(&self, tree: &mut Tree) -> EngineResult<()> {
        // `has_completed` describes the parent of `children`, and `parents` are the finished workflows still to visit.
        let mut children = self.children(&tree.review).await?;
        let mut has_completed = false;
        let mut parents = Vec::new();
        for _ in 0..RELATIVES_MAX {
            for child in &children {
                let is_attached = child.parent()?.is_some_and(|link| link.role == ChildRole::Attached);
                if has_failed(child) && !child.kept_steps()?.is_empty() {
                    tree.unreversed.push(child.id);
                }
                match (is_attached, child.vector().is_terminal()) {
                    (true, true) if child.journal()?.is_some() => parents.push(child.clone()),
                    (true, false) if has_completed => tree.descendants.push(child.clone()),
                    _ => {}
                }
            }

            // The number of visits is limited, so prefer a workflow that has open children.
            parents.sort_by_cached_key(|parent| parent.has_open_children());
            let Some(parent) = parents.pop() else { break };
            has_completed = parent.vector().public_state() == PublicState::Completed;
            children = self.children(&self.review(&parent, TAIL_ENTRIES).await?).await?;
        }
        Ok(())
    }
}
