//! Defines [`Resumed`], which `Steps::wait` returns: why the wait has ended, and which signals it has received.
//!
//! A signal *counts* if the wait has accepted it toward its condition. A *vote* is a signal with the name `approved` or
//! `rejected`.

use bytes::Bytes;
use leasehold_contract::{KeyedSignal, SuspensionView};
use leasehold_core::record::{CloseReason, ResumeTrigger};
use leasehold_core::suspension::TIMEOUT_SIGNAL_NAME;
use leasehold_core::time::TimestampMs;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The name of a vote for something.
pub const APPROVED: &str = "approved";

/// The name of a vote against something.
const REJECTED: &str = "rejected";

/// The reason why a wait ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum How {
    /// Signals have ended it. Votes may have done so by a rejection; see [`Resumed::is_approved`].
    #[serde(alias = "rejected")]
    Satisfied,
    /// The wait timed out.
    TimedOut,
    /// An operator resumed the execution before the condition was satisfied.
    Overridden,
}

/// The result of a handler's wait at a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Resumed {
    /// The reason why a wait ended.
    pub how: How,
    /// The signals that counted, in order of arrival, even if they did not satisfy the wait.
    pub signals: Vec<Answer>,
}

/// A signal that counted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The key of the waitpoint it came to.
    pub key: String,
    /// Its name.
    pub name: String,
    /// Its category.
    pub category: String,
    /// The kind of sender.
    pub source_type: String,
    /// The sender.
    pub source_identity: String,
    /// The sender's own reference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub correlation_id: Option<String>,
    /// When it was accepted.
    pub accepted_at: TimestampMs,
    /// The payload of the signal.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "kept_bytes")]
    pub payload: Option<Bytes>,
}

impl Resumed {
    /// Builds the result of a wait from its suspension, if that ended by resuming.
    pub(crate) fn of(view: SuspensionView) -> Option<Self> {
        let closed = view.closed?;
        let has_rejection = view.signals.iter().any(|keyed| keyed.signal.signal_name == REJECTED);
        let how = match (closed.reason, view.satisfied_at) {
            (CloseReason::Resumed, Some(_)) => How::Satisfied,
            // The worker resumed it because the notification failed, so the wait must start again.
            (CloseReason::Resumed, None) if closed.resume_trigger == Some(ResumeTrigger::AutoResume) => return None,
            // The condition is not met, and no trigger, such as an operator, has overridden it. So rejections have
            // ended a wait with `until_rejected`.
            (CloseReason::Resumed, None) if closed.resume_trigger.is_none() && has_rejection => How::Satisfied,
            (CloseReason::Resumed, None) => How::Overridden,
            (CloseReason::TimedOutAutoResume, _) => How::TimedOut,
            _ => return None,
        };
        // The engine records a timeout as a signal, which is not one of the senders' answers.
        let signals = view.signals.into_iter().filter(|keyed| keyed.signal.signal_name != TIMEOUT_SIGNAL_NAME);
        Some(Self { how, signals: signals.map(Answer::from).collect() })
    }

    /// Returns true if the condition is satisfied.
    pub fn is_satisfied(&self) -> bool {
        self.how == How::Satisfied
    }

    /// Returns true if the wait timed out.
    pub fn is_timed_out(&self) -> bool {
        self.how == How::TimedOut
    }

    /// Returns true if the condition is satisfied and every counted vote is `approved`.
    pub fn is_approved(&self) -> bool {
        self.is_satisfied() && self.signals.iter().all(|signal| signal.name == APPROVED)
    }

    /// Returns true if votes have ended the wait, and one that counted is `rejected`.
    pub fn is_rejected(&self) -> bool {
        self.is_satisfied() && self.signals.iter().any(|signal| signal.name == REJECTED)
    }

    /// The first signal that counted.
    pub fn first(&self) -> Option<&Answer> {
        self.signals.first()
    }

    /// The first signal that counted at a waitpoint.
    pub fn at(&self, key: &str) -> Option<&Answer> {
        self.signals.iter().find(|signal| signal.key == key)
    }
}

impl Answer {
    /// The payload, read as JSON; none is read as `null`.
    ///
    /// # Errors
    ///
    /// Fails if the payload has another type.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T, serde_json::Error> {
        crate::decoding::decode(self.payload.as_deref().unwrap_or(b"null"))
    }
}

impl From<KeyedSignal> for Answer {
    fn from(keyed: KeyedSignal) -> Self {
        let signal = keyed.signal;
        Self {
            key: keyed.waitpoint_key,
            name: signal.signal_name,
            category: signal.signal_category,
            source_type: signal.source_type,
            source_identity: signal.source_identity,
            correlation_id: signal.correlation_id,
            accepted_at: signal.accepted_at,
            payload: signal.payload,
        }
    }
}

/// Serialises a payload as a string if it is UTF-8, and otherwise as an array of bytes.
mod kept_bytes {
    use bytes::Bytes;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    #[serde(untagged)]
    enum Kept {
        Text(String),
        Bytes(Vec<u8>),
    }

    #[expect(clippy::ref_option, reason = "serde gives the field as it is")]
    pub fn serialize<S: Serializer>(bytes: &Option<Bytes>, serializer: S) -> Result<S::Ok, S::Error> {
        bytes
            .as_ref()
            .map(|bytes| match std::str::from_utf8(bytes) {
                Ok(text) => Kept::Text(text.to_owned()),
                Err(_) => Kept::Bytes(bytes.to_vec()),
            })
            .serialize(serializer)
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Bytes>, D::Error> {
        Ok(Option::<Kept>::deserialize(deserializer)?.map(|kept| match kept {
            Kept::Text(text) => Bytes::from(text),
            Kept::Bytes(bytes) => Bytes::from(bytes),
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_kept_of_a_signal_is_what_it_brought() {
        for payload in [None, Some(Bytes::from_static(b"{\"a\":1}")), Some(Bytes::from_static(b"\xff\0"))] {
            let answer = Answer {
                key: "k".to_owned(),
                name: "n".to_owned(),
                category: String::new(),
                source_type: "user".to_owned(),
                source_identity: "ann".to_owned(),
                correlation_id: None,
                accepted_at: TimestampMs(5),
                payload,
            };
            let kept = Resumed { how: How::TimedOut, signals: vec![answer] };
            let json = serde_json::to_string(&kept).unwrap();
            assert_eq!(serde_json::from_str::<Resumed>(&json).unwrap(), kept, "{json}");
        }
    }
}
