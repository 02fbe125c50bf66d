//! Defines the `Note` that a worker attaches to a suspension: its own reference to the wait, a text for the people who
//! approve it, and some options. The suspension's record stores all that packed into one string.
//!
//! A worker can announce a wait before it suspends, for example by an email to an approver. It then calls `suspend`
//! before and after this *notification*, and the note says which of the two calls it is.

use serde::{Deserialize, Serialize};

/// The longest subject.
pub const SUBJECT_BYTES_MAX: usize = crate::text::REASON_BYTES_MAX;

/// A worker's progress in notifying the senders of signals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Notification {
    /// Opens the suspension and returns its waitpoints. The worker keeps its lease.
    Started,
    /// Suspends the execution, unless the wait has already ended.
    Sent,
    /// Closes the waitpoints. The worker keeps its lease, unless the resume policy has a delay.
    Failed,
}

/// All that a worker leaves with a suspension.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    /// The worker's own text, by which it recognises the wait. JSON calls it `continuation_metadata_pointer`.
    pub pointer: Option<String>,
    /// The text that tells people what they are asked to approve.
    pub subject: Option<String>,
    /// True if a wait for a number of approvals ends as soon as so many have voted `rejected` that the number cannot be
    /// reached. The suspension then closes as resumed, with neither `satisfied_at` nor a `resume_trigger`.
    pub until_rejected: bool,
    /// Set if the worker suspends in two calls, and notifies the senders in between.
    pub notification: Option<Notification>,
    /// True if the wait is a step of a workflow, so that a retry keeps it.
    pub is_step: bool,
}

// A record stores a note as one optional string. Each part is left out if it is not set, and their order is: a prefix
// from `NOTIFICATIONS`, `IS_STEP`, `UNTIL_REJECTED`, the pointer, and `SUBJECT` followed by the subject. These markers
// start with a NUL, which a pointer never contains.
const NOTIFICATIONS: [(Notification, &str); 3] = [
    (Notification::Started, "\0notification_started:"),
    (Notification::Sent, "\0notification_sent:"),
    (Notification::Failed, "\0notification_failed:"),
];
const IS_STEP: &str = "\0is_step:";
const UNTIL_REJECTED: &str = "\0until_rejected:";
const SUBJECT: &str = "\0subject:";

impl Note {
    /// Returns the note as it is after being stored and read again. The only difference is that an empty pointer
    /// becomes `None` if any other part is set.
    #[must_use]
    pub fn as_stored(&self) -> Self {
        self.pack().as_deref().map_or_default(Self::unpack)
    }

    fn pack(&self) -> Option<String> {
        let notification = NOTIFICATIONS.iter().find(|(stage, _)| Some(*stage) == self.notification);
        let parts = [
            notification.map(|(_, prefix)| *prefix),
            self.is_step.then_some(IS_STEP),
            self.until_rejected.then_some(UNTIL_REJECTED),
            self.pointer.as_deref(),
            self.subject.is_some().then_some(SUBJECT),
            self.subject.as_deref(),
        ];
        parts.iter().any(Option::is_some).then(|| parts.into_iter().flatten().collect())
    }

    fn unpack(packed: &str) -> Self {
        let mut rest = packed;
        // Removes a prefix from `rest`, and returns true if it was there.
        let mut take = |prefix| rest.strip_prefix(prefix).inspect(|after| rest = after).is_some();
        let notification = NOTIFICATIONS.into_iter().find(|(_, prefix)| take(*prefix)).map(|(stage, _)| stage);
        let is_step = take(IS_STEP);
        let until_rejected = take(UNTIL_REJECTED);

        let (pointer, subject) = rest.split_once(SUBJECT).map_or((rest, None), |(pointer, it)| (pointer, Some(it)));
        // An empty pointer can be told from a missing one only if it is the whole note.
        let pointer = (!pointer.is_empty() || packed.is_empty()).then(|| pointer.to_owned());
        Self { pointer, subject: subject.map(str::to_owned), until_rejected, notification, is_step }
    }
}

impl bincode::Encode for Note {
    fn encode<E: bincode::enc::Encoder>(&self, encoder: &mut E) -> Result<(), bincode::error::EncodeError> {
        self.pack().encode(encoder)
    }
}

impl<C> bincode::Decode<C> for Note {
    fn decode<D: bincode::de::Decoder<Context = C>>(decoder: &mut D) -> Result<Self, bincode::error::DecodeError> {
        Ok(Option::<String>::decode(decoder)?.as_deref().map_or_default(Self::unpack))
    }
}

bincode::impl_borrow_decode!(Note);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_notes_read_back_part_by_part() {
        let pointer = Note { pointer: Some("p".into()), ..Note::default() };
        let subject = Some("Refund".to_owned());
        let notification = Some(Notification::Started);
        for (packed, note) in [
            ("p", pointer.clone()),
            ("", Note { pointer: Some(String::new()), ..Note::default() }),
            ("\0subject:Refund", Note { subject: subject.clone(), ..Note::default() }),
            ("\0until_rejected:", Note { until_rejected: true, ..Note::default() }),
            (
                "\0notification_started:\0is_step:\0until_rejected:p\0subject:Refund",
                Note { subject, until_rejected: true, notification, is_step: true, ..pointer },
            ),
        ] {
            assert_eq!(Note::unpack(packed), note);
            assert_eq!(note.pack().as_deref(), Some(packed));
        }
        assert_eq!(Note::default().pack(), None);
    }
}
