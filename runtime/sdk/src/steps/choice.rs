//! Waits for a time, for a message, or for the first of several branches.
//!
//! A *choice* is a step that waits for the first of several branches, as `first` and `receive` do. It stores the label
//! of the winner as its result, so that every later run takes the same branch. If the winner is a message, the entry's
//! `of` field holds the message's `seq` (its position in the journal), which marks the message as taken.
//!
//! Steps return one at a time, so that a race between them has the same winner in every run. An outcome's *place* is
//! its position in that order, and a step's *turn* is its permission to go on. See [`order`](super::order).

use super::api::Steps;
use super::children::{Spawned, outcome};
use super::entries::refusal_entry;
use super::failed::StepFailed;
use super::journal::{Journal, Stored};
use super::names::StepName;
use super::order::{OutcomePosition, TurnKind};
use super::site::{Blocked, Site};
use super::state::RunState;
use super::waiters::{Need, Source};
use super::{Name, StepFuture};
use crate::worker::category;
use bytes::Bytes;
use futures::FutureExt;
use leasehold_core::command::{REASON_BYTES_MAX, fitted};
use leasehold_core::steps::{EntryKind, NAME_BYTES_MAX, NewEntry};
use leasehold_core::time::TimestampMs;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

/// The labels of the two branches of `receive` and `receive_within`.
const MESSAGE: &str = "message";
const TIMEOUT: &str = "timeout";

/// The remedy for a message that an earlier run has read, and that no longer decodes.
pub(super) const REMEDY: &str = "keep the type compatible with the messages that were already received";

/// The value of a choice's `result`.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Chosen {
    /// The label of the branch that won.
    Branch(String),
    /// The choice has taken a message that does not decode. A later run can thus tell a message that was always bad,
    /// which fails the step, from new code that cannot read an old message, which parks the execution.
    Unreadable { unreadable: String },
}

/// Returns the reason why a message does not decode.
pub(super) type Check = fn(Option<Bytes>) -> Option<String>;

/// Returns the reason why a message does not decode as a `T`, or `None` if it does.
pub(super) fn misfit<T: DeserializeOwned>(message: Option<Bytes>) -> Option<String> {
    let error = crate::decoding::decode::<T>(message.as_deref().unwrap_or(b"null")).err()?;
    Some(fitted(&format!("the message is not a {}: {error}", std::any::type_name::<T>()), REASON_BYTES_MAX))
}

/// The end of a sleep. A [`Duration`] counts from the step's first call, on the engine's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum When {
    /// After this time has passed.
    After(Duration),
    /// At this time. A value that looks like Unix seconds instead of milliseconds is refused.
    At(TimestampMs),
}

impl From<Duration> for When {
    fn from(time: Duration) -> Self {
        Self::After(time)
    }
}

impl From<TimestampMs> for When {
    fn from(at: TimestampMs) -> Self {
        Self::At(at)
    }
}

impl When {
    /// Returns the `sleep` entry for this time, or the step's final error if the time is invalid.
    fn entry(self, name: &str) -> NewEntry {
        let mut entry = NewEntry::named(EntryKind::Sleep, name);
        match self {
            Self::After(time) => {
                entry.sleep_ms = u64::try_from(time.as_nanos().div_ceil(1_000_000)).ok().or(Some(u64::MAX));
            }
            Self::At(at) => match leasehold_input::instant_ms(at.0) {
                Ok(at) => entry.wake_at = Some(at),
                Err(error) => return refusal_entry(name, &format!("invalid wake-up time: {error}")),
            },
        }
        entry
    }
}

/// A branch of [`Steps::first`]: [`Steps::message`], [`Steps::timer`] or a [`Spawned`] child.
#[derive(Clone, Debug)]
#[must_use = "a branch does nothing until it is given to Steps::first"]
pub struct Branch(Cause);

/// The event that ends a branch: a message of a topic, a time, or the end of the child with this step name.
#[derive(Clone, Debug)]
enum Cause {
    Message(Name),
    Timer(When),
    Child(Name),
}

impl From<&Spawned> for Branch {
    fn from(child: &Spawned) -> Self {
        Self(Cause::Child(child.site.name.clone()))
    }
}

