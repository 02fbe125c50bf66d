//! Spawns children and waits for their results.
//!
//! A step creates a child by writing a `spawn` entry to the journal, so later runs find that entry and create no second
//! child. When the child finishes, the engine appends an `ended` entry with its outcome.

use super::StepFuture;
use super::api::Steps;
use super::child::Child;
use super::entries::refusal_entry;
use super::failed::StepFailed;
use super::journal::{Journal, Stored};
use super::names::StepName;
use super::order::OutcomePosition;
use super::site::{Blocked, Site};
use super::waiters::{Need, Source};
use bytes::Bytes;
use futures::FutureExt;
use leasehold_core::command::fitted;
use leasehold_core::ids::ExecutionId;
use leasehold_core::steps::{EntryKind, NAME_BYTES_MAX, NewEntry};
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

/// The remedy for a child's result that does not decode.
const REMEDY: &str = "return Json of that type from the child, or read its result with Spawned::bytes";

/// A child that was spawned. Awaiting it waits until the child exists, not until it ends.
#[derive(Clone)]
pub struct Spawned {
    pub(super) site: Site,
    /// The number of waits for its end that the handler has begun.
    waits: Arc<AtomicU32>,
}

impl Steps {
    /// Creates a child, exactly once. The child is stored before this run parks or reports, also if nobody awaits it.
    ///
    /// If this execution ends without success, it cancels its open children. Success leaves them running.
    ///
    /// A child that is refused becomes the final error of its step. If nobody awaits it, this execution still
    /// completes, and `explain` and the findings name the step.
    ///
    /// ```
    /// # use leasehold_sdk::{Steps, TaskDef};
    /// # const MAIL: TaskDef<String> = TaskDef::new("mail");
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// steps.spawn("receipt", MAIL.child(&"ann@example.com".into()).lane("mail")).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn spawn(&self, name: impl Into<StepName>, child: Child) -> Spawned {
        Spawned::new(self.site(name.into()), child, None)
    }

    /// Creates a child and returns its result, read as JSON. The worker's slot is free during the wait.
    ///
    /// ```
    /// # use leasehold_sdk::{Steps, TaskDef};
    /// # const COUNT_WORDS: TaskDef<String, u64> = TaskDef::new("count_words");
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// let words: u64 = steps.call("count", COUNT_WORDS.child(&"chapter-1.txt".into()).priority(100)).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn call<T: DeserializeOwned + 'static>(&self, name: impl Into<StepName>, child: Child) -> StepFuture<T> {
        self.spawn(name, child).result()
    }

    /// Waits for every child, and returns their results in order, read as JSON.
    ///
    /// If any has failed, returns the first failure, with the rest in [`StepFailed::others`].
    ///
    /// It wakes the parent once, whereas parallel uses of [`Self::call`] wake it once for each child.
    ///
    /// ```
    /// # use leasehold_sdk::{Steps, TaskDef};
    /// # const COUNT_WORDS: TaskDef<String, u64> = TaskDef::new("count_words");
    /// # async fn example(steps: Steps, files: Vec<String>) -> anyhow::Result<()> {
    /// let children = files.iter().map(|file| steps.spawn(("count", file), COUNT_WORDS.child(file)));
    /// let words: Vec<u64> = steps.all(children).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn all<T: DeserializeOwned + Send + 'static>(
        &self,
        children: impl IntoIterator<Item = Spawned>,
    ) -> StepFuture<Vec<T>> {
        let site = self.unnamed("all");
        let children: Vec<_> = children.into_iter().collect();
        // The whole call counts as one wait for the first child. If the handler drops it, that name is recorded.
        let wait = children.first().map(Spawned::next_wait);
        async move {
            let Some(wait) = wait else { return Ok(Vec::new()) };
            let values = wait.awaiting().await?.end(all(&site, &children).await)?;
            let mut results = Vec::with_capacity(children.len());
            for (value, child) in values.into_iter().zip(&children) {
                results.push(child.site.decode_result(value, REMEDY).await?);
            }
            Ok(results)
        }
        .boxed()
    }
}

impl Spawned {
    /// Queues the `spawn` entry of a child, unless an earlier run has stored it. An invalid child is stored as the
    /// step's final error instead.
    pub(super) fn new(site: Site, mut child: Child, undo: Option<Child>) -> Self {
        // Check for two mistakes that an actor's method can make with messages.
        if child.is_tell() {
            site.forbid_in_method("Steps::tell would send the message even if the method fails; use Me::tell");
        }
        if let Some(to) = &child.queueing.mailbox {
            site.check_order(to);
        }

        let delay_ms = child.take_delay();
        let mut state = site.run.state();
        state.note_start(&site.name);
        if child.queueing.mailbox.is_some() {
            // The actor may reject the message, so its failure must be checked for a rejection.
            state.actor.note_mailbox();
        }

        let request = |child: Child| child.into_request(&site.run.context.codec);
        let requests = || Ok::<_, String>((request(child.traced())?, undo.map(request).transpose()?));
        // If a replay has discarded this step's earlier `spawn` entry, its child may still exist. The new entry names
        // the old one, so that the engine can reuse that child instead of creating a second.
        let orphan = state.journal.orphans.get(&site.name).copied();
        match state.journal.stored(&site.name) {
            None if !state.is_stopping() => state.writes.push(match requests() {
                Ok((request, undo)) => {
                    let mut entry = NewEntry::named(EntryKind::Spawn, &*site.name);
                    entry.child = Some(request);
                    entry.undo = undo;
                    entry.of = orphan;
                    entry.sleep_ms = delay_ms;
                    entry
                }
                Err(reason) => refusal_entry(&site.name, &reason),
            }),
            // Either the run is ending and must start nothing new, or an earlier run has spawned the child.
            None | Some(Stored::Child { .. }) => {}
            Some(other) => {
                if let Blocked::Misuse(reason) = Blocked::other(&site.name, other) {
                    site.misuse(&mut state, &reason);
                }
            }
        }

        drop(state);
        Self { site, waits: Arc::default() }
    }

