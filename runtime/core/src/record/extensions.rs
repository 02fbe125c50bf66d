//! Lets a stored record gain optional fields without breaking older nodes.
//!
//! `Extensions` maps a number, the *tag*, to the encoded value of one field. These tags are unrelated to a user's tags
//! on an execution. A node that does not know a tag keeps its bytes and writes them back. But it would not act on the
//! value, so each tag has a first store format, and `command/format_check.rs` rejects it before that.

use crate::encoding;
use crate::error::EngineError;
use crate::format::Format;
use crate::tail::Tail;
use std::collections::BTreeMap;

/// The value of one tag.
pub trait Extension: bincode::Encode + bincode::Decode<()> {
    /// Its number. It is unique among all kinds of records, and is never used again for another value.
    const TAG: u16;
}

/// Generates `Tag` and `first_format` from rows of a name, its number and its first store format.
macro_rules! tags {
    ($($name:ident = $number:literal since $format:ident,)*) => {
        /// All stored tags. Two of one number do not compile.
        #[repr(u16)]
        pub(crate) enum Tag {
            $($name = $number,)*
        }

        /// Returns the first format that may hold a tag. An unknown one needs the newest.
        const fn first_format(tag: u16) -> Format {
            match tag {
                $($number => Format::$format,)*
                _ => Format::NEWEST,
            }
        }
    };
}

// Each tag belongs to one type that implements `Extension`, which documents the value. Never add a tag to a format that
// has been released, because the nodes of that release would not act on it.
tags! {
    HandedOut = 1 since FOUR,
    Lingering = 2 since FOUR,
    Rerun = 3 since FOUR,
    Contenders = 10 since FOUR,
    Closure = 20 since FOUR,
    Refused = 21 since FOUR,
    Queue = 22 since FOUR,
    Owner = 23 since FOUR,
    Period = 24 since FOUR,
    StopOrder = 25 since FOUR,
    Ties = 26 since FOUR,
    Beneath = 30 since FOUR,
    IncompleteFlows = 31 since FOUR,
    KeptFailures = 32 since FOUR,
    AppendDigest = 50 since FOUR,
    DurableBytes = 51 since FOUR,
    Journal = 60 since FOUR,
    Parent = 61 since FOUR,
    Linger = 62 since FIVE,
    Marks = 63 since FIVE,
    Predecessor = 64 since FIVE,
    AwaitingEnd = 65 since FIVE,
    KeepsKey = 66 since FIVE,
    ResetCalendar = 75 since FOUR,
    Keyed = 80 since FOUR,
    QuotaKey = 81 since FOUR,
    OwnTerms = 82 since FOUR,
    AwaitingKey = 83 since FOUR,
    Unhandled = 100 since FIVE,
    Holes = 110 since FIVE,
    RestsSince = 111 since FIVE,
    DroppedInARow = 112 since FIVE,
    ReplaceUnclaimed = 113 since FIVE,
    Message = 120 since FIVE,
    KeepsSteps = 121 since FIVE,
    Posted = 130 since FIVE,
    BlocksMailbox = 131 since FIVE,
    PostedSpawn = 132 since FIVE,
    FairKey = 140 since FIVE,
    RanksFrom = 141 since FIVE,
    FairRound = 142 since FIVE,
    Fairness = 143 since FIVE,
    OwesRounds = 144 since FIVE,
    KeyTerms = 150 since FIVE,
    AuditDetail = 151 since FIVE,
    Pages = 170 since FIVE,
    StoredHook = 185 since FIVE,
    HookStarted = 186 since FIVE,
    LimitName = 187 since FIVE,
    CodecFault = 190 since SIX,
    Grace = 191 since SIX,
    ExcusedLapse = 192 since SIX,
    MessageTime = 193 since SIX,
    Yields = 194 since SIX,
    RepeatOf = 195 since SIX,
    DeclaredActor = 196 since SIX,
    StateChangedAt = 197 since SIX,
    FinishStarted = 198 since SIX,
    EarlierHolders = 199 since SIX,
    Erasure = 200 since SIX,
    Told = 201 since SIX,
    Total = 202 since SIX,
    TotalPart = 203 since SIX,
    DebouncedSince = 215 since SEVEN,
    Membership = 230 since SIX,
    StartDeadline = 231 since SIX,
    TimeoutOnCall = 232 since SEVEN,
    UsedAllowance = 233 since SEVEN,
    PostponedWaits = 234 since SEVEN,
    OutdatedWaits = 235 since SEVEN,
    StartOptions = 240 since SEVEN,
    Seed = 250 since SEVEN,
    Occurrences = 251 since SEVEN,
    ReminderOrigins = 252 since SEVEN,
    ErasedUndos = 253 since SEVEN,
    Arrival = 270 since SEVEN,
    ReplayProgress = 271 since SEVEN,
    ToldBy = 272 since SEVEN,
    TagsIndexed = 290 since SEVEN,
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

    /// Returns the first format that may hold all its tags.
    pub fn first_format(&self) -> Format {
        self.0.get().and_then(|tags| tags.keys().copied().map(first_format).max()).unwrap_or(Format::THREE)
    }

    /// Estimates the bytes that the fields take in memory.
    pub fn weight(&self) -> usize {
        self.0.get().map_or(0, |tags| tags.values().map(|bytes| 64 + bytes.len()).sum())
    }
}

fn corrupt(tag: u16, fault: &str) -> EngineError {
    EngineError::corruption("extension", &format!("tag {tag}"), fault)
}
