//! Defines the stored entry of a partition's event log: all that one decision logs about one subject.
//!
//! An entry holds both kinds of events, [facts](crate::event) and notices (`Notice`). It also repeats the execution's
//! labels, such as its lane and tags, so that subscribers can filter events without loading executions.

use super::notice::Notice;
use crate::codec::Stored;
use crate::event::Event;
use crate::ids::{ExecutionId, LaneId, Namespace};
use crate::partition::fnv1a64;
use crate::record::Execution;
use bincode::de::Decoder;
use bincode::de::read::Reader;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The most bytes of tags that an entry repeats.
const TAG_BYTES_MAX: usize = 1024;

/// The marker byte between the `Event` and the remaining fields. Entries of earlier formats end before it.
const EXTENDED: u8 = 0xE1;

/// The labels of an execution after the change that an event reports.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
#[non_exhaustive]
pub struct EventLabels {
    /// The namespace.
    pub namespace: Namespace,
    /// The lane.
    pub lane_id: LaneId,
    /// The kind.
    pub kind: Arc<str>,
    /// The tags, unless they exceed 1,024 bytes together. Filters match them in either case.
    #[schema(value_type = Option<BTreeMap<String, String>>)]
    pub tags: Option<Arc<BTreeMap<String, String>>>,
}

/// Everything that one change logs about one subject. A bare [`Event`] is a valid encoding of an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// The time and the facts. Its execution has the nil uuid if the subject is no execution.
    pub event: Event,
    /// The labels of the execution.
    pub labels: Option<EventLabels>,
    /// Hashes of the tags, if they were too large for the labels. Filters match on these instead.
    tag_digests: Vec<u64>,
    /// The notices, which precede the facts.
    pub notices: Vec<Notice>,
}

impl LogEntry {
    /// Returns the execution that it is about, if any.
    // An entry with only notices and without labels is about something else, such as a lane or a worker.
    pub fn execution(&self) -> Option<ExecutionId> {
        (self.labels.is_some() || !self.facts.is_empty()).then_some(self.execution_id)
    }

    /// Returns its notices and then its facts, as subscribers receive them.
    pub fn all_notices(&self) -> impl Iterator<Item = Notice> {
        self.notices.iter().cloned().chain(self.facts.iter().cloned().map(Notice::from))
    }

    /// Returns true if the execution had this tag.
    pub fn has_tag(&self, key: &str, value: &str) -> bool {
        match self.labels.as_ref().and_then(|labels| labels.tags.as_ref()) {
            Some(tags) => tags.get(key).is_some_and(|own| own == value),
            None => self.tag_digests.contains(&digest(key, value)),
        }
    }

    /// Copies the labels of an execution into the entry. Only tags that exceed the limit cause an allocation.
    pub(crate) fn label(&mut self, execution: &Execution) {
        let tags = &execution.tags;
        let fit = tags.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>() <= TAG_BYTES_MAX;
        if !fit {
            self.tag_digests = tags.iter().map(|(key, value)| digest(key, value)).collect();
        }
        self.labels = Some(EventLabels {
            namespace: execution.spec.namespace.clone(),
            lane_id: execution.lane_id.clone(),
            kind: execution.spec.kind.clone(),
            tags: fit.then(|| tags.clone()),
        });
    }
}

/// Hashes a tag. The rotation makes the result depend on which text is the key and which the value.
fn digest(key: &str, value: &str) -> u64 {
    fnv1a64(key.as_bytes()).rotate_left(17) ^ fnv1a64(value.as_bytes())
}

impl From<Event> for LogEntry {
    fn from(event: Event) -> Self {
        Self { event, labels: None, tag_digests: Vec::new(), notices: Vec::new() }
    }
}

impl std::ops::Deref for LogEntry {
    type Target = Event;

    fn deref(&self) -> &Event {
        &self.event
    }
}

impl std::ops::DerefMut for LogEntry {
    fn deref_mut(&mut self) -> &mut Event {
        &mut self.event
    }
}

impl Stored for LogEntry {
    const KIND: &'static str = "event";
}

// The added fields are encoded by hand. Wrapping them in a `Tail`, as records do, would cost each claim and each
// completion an allocation.
impl Encode for LogEntry {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.event.encode(encoder)?;
        if self.labels.is_none() && self.notices.is_empty() {
            return Ok(());
        }
        (EXTENDED, &self.labels, &self.tag_digests, &self.notices).encode(encoder)
    }
}

impl<C> Decode<C> for LogEntry {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let event = Event::decode(decoder)?;
        if decoder.reader().peek_read(1) != Some(&[EXTENDED]) {
            return Ok(event.into());
        }
        let (_, labels, tag_digests, notices): (u8, _, _, _) = Decode::decode(decoder)?;
        Ok(Self { event, labels, tag_digests, notices })
    }
}