impl From<Spawned> for Branch {
    fn from(child: Spawned) -> Self {
        Self::from(&child)
    }
}

/// The branch that [`Steps::first`] has chosen.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Won {
    /// The name of the branch.
    pub name: String,
    /// The value of the message, or the result of the child. A timer has none.
    pub value: Option<Bytes>,
}

impl Won {
    /// Reads the value as JSON. No value is read as `null`.
    pub fn json<T: DeserializeOwned>(&self) -> serde_json::Result<T> {
        crate::results::decode(self.value.as_deref())
    }
}

impl Steps {
    /// Sleeps for a duration or until a time, by the server's clock. The worker's slot is free in the meantime.
    ///
    /// If the time has already passed, the sleep ends immediately, as does a negative duration in the other SDKs.
    ///
    /// ```
    /// # use leasehold_sdk::Steps;
    /// # use std::time::Duration;
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// steps.sleep("cool-off", Duration::from_hours(24)).await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn sleep(&self, name: impl Into<StepName>, when: impl Into<When>) -> StepFuture<()> {
        sleep(self.site(name.into()), when.into()).boxed()
    }

    /// Takes the oldest message of a topic that no step has taken yet, and reads it as JSON. It may have arrived before
    /// this call.
    ///
    /// If the message does not decode, the step takes it and fails with the category `message_decode`. Then:
    ///
    /// * If you catch the error, receive the next message under another step name. A replay reads the same message
    ///   again.
    /// * If you pass the error on under `OnBug::Park`, the execution parks and the message becomes untaken again,
    ///   unless another step has run since. The next run reads that message first, even if the step's timeout has
    ///   passed.
    ///
    /// An untaken message survives a crash, a retry and a failure.
    ///
    /// If you change a [`Self::receive_within`] into this call, executions in which the step has already timed out have
    /// no message for it. Make `T` an `Option`, so that they get `None`.
    ///
    /// ```
    /// # use leasehold_sdk::Steps;
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// let cents: u32 = steps.receive("payment", "paid").await?;
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn receive<T: DeserializeOwned + 'static>(
        &self,
        name: impl Into<StepName>,
        topic: impl Into<String>,
    ) -> StepFuture<T> {
        let choice = Choice::new(self.site(name.into()), vec![(MESSAGE.to_owned(), self.message(topic))], misfit::<T>);
        async move {
            let won = choice.make().await?;
            let remedy =
                if won.name == TIMEOUT { "this step timed out under earlier code; receive an Option" } else { REMEDY };
            choice.site.decode(won.value, remedy).await
        }
        .boxed()
    }

    /// As [`Self::receive`], but returns none after a timeout.
    ///
    /// ```
    /// # use leasehold_sdk::Steps;
    /// # use std::collections::BTreeSet;
    /// # use std::time::Duration;
    /// # async fn remind(_: &BTreeSet<String>) -> anyhow::Result<()> { Ok(()) }
    /// // Collects votes, and reminds the missing voters after each day without a vote. For fixed times, compute
    /// // the deadline in a step. Authenticate each voter before you call `client.send(id, "vote", &("ann", true))`.
    /// async fn decide(mut missing: BTreeSet<String>, steps: Steps) -> anyhow::Result<bool> {
    ///     let mut turn = 0;
    ///     while !missing.is_empty() {
    ///         turn += 1;
    ///         match steps.receive_within::<(String, bool)>(("vote", turn), "vote", Duration::from_hours(24)).await? {
    ///             None => steps.run(("remind", turn), |_| remind(&missing)).await?,
    ///             Some((voter, approves)) => {
    ///                 if missing.remove(&voter) && !approves {
    ///                     return Ok(false);
    ///                 }
    ///             }
    ///         }
    ///     }
    ///     Ok(true)
    /// }
    /// ```
    #[track_caller]
    pub fn receive_within<T: DeserializeOwned + 'static>(
        &self,
        name: impl Into<StepName>,
        topic: impl Into<String>,
        timeout: impl Into<When>,
    ) -> StepFuture<Option<T>> {
        let branches = vec![(MESSAGE.to_owned(), self.message(topic)), (TIMEOUT.to_owned(), self.timer(timeout))];
        let choice = Choice::new(self.site(name.into()), branches, misfit::<T>);
        async move {
            let won = choice.make().await?;
            if won.name == TIMEOUT { Ok(None) } else { choice.site.decode(won.value, REMEDY).await.map(Some) }
        }
        .boxed()
    }

    /// Waits for the first of several named branches, and stores the choice. A timer wins a tie.
    ///
    /// The other children run on, and the other messages stay untaken. If a child fails first, this step fails.
    ///
    /// The branch that happened first wins, even if the handler runs much later. If you pass an error of [`Won::json`]
    /// on with `?`, it counts as a bug in the handler, so by default the execution parks once its retries are spent.
    /// See [`OnBug`](super::OnBug).
    ///
    /// ```
    /// # use leasehold_sdk::Steps;
    /// # use std::time::Duration;
    /// # async fn example(steps: Steps) -> anyhow::Result<()> {
    /// let branches = [("paid", steps.message("paid")), ("late", steps.timer(Duration::from_hours(1)))];
    /// let won = steps.first("payment", branches).await?;
    /// if won.name == "paid" {
    ///     let cents: u32 = won.json()?;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    #[track_caller]
    pub fn first<K: Into<String>>(
        &self,
        name: impl Into<StepName>,
        branches: impl IntoIterator<Item = (K, Branch)>,
    ) -> StepFuture<Won> {
        let branches = branches.into_iter().map(|(label, branch)| (label.into(), branch)).collect();
        let choice = Choice::new(self.site(name.into()), branches, |_| None);
        async move { choice.make().await }.boxed()
    }

    /// Returns a branch that takes the oldest untaken message of a topic.
    pub fn message(&self, topic: impl Into<String>) -> Branch {
        Branch(Cause::Message(topic.into().into()))
    }

    /// Returns a branch that ends after a time or at a time.
    pub fn timer(&self, when: impl Into<When>) -> Branch {
        Branch(Cause::Timer(when.into()))
    }
}

