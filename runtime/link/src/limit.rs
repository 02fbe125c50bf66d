//! Names the limits of a connection, for the error that a caller gets at one.

use crate::{CALL_BYTES_MAX, CALLS_MAX, QUESTIONS_MAX, SUBSCRIPTIONS_MAX};

/// A limit of one channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// The number of unanswered calls.
    Calls,
    /// The bytes of the unanswered calls.
    CallBytes,
    /// The size of [`Pool::Requests`](crate::Pool).
    Requests,
    /// The size of [`Pool::Subscriptions`](crate::Pool).
    Subscriptions,
}

impl Limit {
    /// Returns the name of the limit in errors.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Calls => "peer",
            Self::CallBytes => "peer_bytes",
            Self::Requests => "peer_requests",
            Self::Subscriptions => "peer_subscriptions",
        }
    }

    /// Returns the value of the limit.
    pub const fn max(self) -> usize {
        match self {
            Self::Calls => CALLS_MAX,
            Self::CallBytes => CALL_BYTES_MAX,
            Self::Requests => QUESTIONS_MAX,
            Self::Subscriptions => SUBSCRIPTIONS_MAX,
        }
    }
}
