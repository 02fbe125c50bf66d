//! Packs a wait's subject and options into one string with the worker's *pointer*, its own note on where to continue.
//! The *subject* tells people what they are asked to approve.
//!
//! The arguments and the record of a suspension are released and cannot gain fields, so `continuation_metadata_pointer`
//! carries them all. A pointer never contains a NUL, so each other part starts with one. Responses show the parts as
//! separate fields.

/// The longest subject.
pub const SUBJECT_BYTES_MAX: usize = crate::text::REASON_BYTES_MAX;

/// Precedes the subject, which comes last.
const SEPARATOR: &str = "\0subject:";

/// The flag for `Note::until_rejected`, from format 6 on. It comes directly before the pointer.
const UNTIL_REJECTED: &str = "\0until_rejected:";

/// The flag for `Note::is_step`, from format 7 on. It comes before [`UNTIL_REJECTED`].
const IS_STEP: &str = "\0is_step:";

/// A worker's progress in notifying the senders of signals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize, utoipa::ToSchema)]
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

impl Notification {
    /// Returns the prefix that precedes all other parts, from format 7 on.
    const fn prefix(self) -> &'static str {
        match self {
            Self::Started => "\0notification_started:",
            Self::Sent => "\0notification_sent:",
            Self::Failed => "\0notification_failed:",
        }
    }

    /// Splits the prefix from the rest of the field.
    fn strip(field: &str) -> Option<(Self, &str)> {
        let all = [Self::Started, Self::Sent, Self::Failed];
        all.into_iter().find_map(|stage| Some((stage, field.strip_prefix(stage.prefix())?)))
    }
}

/// All that a worker leaves with a suspension.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Note<'a> {
    /// The place at which its handler goes on.
    pub pointer: Option<&'a str>,
    /// The matter that people decide.
    pub subject: Option<&'a str>,
    /// True if a quorum ends once rejections have made it unreachable.
    pub until_rejected: bool,
    /// Set if the worker suspends in two calls, and notifies the senders in between.
    pub notification: Option<Notification>,
    /// True if the wait is a step of a workflow, so that a retry keeps it.
    pub is_step: bool,
}

/// Returns whether the field begins with this flag, and the rest of the field.
fn strip_flag<'a>(field: Option<&'a str>, flag: &str) -> (bool, Option<&'a str>) {
    let rest = field.and_then(|text| text.strip_prefix(flag));
    rest.map_or((false, field), |rest| (true, Some(rest).filter(|it| !it.is_empty())))
}

impl<'a> Note<'a> {
    /// Splits the field `continuation_metadata_pointer` of arguments or of a record.
    pub fn read(field: Option<&'a str>) -> Self {
        let (notification, field) = match field.and_then(Notification::strip) {
            Some((stage, rest)) => (Some(stage), Some(rest).filter(|it| !it.is_empty())),
            None => (None, field),
        };
        let (is_step, field) = strip_flag(field, IS_STEP);
        let (until_rejected, rest) = strip_flag(field, UNTIL_REJECTED);
        let (pointer, subject) = match rest.and_then(|text| text.split_once(SEPARATOR)) {
            Some((pointer, subject)) => (Some(pointer).filter(|it| !it.is_empty()), Some(subject)),
            None => (rest, None),
        };
        Self { pointer, subject, until_rejected, notification, is_step }
    }

    /// Returns the value of `continuation_metadata_pointer` for a pointer and a subject without options.
    pub fn join(pointer: Option<&str>, subject: Option<&str>) -> Option<String> {
        match subject {
            Some(subject) => Some(format!("{}{SEPARATOR}{subject}", pointer.unwrap_or_default())),
            None => pointer.map(str::to_owned),
        }
    }

    /// Returns the value of `continuation_metadata_pointer` that holds this note.
    pub fn field(self) -> Option<String> {
        let rest = Self::join(self.pointer, self.subject);
        let prefixes = [
            self.until_rejected.then_some(UNTIL_REJECTED),
            self.is_step.then_some(IS_STEP),
            self.notification.map(Notification::prefix),
        ];
        // Each prefix goes before the previous ones, so `read` strips them in the reverse order.
        prefixes.into_iter().flatten().fold(rest, |rest, prefix| Some(format!("{prefix}{}", rest.unwrap_or_default())))
    }
}
