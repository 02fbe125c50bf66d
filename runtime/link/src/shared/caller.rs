//! Sends calls over a [shared stream](super), and gives each answer to the task that waits for it.

use super::frames::{CALL, CANCEL, GOODBYE, Outgoing, Reader};
use crate::connection::{Driver, Protocol};
use crate::message::Kind;
use crate::{Duplex, Failure};
use bytes::Bytes;
use futures::FutureExt;
use futures::channel::oneshot;
use leasehold_platform::background::Background;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use tokio::io::AsyncRead;

type Outcome = Result<Bytes, Failure>;

const STOPPING: &str = "the other node is stopping";

/// The calling end of one connection. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Caller(Arc<Shared>);

#[derive(Default)]
struct Shared {
    calls: Mutex<Calls>,
    outgoing: Outgoing,
}

#[derive(Default)]
struct Calls {
    last_number: u64,
    unanswered: BTreeMap<u64, oneshot::Sender<Outcome>>,
    has_ended: bool,
}

impl Protocol for Caller {
    const IS_SHARED: bool = true;

    async fn start(stream: Box<dyn Duplex>) -> io::Result<(Self, Driver)> {
        let caller = Self::default();
        let ending = Ending(caller.0.clone());
        let drive = async move {
            let (reader, writer) = tokio::io::split(stream);
            let Err(error) = tokio::select! {
                biased;
                ended = ending.0.outgoing.write_to(writer) => ended,
                ended = ending.0.read_answers(reader) => ended,
            };
            Err(error)
        };
        Ok((caller, async { Background::current().run_near_application(drive).await }.boxed()))
    }
}

impl Caller {
    /// Queues a call. Returns `None` if the connection has ended.
    pub fn send(self, route: &'static str, body: Bytes) -> Option<Call> {
        let (reply_to, answer) = oneshot::channel();
        let mut calls = self.0.calls.lock();
        if calls.has_ended {
            return None;
        }

        calls.last_number += 1;
        let number = calls.last_number;
        calls.unanswered.insert(number, reply_to);
        // The lock is still held, so that the end of the connection finds the call either unwritten or written.
        self.0.outgoing.push(CALL, route, number, body);
        drop(calls);
        Some(Call { shared: self.0, number, answer, is_over: false })
    }
}

impl Shared {
    /// Passes answers to their calls until the stream fails, or until the last one after a goodbye.
    async fn read_answers(&self, stream: impl AsyncRead + Unpin) -> io::Result<Infallible> {
        let mut reader = Reader::new(stream);
        loop {
            let answer = reader.next(&self.outgoing).await?;
            let mut calls = self.calls.lock();
            if answer.frame_type == GOODBYE {
                calls.end_unstarted(&answer.body);
            }
            // Nobody waits for the answer to a cancelled call.
            let reply_to = calls.unanswered.remove(&answer.number);
            let is_over = calls.has_ended && calls.unanswered.is_empty();
            drop(calls);

            if let Some(reply_to) = reply_to {
                drop(reply_to.send(Kind::of_byte(answer.frame_type).outcome(answer.body)));
            }
            if is_over {
                return Err(io::Error::other(STOPPING));
            }
        }
    }
}

impl Calls {
    /// Accepts no further call, and fails those that a goodbye does not list.
    fn end_unstarted(&mut self, goodbye: &[u8]) {
        self.has_ended = true;
        let started: BTreeSet<_> = goodbye.as_chunks().0.iter().copied().map(u64::from_be_bytes).collect();
        for (_, reply_to) in self.unanswered.extract_if(.., |number, _| !started.contains(number)) {
            drop(reply_to.send(Err(Failure::Unsent(STOPPING.into()))));
        }
    }
}

/// A call that waits for its answer. Dropping it cancels the call.
pub(crate) struct Call {
    shared: Arc<Shared>,
    number: u64,
    answer: oneshot::Receiver<Outcome>,
    is_over: bool,
}

impl Call {
    pub async fn answer(mut self) -> Outcome {
        let outcome = (&mut self.answer).await;
        self.is_over = true;
        outcome.unwrap_or_else(|oneshot::Canceled| {
            Err(Failure::Broken("the connection to the other node closed before the response was complete".into()))
        })
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let Shared { calls, outgoing } = &*self.shared;
        if !self.is_over && calls.lock().unanswered.remove(&self.number).is_some() && !outgoing.withdraw(self.number) {
            outgoing.push(CANCEL, "", self.number, Bytes::new());
        }
    }
}

/// Fails the unanswered calls when the connection's task ends, or is dropped.
struct Ending(Arc<Shared>);

impl Drop for Ending {
    fn drop(&mut self) {
        let mut calls = self.0.calls.lock();
        calls.has_ended = true;
        for number in self.0.outgoing.clear() {
            drop(calls.unanswered.remove(&number).map(|reply_to| reply_to.send(Err(Failure::reset()))));
        }
        // The other calls were written, so they may have reached the handler.
        calls.unanswered.clear();
    }
}
