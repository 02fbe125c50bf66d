//! Defines [`Frames`], the argument through which a handler streams output to clients while it runs.

use super::Coded;
use super::extract::{Call, FromCall, Rejection};
use crate::steps::OriginTry;
use leasehold_contract::{AppendFrameOutcome, EngineResult, Frame};

/// The output stream of the running attempt, in a local or a remote worker. Each piece of output is a *frame*.
///
/// Each call returns once its frames are durable. During an outage it keeps trying for as long as the lease lasts, and
/// it never appends a frame twice.
///
/// The stream stays open while the handler sleeps, waits or is delayed. It closes when the attempt ends or the worker
/// loses its lease. After a retry of the whole task or a worker crash, the new attempt starts a new stream, which does
/// not repeat the frames of finished steps.
///
/// To write from a task that a step spawns, clone this inside the step's body. The clone belongs to that try, so a
/// retry withdraws its frames, and it can send no more once the try has failed.
///
/// A frame from `Frame::summary` updates the stream's *summary*, a JSON document. The frame is a JSON merge patch:
/// objects are merged, `null` deletes a field, and any other value replaces the old one. To store an actual null, also
/// inside an array, write the string `__ff_null__`.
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
    /// Inside a step, each frame is labelled with the step's name. If the frames exceed the limit only because of these
    /// labels, they are appended in two commits.
    pub async fn send_all(&self, frames: Vec<Frame>) -> EngineResult<AppendFrameOutcome> {
        crate::steps::append_marked(&self.0, &self.1, frames).await
    }
}

impl FromCall for Frames {
    fn from_call(call: &Call) -> Result<Self, Rejection> {
        Ok(Self(call.erased(), OriginTry::default()))
    }
}
