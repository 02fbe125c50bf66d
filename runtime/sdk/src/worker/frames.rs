//! The argument through which a handler writes its stream.

use super::Coded;
use super::extract::{Call, FromCall, Rejection};
use crate::steps::OriginTry;
use leasehold_contract::{AppendFrameOutcome, EngineResult, Frame};

/// The stream of the running attempt, in a local or a remote worker.
///
/// Each call returns once its frames are durable. It outlasts an outage while the lease does, and never appends twice.
///
/// The stream stays open while the handler sleeps, waits or is delayed. It closes when the attempt ends or the worker
/// loses its lease. After a retry of the whole task or a worker crash, the new attempt starts a new stream, which does
/// not repeat the frames of finished steps.
///
/// To write from a task that a step spawns, clone this inside the step's body. The clone belongs to that try, so a
/// retry withdraws its frames, and it can send no more once the try has failed.
///
/// A frame from `Frame::summary` is a JSON merge patch: objects are merged, `null` deletes a field, and any other value
/// replaces the old one. To store an actual null, also inside an array, write the string `__ff_null__`.
///
/// ```
/// # use leasehold_sdk::Frames;
/// async fn echo(text: String, frames: Frames) -> anyhow::Result<()> {
///     for word in text.split_inclusive(' ') {
///         frames.send(word.to_owned()).await?; // `client.follow(id)` receives it
///     }
///     Ok(())
/// }
/// ```
///
/// If a graceful shutdown or a budget interrupts a handler that has written output, the next run is a new attempt, with
/// an empty stream and an empty summary.
#[derive(Clone, Debug)]
pub struct Frames(Coded, OriginTry);

impl Frames {
    /// Appends text, bytes or a [`Frame`].
    pub async fn send(&self, frame: impl Into<Frame>) -> EngineResult<AppendFrameOutcome> {
        self.send_all(vec![frame.into()]).await
    }

    /// Appends from 1 to 256 frames in one commit, at most 131,072 bytes together.
    ///
    /// A step adds its name to each frame, and takes a second commit if only those names exceed the limit.
    pub async fn send_all(&self, frames: Vec<Frame>) -> EngineResult<AppendFrameOutcome> {
        crate::steps::append_marked(&self.0, &self.1, frames).await
    }
}

impl FromCall for Frames {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        Ok(Self(call.erased(), OriginTry::default()))
    }
}
