//! Keeps the subject of an approval in one text with the worker's pointer.
//!
//! The arguments and the record of a suspension are released, and can gain no field. A pointer never holds a NUL,
//! so the subject follows it after one. Answers have the two apart.

/// The longest subject.
pub const SUBJECT_BYTES_MAX: usize = crate::text::REASON_BYTES_MAX;

const SEPARATOR: &str = "\0subject:";

/// The two texts that a worker leaves with a suspension.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Note<'a> {
    /// The place at which its handler goes on.
    pub pointer: Option<&'a str>,
    /// The matter that people decide.
    pub subject: Option<&'a str>,
}

impl<'a> Note<'a> {
    /// Splits the field `continuation_metadata_pointer` of arguments or of a record.
    pub fn read(field: Option<&'a str>) -> Self {
        match field.and_then(|text| text.split_once(SEPARATOR)) {
            Some((pointer, subject)) => {
                Self { pointer: Some(pointer).filter(|it| !it.is_empty()), subject: Some(subject) }
            }
            None => Self { pointer: field, subject: None },
        }
    }

    /// Returns the value of that field.
    pub fn join(pointer: Option<&str>, subject: Option<&str>) -> Option<String> {
        match subject {
            Some(subject) => Some(format!("{}{SEPARATOR}{subject}", pointer.unwrap_or_default())),
            None => pointer.map(str::to_owned),
        }
    }
}
