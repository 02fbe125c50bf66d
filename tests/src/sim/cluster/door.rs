//! Carries a caller's calls to one node, and holds them to their deadline.

use super::process::Process;
use super::{COMMAND_DEADLINE, Cluster, Invariant};
use leasehold_actors::EngineHandle;
use leasehold_backend::Clock;
use leasehold_contract::{CancelWait, EngineResult};
use leasehold_generators::{Call, Reply};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// The time by which the deadlines of two nodes may differ.
const TOLERANCE: Duration = Duration::from_secs(1);

/// The longest wait that a call of a program asks for.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// The way to one node.
#[derive(Clone)]
pub struct Door {
    /// The node's engine.
    pub engine: EngineHandle,
    place: Option<(Arc<Cluster>, Arc<Process>)>,
}

/// Returns the longest time to the answer. An operation of several steps has a deadline for each.
fn deadline(call: &Call) -> Option<Duration> {
    match call {
        Call::CancelFlow(_, CancelWait::Indefinite) => None,
        _ if call.command().is_some() => Some(COMMAND_DEADLINE + TOLERANCE),
        _ => Some(2 * COMMAND_DEADLINE + WAIT_MAX),
    }
}

impl Door {
    /// Returns the way to a node outside a cluster.
    pub const fn alone(engine: EngineHandle) -> Self {
        Self { engine, place: None }
    }

    pub(super) fn to(cluster: &Arc<Cluster>, process: &Arc<Process>) -> Option<Self> {
        Some(Self { engine: process.engine.get()?.clone(), place: Some((cluster.clone(), process.clone())) })
    }

    /// Returns true once the process has begun to end in order.
    pub(super) fn is_closing(&self) -> bool {
        self.place.as_ref().is_some_and(|(_, process)| process.is_leaving())
    }

    /// Runs work that has no deadline. Returns `None` if the process ends first.
    pub async fn stand<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let Some((_, process)) = &self.place else { return Some(work.await) };
        tokio::select! {
            biased;
            () = process.gone.cancelled() => None,
            done = work => Some(done),
        }
    }

    /// Makes a call. Returns `None` if the process ends first.
    ///
    /// The time counts anew after a freeze of this process, and after a store that hung, which has no timeouts here.
    pub async fn call(&self, call: Call) -> Option<EngineResult<Reply>> {
        let (name, deadline) = (call.name(), self.place.as_ref().and_then(|place| Some((place, deadline(&call)?))));
        let mut answer = pin!(self.stand(call.run(&self.engine)));
        let Some(((cluster, process), deadline)) = deadline else { return answer.await };
        let began = cluster.now();
        let due = || began.max(*process.thaws_at.lock()).max(cluster.weather.lock().hangs_until) + deadline;
        while cluster.now() <= due() {
            let late = cluster.clock.sleep_until(due() + Duration::from_millis(1));
            tokio::select! {
                biased;
                answer = &mut answer => return answer,
                () = late => {}
            }
        }
        cluster.violate(Invariant::OneAnswer, &format!("{name} of {began:?} has none at {}", process.address));
        answer.await
    }
}