    /// Returns the child's id, once the child exists.
    pub fn id(&self) -> StepFuture<ExecutionId> {
        let site = self.site.clone();
        async move {
            let id = site
                .until(|state| match state.journal.stored(&site.name) {
                    None => Err(Blocked::Need(Need::Write(site.name.clone()))),
                    Some(Stored::Child { id: Some(id), .. }) => Ok(*id),
                    Some(other) => Err(Blocked::other(&site.name, other)),
                })
                .await;
            // Steps return in the journal's order, and the id has the position of the `spawn` entry.
            let spawn = site.run.state().journal.record(&site.name).map_or(0, |record| record.seq);
            site.deliver(OutcomePosition::of(spawn), id).await
        }
        .boxed()
    }

    /// Waits for the child's result, and reads it as JSON. No result is read as `null`.
    pub fn result<T: DeserializeOwned + 'static>(&self) -> StepFuture<T> {
        let site = self.site.clone();
        let bytes = self.bytes();
        async move { site.decode_result(bytes.await?, REMEDY).await }.boxed()
    }

    /// Waits for the child's result, and returns it unchanged.
    pub fn bytes(&self) -> StepFuture<Option<Bytes>> {
        let site = self.site.clone();
        let wait = self.next_wait();
        async move { wait.awaiting().await?.end(site.outcome(|state| outcome(&state.journal, &site.name)).await) }
            .boxed()
    }

    /// Returns the name under which the next wait for the child is recorded if the handler drops it. A handler may drop
    /// one wait and later wait for the child again, so the second wait is `NAME#2`, and so on.
    fn next_wait(&self) -> Site {
        let mut site = self.site.clone();
        let count = self.waits.fetch_add(1, Ordering::Relaxed) + 1;
        if count > 1 {
            // The 11 bytes leave room for `#` and the ten digits of a `u32`.
            site.name = format!("{}#{count}", fitted(&site.name, NAME_BYTES_MAX - 11)).into();
        }
        site
    }
}

impl IntoFuture for Spawned {
    type Output = Result<Self, StepFailed>;
    type IntoFuture = StepFuture<Self>;

    fn into_future(self) -> Self::IntoFuture {
        self.id().map(|id| id.map(|_| self)).boxed()
    }
}

impl std::fmt::Debug for Spawned {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Spawned").field(&self.site.name).finish()
    }
}

/// Returns the result of a child that has completed. Otherwise returns its failure, or that the step must wait.
pub(super) fn outcome(journal: &Journal, name: &super::Name) -> Result<Option<Bytes>, Blocked> {
    match journal.stored(name) {
        None | Some(Stored::Child { end: None, .. }) => Err(Blocked::Need(Need::One((EntryKind::Spawn, name.clone())))),
        Some(Stored::Child { end: Some((_, end)), .. }) => {
            end.clone().map_err(|failure| Blocked::failed(name, &failure))
        }
        Some(other) => Err(Blocked::other(name, other)),
    }
}

/// Waits for all children. Outcomes reach the handler in the journal's order, and this one has the position of the
/// child that ended last.
async fn all(site: &Site, children: &[Spawned]) -> Result<Vec<Option<Bytes>>, StepFailed> {
    let sources: Arc<[Source]> = children.iter().map(|child| (EntryKind::Spawn, child.site.name.clone())).collect();
    // The index of the first child that has not ended. It only grows, so each check skips the earlier children.
    let mut open = 0;
    let values = site
        .until(|state| {
            open += sources[open..].iter().take_while(|(_, name)| state.journal.ended_by(name).is_some()).count();
            if open < sources.len() {
                return Err(Blocked::Need(Need::All { children: sources.clone(), first_open: open }));
            }

            // All children have ended. Return their results, or the first failure with the others attached.
            let mut values = Vec::with_capacity(open);
            let mut failed: Option<Box<StepFailed>> = None;
            for (_, name) in sources.iter() {
                match (outcome(&state.journal, name), &mut failed) {
                    (Ok(value), _) => values.push(value),
                    (Err(Blocked::Failed(first)), None) => failed = Some(first),
                    (Err(Blocked::Failed(other)), Some(first)) => first.others.push(*other),
                    (Err(blocked), _) => return Err(blocked),
                }
            }
            failed.map_or(Ok(values), |failed| Err(Blocked::Failed(failed)))
        })
        .await;

    let last = children.iter().map(|child| child.site.place()).max();
    site.deliver(last.unwrap_or(OutcomePosition::of(0)), values).await
}
