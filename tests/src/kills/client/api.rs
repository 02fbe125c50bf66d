//! Repeats calls until the node has answered, and logs every try that failed.

use crate::kills::acks::{Ack, AckLog};
use leasehold_client::{Client, HttpEngine};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_fleet::Fault;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;

/// The pause before a repeat, unless the node has another port sooner.
const PAUSE: Duration = Duration::from_millis(20);

/// The way to whichever node lives.
#[derive(Clone, Debug)]
pub struct Api {
    port: watch::Receiver<u16>,
    /// The engine on the port of the last try.
    engine: (u16, HttpEngine),
    log: Arc<AckLog>,
    /// The time at which the last try was sent.
    sent: i64,
}

fn connect(port: u16) -> (u16, HttpEngine) {
    (port, HttpEngine::new(Client::new(&format!("http://127.0.0.1:{port}"), None).expect("a valid address")))
}

impl Api {
    /// Calls the node on the latest port.
    pub fn new(port: watch::Receiver<u16>, log: Arc<AckLog>) -> Self {
        let engine = connect(*port.borrow());
        Self { port, engine, sent: log.now(), log }
    }

    /// Notes something; it is in the file when this returns.
    pub fn note(&self, ack: &Ack) {
        self.log.write(self.sent, ack);
    }

    /// Calls until there is an answer. Returns `None` for a refusal, which is noted.
    pub async fn call<T, F: Future<Output = EngineResult<T>>>(
        &mut self,
        op: &'static str,
        call: impl Fn(HttpEngine) -> F,
    ) -> Option<T> {
        loop {
            let port = *self.port.borrow();
            if port != self.engine.0 {
                self.engine = connect(port);
            }
            self.sent = self.log.now();
            let answer = tokio::select! {
                answer = call(self.engine.1.clone()) => answer,
                // The old node may be frozen and never answer.
                _ = self.port.wait_for(|now| *now != port) => Err(EngineError::OutcomeUnknown { op }),
            };
            let ack = match answer {
                Ok(answer) => return Some(answer),
                Err(error) => ack_of(op, &error),
            };
            self.note(&ack);
            if !is_repeated(&ack) {
                return None;
            }
            self.pause().await;
        }
    }

    /// Waits a moment, or until there is another node.
    pub async fn pause(&mut self) {
        let port = *self.port.borrow_and_update();
        // Either way it is time for the next try.
        let _changed = timeout(PAUSE, self.port.wait_for(|now| *now != port)).await;
    }
}

/// Converts an error to its log entry.
pub fn ack_of(op: &str, error: &EngineError) -> Ack {
    let (op, code) = (op.to_owned(), error.code().to_owned());
    let is_bug = matches!(error.root(), EngineError::Bug { .. });
    match error.code() {
        "outcome_unknown" => Ack::Unknown { op },
        // A command that timed out was not decided.
        name if name == "timeout" || Fault::of(error) == Fault::Outage => Ack::Retried { op, code },
        name if is_bug || matches!(name, "transport" | "unavailable" | "corruption") => {
            Ack::Fault { op, detail: format!("{error} {error:?}") }
        }
        _ => Ack::Refused { op, code },
    }
}

/// Returns true if the call of this entry must be sent again.
pub fn is_repeated(ack: &Ack) -> bool {
    matches!(ack, Ack::Unknown { .. } | Ack::Retried { .. })
}