/// Stores a `sleep` entry unless an earlier run has, and waits until the journal shows that its time has passed.
async fn sleep(site: Site, when: When) -> Result<(), StepFailed> {
    let awaiting = site.awaiting().await?;
    // The check repeats, but must queue the sleep only once.
    let mut when = Some(when);
    let slept = site.outcome(|state| {
        if state.journal.stored(&site.name).is_none() {
            state.writes.extend(when.take().map(|when| when.entry(&site.name)));
        }
        slept(&state.journal, &site.name)
    });
    awaiting.end(slept.await)
}

/// Stops the run as a misuse if a topic is empty or too long.
pub(super) fn check_topic(site: &Site, topic: &str) {
    if topic.is_empty() || topic.len() > NAME_BYTES_MAX {
        site.misuse(&mut site.run.state(), &format!("the topic must be 1 to {NAME_BYTES_MAX} bytes long"));
    }
}

/// Succeeds if the sleep with this name is over.
fn slept(journal: &Journal, name: &Name) -> Result<(), Blocked> {
    match journal.stored(name) {
        Some(Stored::Sleep(timer)) if timer.ended_by.is_some() => Ok(()),
        None | Some(Stored::Sleep(_)) => Err(Blocked::Need(Need::One((EntryKind::Sleep, name.clone())))),
        Some(other) => Err(Blocked::other(name, other)),
    }
}

/// One call of `first`. A timer sleeps under the name of the choice, a slash and its label.
struct Choice {
    site: Site,
    /// The label of each branch, in the same order as `sources`.
    labels: Vec<String>,
    /// The kind of journal entry that ends each branch, with its step name or topic.
    sources: Arc<[Source]>,
    /// The `sleep` entries to store if no branch has ended yet.
    timers: Vec<(Name, When)>,
    /// Checks that a winning message decodes.
    check: Check,
}

