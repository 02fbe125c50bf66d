//! Defines the ways in which a call to another node fails.
//!
//! A command must not take effect twice, so the caller needs to know whether the other node's handler may have seen the
//! request.

use crate::Limit;
use h2::Reason;
use thiserror::Error;

/// A failed call, by what the caller may do next.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Failure {
    /// The request certainly never reached the handler. The text names cause and remedy.
    #[error("{0}")]
    Unsent(String),
    /// The connection to that node has reached this limit. The request was not sent.
    #[error("the connection to the other node has reached its limit {} of {}; try again later", .0.name(), .0.max())]
    Crowded(Limit),
    /// The handler answered with this error, or the request is over the size limit.
    #[error("{0}")]
    Refused(String),
    /// The request may have reached the handler.
    #[error("{0}")]
    Broken(String),
}

impl Failure {
    /// Classifies the error of a stream that has no response yet.
    pub(crate) fn unanswered(error: h2::Error) -> Self {
        // HTTP/2 guarantees that a refused stream was not processed.
        if error.is_reset() && error.is_remote() && error.reason() == Some(Reason::REFUSED_STREAM) {
            return Self::Unsent("the other node has too many open requests; try again later".into());
        }
        Self::broken(error)
    }

    /// Describes a stream or a connection that ended after the request may have reached the handler.
    pub(crate) fn broken(error: h2::Error) -> Self {
        Self::Broken(if error.is_reset() {
            format!("the other node dropped the request before its response was complete ({error})")
        } else {
            format!("the connection to the other node closed before the response was complete ({error})")
        })
    }

    /// Describes a request that was still waiting to be sent when its link was reset.
    pub(crate) fn reset() -> Self {
        Self::Unsent("the link was reset before the request was sent; send it again".into())
    }
}
