//! Sends the calls of the load, repeats them as an application would, and enters each outcome in the ledger.

use super::ledger::{Change, Ledger, Outcome};
use super::time::{self, Patience};
use super::work::{self, Kind, Waitpoint};
use crate::Fallible;
use leasehold_backend::{Entropy, SystemEntropy};
use leasehold_client::HttpEngine;
use leasehold_contract::{CreateExecution, CreateOutcome, EngineResult, Executions, Flows, Reads, Suspension, Work};
use leasehold_core::ids::{ExecutionId, Namespace};
use leasehold_core::partition::PartitionConfig;
use leasehold_core::state::PublicState::{Cancelled, Completed, Expired, Failed, Skipped};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// The longest wait of one call for the end of an execution.
const WAIT: Duration = Duration::from_secs(2);

/// The read with which the rig waits for the end of the load. It counts as none of its calls.
const CLOSING_READ: &str = "read_execution_state";

/// The calls of the clients. A call that went on to another address by itself counts once.
#[derive(Debug, Default)]
pub struct Calls {
    /// The duration of each call in ms, except the waits for an end.
    pub times: Vec<f64>,
    /// The number of calls.
    pub count: usize,
    /// The failed calls, by operation and error code.
    pub failed: BTreeMap<String, usize>,
}

impl Calls {
    /// Fails if any call has.
    pub fn verdict(&self) -> Fallible {
        if self.failed.is_empty() { Ok(()) } else { Err(format!("calls have failed: {:?}", self.failed).into()) }
    }
}

pub(super) struct Clients {
    pub engines: Vec<HttpEngine>,
    pub config: PartitionConfig,
    pub entropy: SystemEntropy,
    pub ledger: Arc<Ledger>,
    pub calls: Mutex<Calls>,
}

impl Clients {
    pub fn engine(&self, number: u64) -> &HttpEngine {
        &self.engines[number as usize % self.engines.len()]
    }

    pub fn uuid(&self) -> Uuid {
        self.entropy.ordered_uuid(time::wall().0)
    }

    /// Repeats a call until it is granted or refused, and enters the changes that the response acknowledges.
    pub async fn call<T, F: Future<Output = EngineResult<T>>>(
        &self,
        op: &'static str,
        call: impl Fn() -> F,
        changes: impl FnOnce(&T) -> Vec<(ExecutionId, Change)>,
    ) -> Fallible<EngineResult<T>> {
        let (patience, first) = (Patience::default(), time::now());
        loop {
            let (began, sent) = (time::now(), time::wall().0);
            let answer = call().await;
            if op != CLOSING_READ {
                let mut calls = self.calls.lock();
                calls.count += 1;
                calls.times.extend((op != "wait_terminal").then(|| time::since(began).as_secs_f64() * 1000.0));
                if let Err(error) = &answer {
                    *calls.failed.entry(format!("{op} {}", error.code())).or_default() += 1;
                }
            }
            let error = match answer {
                Ok(answer) => {
                    for (id, change) in changes(&answer) {
                        self.ledger.add(op, sent, Outcome::Acknowledged(id, change));
                    }
                    return Ok(Ok(answer));
                }
                Err(error) => error,
            };
            let outcome = Outcome::of(&error);
            self.ledger.add(op, sent, outcome.clone());
            if matches!(outcome, Outcome::Refused(_)) {
                return Ok(Err(error));
            }
            patience.wait_for(&format!("{op}, which fails with: {error}")).await?;
            // Submissions pile up during an outage. Without a backoff their tries would starve the node.
            time::pause((time::since(first) / 2).min(Duration::from_secs(1))).await;
        }
    }

    /// Returns the arguments of one try. With a key each try has a new id, so only the key prevents a second execution.
    pub fn attempt(&self, create: &CreateExecution) -> CreateExecution {
        let keyed = |key| ExecutionId::keyed(&Namespace::new(work::LANE), key, self.uuid(), &self.config);
        let execution_id = create.idempotency_key.as_deref().map_or(create.execution_id, keyed);
        CreateExecution { execution_id, ..create.clone() }
    }

    /// Creates an execution through a client. A refusal is an error.
    pub async fn create(&self, client: u64, plan: (Kind, u64), args: &CreateExecution) -> Fallible<ExecutionId> {
        let create = || self.engine(client).create_execution(self.attempt(args));
        Ok(self.call("create_execution", create, |outcome| vec![created(plan, outcome)]).await??.execution_id())
    }

    pub async fn submit(&self, number: u64) -> Fallible {
        let (kind, began) = (Kind::of(number), time::wall().0);
        if kind == Kind::Member {
            let spec = work::diamond(number, self.uuid().into(), self.config);
            let change = Change::Created { kind, number, is_fresh: false };
            let members = spec.nodes.iter().map(|node| (node.execution.execution_id, change)).collect();
            self.call("submit_flow", || self.engine(number).submit_flow(spec.clone()), |_| members).await??;
            return Ok(());
        }
        let mut args = work::create(kind, number, ExecutionId::spread(self.uuid(), &self.config));
        if kind == Kind::Keyed {
            args.idempotency_key = Some(format!("key-{number}").as_str().into());
            self.create(number + 1, (kind, number), &args).await?;
        }
        let id = self.create(number, (kind, number), &args).await?;
        if kind == Kind::Retried {
            let (wait, patience) = (|| self.engine(number + 1).wait_terminal(id, WAIT), Patience::default());
            while let Some(None) = self.granted(began, id, self.call("wait_terminal", wait, |_| Vec::new()).await?) {
                patience.wait_for(&format!("the end of {id}")).await?;
            }
        }
        Ok(())
    }

    pub async fn signal(&self, to: Waitpoint) -> Fallible {
        let (args, engine) = (work::signal(&to.issued, self.uuid()), self.engine(self.entropy.next_u64()));
        let (id, deliver) = (args.execution_id, || engine.deliver_signal(args.clone()));
        let answer = self.call("deliver_signal", deliver, |_| vec![(id, Change::Signalled)]).await?;
        // An outage may outlast the wait.
        if time::wall() < to.open.end {
            self.granted(to.open.start.0, id, answer);
        }
        Ok(())
    }

    /// Enters the refusal of a call that had to succeed, unless the store has lost data since `began`.
    fn granted<T>(&self, began: i64, id: ExecutionId, answer: EngineResult<T>) -> Option<T> {
        answer.inspect_err(|error| self.ledger.add("load", began, Outcome::Denied(format!("{id}: {error}")))).ok()
    }

    /// Waits until an execution has ended or is gone. The audit decides if it may be gone.
    pub async fn ended(&self, id: ExecutionId) -> Fallible {
        let (read, patience) = (|| self.engine(0).read_execution_state(id), Patience::default());
        while let Some(state) = self.call(CLOSING_READ, read, |_| Vec::new()).await??
            && !matches!(state, Completed | Failed | Cancelled | Expired | Skipped)
        {
            patience.wait_for(&format!("the end of {id}, which is {}", state.as_str())).await?;
        }
        Ok(())
    }

    /// Enters the failure of a task of the load.
    pub fn note(&self, task: &'static str, result: Fallible) {
        if let Err(error) = result {
            self.ledger.add(task, time::wall().0, Outcome::Fault(error.to_string()));
        }
    }
}

pub(super) fn created((kind, number): (Kind, u64), outcome: &CreateOutcome) -> (ExecutionId, Change) {
    (
        outcome.execution_id(),
        Change::Created { kind, number, is_fresh: matches!(outcome, CreateOutcome::Created { .. }) },
    )
}
