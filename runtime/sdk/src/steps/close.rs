//! Implements `Steps::close`, which closes a topic and takes the messages that are left.
//!
//! Without it, a message that arrives just before the handler returns would be accepted and never read.
//!
//! It writes to the workflow's journal in two rounds, so that a later run returns the same messages:
//!
//! 1. A `close` entry. The server refuses further messages of the topic from then on.
//! 2. For each message that is left, a `result` entry named `<step>/<position of the message>`. Its `of` field holds
//!    that position, which marks the message as received.

use super::api::Steps;
use super::choice::{Check, REMEDY, check_topic, misfit};
use super::failed::StepFailed;
use super::journal::{Journal, Stored};
use super::names::StepName;
use super::options::OnBug;
use super::site::{Blocked, Site};
use super::waiters::Need;
use super::{Name, StepFuture};
use bytes::Bytes;
use futures::FutureExt;
use leasehold_core::steps::{EntryKind, NewEntry};
use serde::de::DeserializeOwned;

impl Steps {
    /// Refuses all later messages of a topic, and returns in order those that no step has received yet, read as JSON.
    ///
    /// A handler that calls this before it returns loses no message. A restart opens the topic again.
    /// A message that does not decode is logged, and stays untaken. Under [`OnBug::Park`] it parks the execution.
    ///
    /// Later sends fail with `execution_not_active`, so the sender knows to start another execution.
    ///
    /// ```
    /// # use leasehold_sdk::Steps;
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// let late_payments: Vec<u32> = steps.close("rest", "paid").await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn close<T: DeserializeOwned + Send + 'static>(
        &self,
        name: impl Into<StepName>,
        topic: impl Into<String>,
    ) -> StepFuture<Vec<T>> {
        let site = self.site(name.into());
        let topic = Name::from(topic.into());
        check_topic(&site, &topic);
        async move {
            let mut messages = Vec::new();
            for value in close(&site, &topic, misfit::<T>).await? {
                messages.push(site.decode(value, REMEDY).await?);
            }
            Ok(messages)
        }
        .boxed()
    }
}

/// Runs both rounds, and returns the messages' values. `misfit` returns the reason why a message does not decode.
///
/// [`Site::outcome`] calls its closure again whenever the journal has changed, until it no longer returns
/// `Blocked::Need`.
async fn close(site: &Site, topic: &Name, misfit: Check) -> Result<Vec<Option<Bytes>>, StepFailed> {
    let name = &site.name;
    site.run.state().note_start(name);

    // The `close` is stored first, so that no message can arrive after the rest has been taken.
    let mut is_queued = false;
    let closed = site.outcome(|state| match state.journal.stored(name) {
        Some(Stored::Closed) if state.journal.closed.contains_key(topic) => Ok(()),
        Some(other) => Err(Blocked::other(name, other)),
        None => {
            if !std::mem::replace(&mut is_queued, true) {
                let mut entry = NewEntry::named(EntryKind::Close, &**name);
                entry.topic = Some(topic.to_string());
                state.writes.push(entry);
            }
            Err(Blocked::Need(Need::Write(name.clone())))
        }
    });
    closed.await?;

    // Queue a result for each message. They are stored in order, so only the last must be awaited.
    let result_name = |seq: u64| format!("{name}/{seq}");
    let entries = site.until(|state| missing_results(site, &state.journal, topic, misfit)).await?;
    let last = entries.last().and_then(|entry| entry.name.as_deref()).map(Name::from);
    site.run.state().writes.extend(entries);
    site.outcome(|state| {
        let journal = &state.journal;
        if let Some(last) = &last {
            // `Need::Choice` also keeps other steps from returning until the results are stored.
            match journal.stored(last) {
                None => return Err(Blocked::Need(Need::Choice(last.clone()))),
                Some(Stored::Result { .. }) => {}
                Some(other) => return Err(Blocked::other(last, other)),
            }
        }

        // The results' names count as used by this run, like the names of the handler's own steps.
        let stored = journal.messages_of(topic).map(result_name).filter(|name| journal.stored(name).is_some());
        for name in stored {
            state.names.reserve(name.into());
        }
        let is_taken =
            |seq: &u64| matches!(journal.stored(&result_name(*seq)), Some(Stored::Result { of: Some(_), .. }));
        Ok(journal.messages_of(topic).filter(is_taken).map(|seq| journal.message(seq)).collect())
    })
    .await
}

/// Returns a `result` for each untaken message.
///
/// The result for a message that does not decode has no `of`, so it leaves the message untaken. It is still stored, so
/// that later runs skip the message too.
fn missing_results(site: &Site, journal: &Journal, topic: &Name, misfit: Check) -> Result<Vec<NewEntry>, Blocked> {
    let mut entries = Vec::new();
    for seq in journal.untaken_of(topic) {
        let name = format!("{}/{seq}", site.name);
        if journal.stored(&name).is_none() {
            let mut entry = NewEntry::named(EntryKind::Result, name);
            match misfit(journal.message(seq)) {
                Some(reason) if site.run.on_bug == OnBug::Park => {
                    return Err(Blocked::Misuse(format!(
                        "cannot decode message {seq}: {reason}; deploy code that can read it"
                    )));
                }
                Some(reason) => site.warn(&format!("skipped message {seq}: {reason}")),
                None => entry.of = Some(seq),
            }
            entries.push(entry);
        }
    }
    Ok(entries)
}
