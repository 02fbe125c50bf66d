//! Defines the error for JSON that does not fit its type.

use leasehold_core::error::RefusedField;
use std::fmt;

/// JSON that cannot be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JsonError {
    /// The place in the document, like `members[2].join`; empty at the top.
    pub path: String,
    /// The cause, without the place.
    pub message: String,
    /// The line, from 1; 0 if the parser did not stop at the cause.
    pub line: usize,
    /// The column, from 1.
    pub column: usize,
    /// True if the text is not JSON at all.
    pub is_syntax: bool,
    /// The field, if it was refused as unknown.
    pub refused: Option<Box<RefusedField>>,
}

impl fmt::Display for JsonError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if !self.path.is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        f.write_str(&self.message)?;
        if self.is_syntax {
            write!(f, " at line {} column {}", self.line, self.column)?;
        }
        Ok(())
    }
}

impl std::error::Error for JsonError {}