impl Choice {
    fn new(site: Site, branches: Vec<(String, Branch)>, check: Check) -> Self {
        let mut labels = Vec::new();
        let mut sources = Vec::new();
        let mut timers = Vec::new();
        for (label, Branch(cause)) in branches {
            sources.push(match cause {
                Cause::Message(topic) => {
                    // An actor's method may wait for a message only if it was declared with `holds_key`.
                    site.check_holds_key();
                    (EntryKind::Message, topic)
                }
                Cause::Child(name) => (EntryKind::Spawn, name),
                Cause::Timer(when) => {
                    let name = Name::from(format!("{}/{label}", site.name));
                    site.claim(&name);
                    timers.push((name.clone(), when));
                    (EntryKind::Sleep, name)
                }
            });
            labels.push(label);
        }

        if labels.is_empty() || labels.iter().collect::<HashSet<_>>().len() < labels.len() {
            site.misuse(&mut site.run.state(), "pass at least one branch, and give each branch a unique name");
        }
        for (_, topic) in &sources {
            check_topic(&site, topic);
        }
        Self { site, labels, sources: sources.into(), timers, check }
    }

    /// Waits for the outcome. If the handler drops this future first, the journal records that it gave the step up.
    async fn make(&self) -> Result<Won, StepFailed> {
        self.site.awaiting().await?.end(self.outcome().await)
    }

    /// Waits for a branch to end, stores the choice unless an earlier run has, and returns the stored choice.
    async fn outcome(&self) -> Result<Won, StepFailed> {
        let site = &self.site;
        let name = &site.name;
        let mut are_timers_set = false;

        // Choose the branch only in this step's turn. If the step loses a `select!` to an earlier outcome, the handler
        // drops it before then, and it takes no message.
        while let Some((place, branch)) = site.until(|state| self.candidate(state, &mut are_timers_set)).await? {
            site.turn(place, TurnKind::Normal).await?;
            let mut state = site.run.state();
            // Another step may have taken the message in an earlier turn.
            if earliest(&state.journal, &self.sources) == Some((place, branch)) {
                self.choose(&mut state, branch, place.0);
                break;
            }
        }

        // Wait until the choice is stored. Its place is that of the message, sleep or child that decided it, which is
        // the same in every run.
        let mut place = None;
        let stored_choice = site.until(|state| match state.journal.stored(name) {
            Some(Stored::Result { value, of }) => {
                let ends = self.sources.iter().filter(|(kind, _)| *kind != EntryKind::Message);
                place = of
                    .map(OutcomePosition::of)
                    .or_else(|| ends.filter_map(|(_, name)| state.journal.place(name)).min());
                self.won(&state.journal, value.as_ref(), *of)
            }
            Some(other) => Err(Blocked::other(name, other)),
            None => Err(Blocked::Need(Need::Choice(name.clone()))),
        });

        let result = stored_choice.await;
        let won = site.deliver(place.unwrap_or_else(|| site.place()), result).await;
        // The handler now receives the choice, so its message stays taken.
        site.run.state().choices.remove(name);
        won
    }

    /// Returns the place and the index of the branch that has ended first, or none if the choice is already stored. If
    /// no branch has ended, it queues the timers, once, and blocks.
    fn candidate(
        &self,
        state: &mut RunState,
        are_timers_set: &mut bool,
    ) -> Result<Option<(OutcomePosition, usize)>, Blocked> {
        if state.journal.stored(&self.site.name).is_some() {
            return Ok(None);
        }
        let first = earliest(&state.journal, &self.sources);
        if first.is_none() && !std::mem::replace(are_timers_set, true) {
            let new = self.timers.iter().filter(|(name, _)| state.journal.stored(name).is_none());
            state.writes.extend(new.map(|(name, when)| when.entry(name)));
        }
        first.map(Some).ok_or_else(|| Blocked::Need(Need::Any(self.sources.clone())))
    }

    /// Queues the choice of a branch that the entry `seq` has ended.
    fn choose(&self, state: &mut RunState, branch: usize, seq: u64) {
        let of = (self.sources[branch].0 == EntryKind::Message).then_some(seq);
        let chosen = match of.and_then(|of| (self.check)(state.journal.message(of))) {
            Some(unreadable) => Chosen::Unreadable { unreadable },
            None => Chosen::Branch(self.labels[branch].clone()),
        };
        let value = serde_json::json!(chosen).to_string();
        let mut entry = NewEntry::named(EntryKind::Result, &*self.site.name).with_value(value);
        entry.of = of;
        // Track the choice until the handler receives it. If it never does, the message must become untaken again.
        state.choices.add(self.site.name.clone());
        state.writes.push(entry);
    }

