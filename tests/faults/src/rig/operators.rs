//! Adds the calls that may be refused or left in doubt: bulks, cancels, replays, and those of a worker without a fleet.
//!
//! Only the executions of the bulks are cancelled and replayed. All others thus have a single possible end.

use super::clients::{Clients, created};
use super::ledger::{Change, Outcome};
use super::time::{self, Patience};
use super::work::{self, Kind};
use crate::Fallible;
use leasehold_backend::Entropy;
use leasehold_client::HttpEngine;
use leasehold_contract::{
    CancelExecution, ClaimedExecution, CommandSource, CreateExecution, CreateOutcome, Executions, FailureReason,
    FenceTriple, Leases, Maintenance, ReplayExecution, Work,
};
use leasehold_core::backoff::FailureClass;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::{ExecutionId, LaneId};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;

/// The lane of [`Kind::Manual`], which no fleet serves.
const LANE: &str = "load/manual";

/// The number of the first execution. It lies above those of all single submissions.
const FIRST: u64 = 1 << 32;

/// The executions of one bulk.
const BULK: [Kind; 10] = {
    use Kind::{Doomed, Manual, Plain, Retried, Slow};
    [Manual, Plain, Manual, Retried, Manual, Slow, Manual, Doomed, Manual, Plain]
};

const POLICY: &str =
    r#"{"retry_policy":{"max_retries":5,"backoff":{"type":"fixed","delay_ms":30}},"max_reclaim_count":1000}"#;

/// The worker's lease. It is short, so that abandoned executions soon return.
const LEASE_MS: u64 = 3000;

pub(super) struct Operators {
    pub clients: Arc<Clients>,
    /// The acknowledged executions of the bulks.
    pub ids: Mutex<Vec<ExecutionId>>,
}

impl Operators {
    /// Sends a bulk until all its items are acknowledged, and then one of them again by itself.
    pub async fn submit(&self, turn: u64) -> Fallible {
        const OP: &str = "create_executions";
        let (clients, patience) = (&*self.clients, Patience::default());
        let plans: Vec<_> = BULK.into_iter().zip(FIRST + turn * BULK.len() as u64..).collect();
        let items: Vec<_> = plans.iter().map(|plan| self.item(*plan)).collect();
        let send = || clients.engine(turn).create_executions(items.iter().map(|item| clients.attempt(item)).collect());
        loop {
            let sent = time::wall().0;
            let answers = clients.call(OP, send, |answers| {
                plans.iter().zip(answers).filter_map(|(plan, one)| Some(created(*plan, one.as_ref().ok()?))).collect()
            });
            let answers = answers.await??;
            let failures: Vec<_> = answers.iter().filter_map(|one| one.as_ref().err()).map(Outcome::of).collect();
            if answers.len() != items.len() || failures.iter().any(|one| matches!(one, Outcome::Refused(_))) {
                return Err(format!("a bulk was answered with {answers:?}").into());
            }
            if failures.is_empty() {
                self.ids.lock().extend(answers.iter().flatten().map(CreateOutcome::execution_id));
                return clients.create(turn + 1, plans[0], &items[0]).await.map(drop);
            }
            for failure in failures {
                clients.ledger.add(OP, sent, failure);
            }
            patience.wait_for("all items of a bulk").await?;
        }
    }

    fn item(&self, (kind, number): (Kind, u64)) -> CreateExecution {
        CreateExecution {
            lane_id: LaneId::new(if kind == Kind::Manual { LANE } else { work::LANE }),
            input_payload: format!("{number}{}", " ".repeat(self.below(2000))).into(),
            idempotency_key: (number % 3 > 0).then(|| format!("key-{number}").as_str().into()),
            policy_json: Some(POLICY.into()),
            ..work::create(kind, number, ExecutionId::spread(self.clients.uuid(), &self.clients.config))
        }
    }

