//! Lets a stored record gain optional fields, so that the records that a store already has need no migration.
//!
//! `Extensions` maps a numeric tag to the encoded value of one field. These tags are unrelated to a user's tags on an
//! execution. A node that does not know a tag keeps its bytes, but does not act on the value. So a new tag needs a new
//! store format, which locks such nodes out.

use crate::encoding;
use crate::error::EngineError;
use crate::tail::Tail;
use std::collections::BTreeMap;

/// The value of one tag.
pub trait Extension: bincode::Encode + bincode::Decode<()> {
    /// Its number. It is unique among all kinds of records, and is never used again for another value.
    const TAG: u16;
}

/// The tags, grouped by the record that has them. The compiler rejects a number that is used twice.
///
/// Each tag belongs to the one type that names it in [`Extension::TAG`], and that type documents the value.
#[repr(u16)]
pub(crate) enum Tag {
    // An execution: its lease and its attempts.
    /// The lease's task was delivered to a retried poll.
    HandedOut = 1,
    /// The lease runs an attempt again that was cut off.
    Rerun = 3,
    /// The extra time that a lease got after an outage.
    Grace = 191,
    /// A lease that expired in an outage, and does not count as a reclaim.
    ExcusedLapse = 192,
    /// The attempt times out at its worker's next call.
    TimeoutOnCall = 232,
    /// The time that the attempt has been excused for slow calls.
    UsedAllowance = 233,
    /// The error that the worker's codec has reported.
    CodecFault = 190,
    /// Workers have declined it for lack of a handler.
    Unhandled = 100,

    // An execution: its options and its place in the queue.
    /// A delay or a hold that applies again when its current wait ends.
    Beneath = 30,
    /// The option `keep_key`.
    KeepsKey = 66,
    /// The open executions that had its idempotency key before it.
    EarlierHolders = 199,
    /// The time of the first submit that it has debounced.
    DebouncedSince = 215,
    /// The execution that must settle before it starts.
    Predecessor = 64,
    /// The work that waits until it has settled.
    AwaitingEnd = 65,
    /// The time by which it must start.
    StartDeadline = 231,
    /// The options `start_within_ms` and `start_by`.
    StartOptions = 240,
    /// The option `group`.
    Membership = 230,
    /// The option `after_failure`.
    StoredHook = 185,
    /// That hook has started.
    HookStarted = 186,
    /// The option `fair_key`.
    FairKey = 140,
    /// Its place in a fair lane.
    FairRound = 142,
    /// The time from which its age in the queue counts.
    RanksFrom = 141,
    /// The erasure of its personal data has begun.
    Erasure = 200,
    /// The tag index has its entries.
    TagsIndexed = 290,

    // An execution: its limits.
    /// It keeps its quota slot, because its handler may still run.
    Lingering = 2,
    /// The budgets in which its lease has reservations.
    Ties = 26,
    /// The option `quota_key`.
    Keyed = 80,

    // An execution: its steps, children and waits.
    /// The length and the counters of its journal.
    Journal = 60,
    /// The further counters of its journal.
    Marks = 63,
    /// An ended lease whose handler may still write steps.
    Linger = 62,
    /// The link to its parent.
    Parent = 61,
    /// It reaches its parent only by posts.
    Posted = 130,
    /// The hash from which the idempotency keys of its steps derive.
    Seed = 250,
    /// The number of times that it has used each name for a child or an undo.
    Occurrences = 251,
    /// Its failed undos that have been erased.
    ErasedUndos = 253,
    /// Its interrupted waits, while another one runs.
    PostponedWaits = 234,
    /// Its waits that began before it discarded a step's outcome.
    OutdatedWaits = 235,

    // An execution that is a message in a mailbox.
    /// The link to its mailbox.
    Message = 120,
    /// Its replay reuses steps, although the actor's state has changed.
    KeepsSteps = 121,
    /// It is a child for which a message waits.
    BlocksMailbox = 131,
    /// The time that its method sees as `now`.
    MessageTime = 193,
    /// The number of times that it has given way in a deadlock.
    Yields = 194,
    /// The earlier message whose outcome it gets.
    RepeatOf = 195,
    /// The executions that it has started.
    Told = 201,
    /// The message that has started it.
    ToldBy = 272,
    /// Its number in the order of arrival. The mailbox has the last number.
    Arrival = 270,

    // A budget, its ledgers and its reservations.
    /// The capacity that a closed budget needs to open again.
    Closure = 20,
    /// The amounts that did not count since the last reset.
    Refused = 21,
    /// The pace at which it wakes waiting executions.
    Queue = 22,
    /// The number of the period between two resets.
    Period = 24,
    /// The times at which it resets.
    ResetCalendar = 75,
    /// Started executions continue while it is used up.
    FinishStarted = 198,
    /// The execution that holds a reservation.
    Owner = 23,