    /// Reads a stored choice. `chosen` is the entry's value, and `of` is the `seq` of the message that it took.
    ///
    /// If the winner has failed, the error also lists the choice and its timers. A retry or a replay then discards
    /// their entries together with the failure, and chooses again.
    fn won(&self, journal: &Journal, chosen: Option<&Bytes>, of: Option<u64>) -> Result<Won, Blocked> {
        let won = match chosen.and_then(|chosen| serde_json::from_slice(chosen).ok()) {
            Some(Chosen::Unreadable { unreadable }) if of.is_some() => {
                Err(Blocked::Failed(Box::new(StepFailed::new(&self.site.name, &unreadable, category::MESSAGE_DECODE))))
            }
            Some(Chosen::Branch(label)) => self.branch(journal, Some(&label), of),
            _ => self.branch(journal, None, of),
        };
        won.map_err(|mut blocked| {
            if let Blocked::Failed(failed) = &mut blocked {
                let names = self.timers.iter().map(|(name, _)| name).chain([&self.site.name]);
                failed.choice = names.map(ToString::to_string).collect();
            }
            blocked
        })
    }

    /// Returns the value of the branch with the stored label. It is a misuse if the code no longer has such a branch.
    fn branch(&self, journal: &Journal, label: Option<&String>, of: Option<u64>) -> Result<Won, Blocked> {
        let branch = self.labels.iter().zip(self.sources.iter()).find(|(known, _)| Some(*known) == label);
        let (label, value) = match (branch, of) {
            (Some((label, (EntryKind::Message, _))), Some(of)) => (label, Ok(journal.message(of))),
            (Some((label, (EntryKind::Spawn, name))), None) => (label, outcome(journal, name)),
            (Some((label, (EntryKind::Sleep, name))), None) if journal.ended_by(name).is_some() => {
                (label, slept(journal, name).map(|()| None))
            }
            // New code has dropped the timeout of a `receive` that had timed out.
            (None, None) if self.labels == [MESSAGE] && label.is_some_and(|label| label == TIMEOUT) => {
                return Ok(Won { name: TIMEOUT.to_owned(), value: None });
            }
            _ => {
                let reason = "the branch that this step chose in an earlier run no longer matches any of its \
                              branches; if you changed the branches, give the step a new name";
                return Err(Blocked::Misuse(reason.to_owned()));
            }
        };
        value.map(|value| Won { name: label.clone(), value })
    }
}

/// Returns the first place at which a branch has ended, and that branch.
fn earliest(journal: &Journal, sources: &[Source]) -> Option<(OutcomePosition, usize)> {
    let ended = sources.iter().enumerate().filter_map(|(branch, (kind, name))| match kind {
        EntryKind::Message => Some((OutcomePosition::of(journal.untaken_of(name).next()?), branch)),
        _ => Some((journal.place(name)?, branch)),
    });
    ended.min()
}

#[cfg(test)]
mod tests {
    use super::super::journal::tests::journal;
    use super::*;

    #[test]
    fn the_lowest_deciding_entry_wins_and_a_timer_wins_a_tie() {
        let begun = r#""kind":"spawn","name":"c"
            "kind":"sleep","name":"late","wake_at":90
            "kind":"sleep","name":"soon","wake_at":50"#;
        let sources = [
            (EntryKind::Message, "t"),
            (EntryKind::Spawn, "c"),
            (EntryKind::Sleep, "late"),
            (EntryKind::Sleep, "soon"),
        ]
        .map(|(kind, name)| (kind, name.into()));
        let (message, ended) = (r#""kind":"message","topic":"t""#, r#""kind":"ended","of":1,"outcome":"completed""#);
        for (news, winner) in [
            (r#""kind":"message","topic":"other""#.to_owned(), None),
            (format!("{message}\n{ended}"), Some((0, 4))),
            (format!("{ended}\n{message}"), Some((1, 4))),
            (format!("{message},\"at\":49\n\"kind\":\"woke\",\"at\":99"), Some((0, 4))),
            (format!("{message},\"at\":99"), Some((3, 4))),
        ] {
            let found = earliest(&journal(&format!("{begun}\n{news}")), &sources);
            assert_eq!(found.map(|(place, branch)| (branch, place.0)), winner, "{news}");
        }
    }
}