    /// Cancels a young execution, which has probably not ended.
    pub async fn cancel(&self, turn: u64) -> Fallible {
        let Some(execution_id) = self.choose(BULK.len(), Change::Cancelled) else { return Ok(()) };
        let (source, fence) = (CommandSource::OperatorOverride, FenceTriple::NONE);
        let args = CancelExecution {
            execution_id,
            reason: "the operator cancels".to_owned(),
            source,
            fence,
            if_replays: None,
        };
        let cancel = || self.clients.engine(turn).cancel_execution(args.clone());
        self.clients.call("cancel_execution", cancel, |_| vec![(execution_id, Change::Cancelled)]).await.map(drop)
    }

    /// Replays any execution.
    pub async fn replay(&self, turn: u64) -> Fallible {
        let Some(execution_id) = self.choose(usize::MAX, Change::Replayed) else { return Ok(()) };
        let args = ReplayExecution { requested_by: Some("operator".to_owned()), ..ReplayExecution::new(execution_id) };
        let replay = || self.clients.engine(turn).replay_execution(args.clone());
        self.clients.call("replay_execution", replay, |_| vec![(execution_id, Change::Replayed)]).await.map(drop)
    }

    /// Chooses one of the latest executions for a change.
    fn choose(&self, latest: usize, change: Change) -> Option<ExecutionId> {
        let ids = self.ids.lock();
        let id = *ids.iter().nth_back(self.below(ids.len().clamp(1, latest)))?;
        self.clients.ledger.add("operator", time::wall().0, Outcome::Requested(id, change));
        Some(id)
    }

    fn below(&self, count: usize) -> usize {
        self.clients.entropy.next_u64() as usize % count
    }

    /// Polls once and works on the tasks. A fleet would keep the responses from the ledger.
    pub async fn work(&self, turn: u64) -> Fallible {
        let (engine, mut poll) = (self.clients.engine(turn), work::poll(LANE, Duration::from_millis(500))?);
        (poll.credits, poll.lease_ttl_ms, poll.request_id) = (8, LEASE_MS, Some(self.clients.uuid().into()));
        let leased = |lease: &ClaimedExecution| {
            (lease.execution_id, Change::Leased { epoch: lease.lease_epoch.0, expires_at: lease.lease_expires_at.0 })
        };
        let send = || engine.poll_tasks(poll.clone());
        let tasks = self.clients.call("poll_tasks", send, |all| all.iter().map(|task| leased(&task.claimed)).collect());
        for task in tasks.await?? {
            self.finish(engine, &task.claimed).await?;
        }
        Ok(())
    }

    /// Abandons, fails or completes a task, sometimes after a renewal. A cancel or a lapse may refuse each call.
    async fn finish(&self, engine: &HttpEngine, lease: &ClaimedExecution) -> Fallible {
        let (clients, id, epoch, chance) = (&self.clients, lease.execution_id, lease.lease_epoch.0, self.below(100));
        let handle = lease.handle(BackendTag::parse(engine.backend_label()).ok_or("a task has named no store")?);
        if (2..20).contains(&chance) {
            let leased = |expires_at| vec![(id, Change::Leased { epoch, expires_at })];
            clients.call("renew", || engine.renew(&handle), |renewed| leased(renewed.expires_at.0)).await.map(drop)?;
        }
        match chance {
            0..5 => Ok(()),
            // Further failures could use up the retries.
            90.. if epoch < 5 => {
                let reason = || FailureReason { message: "planned".to_owned(), detail: None };
                let fail = || engine.fail(&handle, reason(), FailureClass::Transient);
                clients.call("fail", fail, |_| vec![(id, Change::Failed { epoch })]).await.map(drop)
            }
            _ => {
                let complete = || engine.complete(&handle, Some(work::manual_result(id, epoch).into()));
                clients.call("complete", complete, |_| vec![(id, Change::Completed { epoch })]).await.map(drop)
            }
        }
    }
}