    // A budget or a quota.
    /// An operator has stopped it.
    StopOrder = 25,
    /// Its name.
    LimitName = 187,

    // A quota.
    /// Its waiting executions, counted by priority.
    Contenders = 10,
    /// The key and the policy to which it belongs.
    QuotaKey = 81,
    /// The limits of one key that override those of its policy.
    OwnTerms = 82,
    /// The time until which a key's record stays for new waiters.
    AwaitingKey = 83,
    /// The partitions in which a policy has a page of slots.
    Pages = 170,
    /// A policy's limit over all its keys.
    Total = 202,
    /// The part of one key in that total.
    TotalPart = 203,

    // A schedule.
    /// The periods whose runs it does not owe.
    Holes = 110,
    /// The time at which it was paused or retired.
    RestsSince = 111,
    /// The runs that it has dropped while the last one was open.
    DroppedInARow = 112,
    /// The next run cancels one that has not started.
    ReplaceUnclaimed = 113,

    // Other records.
    /// `StoredStep`: what a parent knows of a child in another partition.
    PostedSpawn = 132,
    /// `Mailbox`: the messages that have set its reminders.
    ReminderOrigins = 252,
    /// `Mailbox`: it belongs to a live actor.
    LiveClaim = 300,
    /// `ActorState`: the time of its last change.
    StateChangedAt = 197,
    /// `DeclaredTask`: the actor whose method it is.
    DeclaredActor = 196,
    /// `StreamHead`: the digest of the last numbered append.
    AppendDigest = 50,
    /// `StreamHead`: the total size of its durable frames.
    DurableBytes = 51,
    /// `LaneOrder`: the settings of a fair lane.
    Fairness = 143,
    /// `LaneOrder`: queued executions still lack their place in the fair lane.
    OwesRounds = 144,
    /// `BulkJob`: the flows with a missing member that it does not replay.
    IncompleteFlows = 31,
    /// `BulkJob`: the last message that it has replayed.
    ReplayProgress = 271,
    /// `RetentionRules`: the least time for which failures stay.
    KeptFailures = 32,
    /// `ApiKey`: its further settings.
    KeyTerms = 150,
    /// `AuditEntry`: the change that the call asks for.
    AuditDetail = 151,
}

/// The tagged fields of a record. It is the record's last field, and takes no stored byte while it is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct Extensions(Tail<BTreeMap<u16, Vec<u8>>>);

impl Extensions {
    /// Returns the value of a tag.
    ///
    /// # Errors
    ///
    /// `corruption` if its bytes are no such value.
    pub fn get<T: Extension>(&self) -> Result<Option<T>, EngineError> {
        let bytes = self.0.get().and_then(|tags| tags.get(&T::TAG));
        bytes.map(|bytes| encoding::decode_bare(bytes).map_err(|fault| corrupt(T::TAG, &fault))).transpose()
    }

    /// Sets the value of a tag.
    ///
    /// # Errors
    ///
    /// `corruption` if the value cannot be encoded.
    pub fn set<T: Extension>(&mut self, value: &T) -> Result<(), EngineError> {
        let bytes = bincode::encode_to_vec(value, encoding::config());
        let bytes = bytes.map_err(|error| corrupt(T::TAG, &error.to_string()))?;
        self.0.change(|tags| drop(tags.insert(T::TAG, bytes)));
        Ok(())
    }

    /// Sets the value of a tag, or removes the tag.
    pub(crate) fn keep<T: Extension>(&mut self, value: Option<&T>) -> Result<(), EngineError> {
        self.remove::<T>();
        value.map_or(Ok(()), |value| self.set(value))
    }

    /// Returns true if a tag is set.
    pub fn contains<T: Extension>(&self) -> bool {
        self.0.get().is_some_and(|tags| tags.contains_key(&T::TAG))
    }

    /// Removes a tag.
    pub fn remove<T: Extension>(&mut self) {
        self.0.change(|tags| drop(tags.remove(&T::TAG)));
    }

    /// Returns true if no tag is set.
    pub fn is_empty(&self) -> bool {
        self.0.get().is_none()
    }

    /// Estimates the bytes that the fields take in memory.
    pub fn weight(&self) -> usize {
        self.0.get().map_or(0, |tags| tags.values().map(|bytes| 64 + bytes.len()).sum())
    }
}

fn corrupt(tag: u16, fault: &str) -> EngineError {
    EngineError::corruption("extension", &format!("tag {tag}"), fault)
}
