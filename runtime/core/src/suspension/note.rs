//! Keeps the subject and the options of an approval in one text with the worker's pointer.
//!
//! The arguments and the record of a suspension are released, and can gain no field. A pointer never holds a NUL,
//! so each other part begins with one. Answers have the parts apart.

/// The longest subject.
pub const SUBJECT_BYTES_MAX: usize = crate::text::REASON_BYTES_MAX;

/// Precedes the subject, which comes last.
const SEPARATOR: &str = "\0subject:";

/// Precedes the pointer, from format 6 on.
const UNTIL_REJECTED: &str = "\0until_rejected:";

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
}

impl<'a> Note<'a> {
    /// Splits the field `continuation_metadata_pointer` of arguments or of a record.
    pub fn read(field: Option<&'a str>) -> Self {
        let marked = field.and_then(|text| text.strip_prefix(UNTIL_REJECTED));
        let rest = marked.map_or(field, |rest| Some(rest).filter(|it| !it.is_empty()));
        let (pointer, subject) = match rest.and_then(|text| text.split_once(SEPARATOR)) {
            Some((pointer, subject)) => (Some(pointer).filter(|it| !it.is_empty()), Some(subject)),
            None => (rest, None),
        };
        Self { pointer, subject, until_rejected: marked.is_some() }
    }

    /// Returns the value of that field without options.
    pub fn join(pointer: Option<&str>, subject: Option<&str>) -> Option<String> {
        match subject {
            Some(subject) => Some(format!("{}{SEPARATOR}{subject}", pointer.unwrap_or_default())),
            None => pointer.map(str::to_owned),
        }
    }

    /// Returns the value of that field.
    pub fn field(self) -> Option<String> {
        let rest = Self::join(self.pointer, self.subject);
        if self.until_rejected { Some(format!("{UNTIL_REJECTED}{}", rest.unwrap_or_default())) } else { rest }
    }
}
