//! Identifies the frames of an attempt's [output stream](crate::stream), and the positions from which a reader
//! continues.
//!
//! A position is `start`, `end`, `<ms>` or `<ms>-<seq>`, and ranges include both ends. To page through a stream, add 1
//! to the last frame's `seq` and continue from there while `has_more` is true.

use crate::error::EngineError;
use crate::ids::text::{serde_as_text, shown};
use std::fmt;
use std::str::FromStr;

/// The id of a frame, `<ms>-<seq>`. Ids ascend within a stream, and `0-0` precedes all.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, bincode::Encode, bincode::Decode)]
pub struct FrameId {
    /// The time of the append. It never falls, even if the clock does.
    pub ms: u64,
    /// The number of the frame in its stream, from 1 and without gaps.
    pub seq: u64,
}

impl FrameId {
    /// An id that follows every frame.
    pub const MAX: Self = Self { ms: u64::MAX, seq: u64::MAX };

    /// Returns the lowest id that a later frame can have.
    pub const fn successor(self) -> Self {
        Self { ms: self.ms, seq: self.seq.saturating_add(1) }
    }
}

impl fmt::Display for FrameId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.ms, self.seq)
    }
}

impl FromStr for FrameId {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let id = text.split_once('-').and_then(|(ms, seq)| Some(Self { ms: number(ms)?, seq: number(seq)? }));
        id.ok_or_else(|| format!("{:?} is malformed: a frame's id is <ms>-<seq>", shown(text)))
    }
}

/// Parses a decimal number. Rust's parser would also accept a leading `+`.
fn number(text: &str) -> Option<u64> {
    text.parse().ok().filter(|_| !text.starts_with('+'))
}

serde_as_text!(FrameId, "the id of a frame, <ms>-<seq>");

/// A position in a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamCursor {
    /// Before all frames.
    Start,
    /// After all frames.
    End,
    /// The frames of one millisecond.
    Millisecond(u64),
    /// One frame, which need not exist.
    At(FrameId),
}

impl StreamCursor {
    /// Returns the lowest id that it covers.
    pub const fn lowest(self) -> FrameId {
        match self {
            Self::Start => FrameId { ms: 0, seq: 0 },
            Self::End => FrameId::MAX,
            Self::Millisecond(ms) => FrameId { ms, seq: 0 },
            Self::At(id) => id,
        }
    }

    /// Returns the highest id that it covers.
    pub const fn highest(self) -> FrameId {
        match self {
            Self::Millisecond(ms) => FrameId { ms, seq: u64::MAX },
            other => other.lowest(),
        }
    }

    /// Returns the id after which a reader that follows the stream begins. Rejects `start` and `end`.
    pub fn concrete(self) -> Result<FrameId, EngineError> {
        if matches!(self, Self::Start | Self::End) {
            return Err(EngineError::invalid_input("after: give a frame's id, or 0-0 for the beginning"));
        }
        Ok(self.lowest())
    }
}

impl From<FrameId> for StreamCursor {
    fn from(id: FrameId) -> Self {
        Self::At(id)
    }
}

impl fmt::Display for StreamCursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Start => f.write_str("start"),
            Self::End => f.write_str("end"),
            Self::Millisecond(ms) => write!(f, "{ms}"),
            Self::At(id) => write!(f, "{id}"),
        }
    }
}

impl FromStr for StreamCursor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "start" => Ok(Self::Start),
            "end" => Ok(Self::End),
            "" => Err("the cursor is empty".to_owned()),
            "-" | "+" => Err("`-` and `+` are not valid cursors; write start or end".to_owned()),
            _ => number(text).map_or_else(|| text.parse().map(Self::At), |ms| Ok(Self::Millisecond(ms))),
        }
    }
}

serde_as_text!(StreamCursor, "start, end, <ms> or <ms>-<seq>");

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_is_bare_text_of_one_grammar() {
        for text in ["start", "end", "123", "0-0", "1713100800150-0"] {
            assert_eq!(serde_json::to_value(text.parse::<StreamCursor>().unwrap()).unwrap(), text);
        }
        let malformed = ["abc", "-1", "1-", "-1-2", "1-2-3", "1.2", "1 2", "Start", "END", "٣", "+1", "1-+2"];
        for (texts, word) in [(&malformed[..], "malformed"), (&[""], "empty"), (&["-", "+"], "not valid cursors")] {
            for text in texts {
                assert!(text.parse::<StreamCursor>().unwrap_err().contains(word), "{text}");
            }
        }
    }
}
