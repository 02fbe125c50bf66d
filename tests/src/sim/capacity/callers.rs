//! Submits and reads at fixed rates. A caller that gets an error does not come again.

use super::clock::pause;
use super::plan::Callers;
use super::trial::{REQUEST_TIMEOUT, Read, Trial};
use leasehold_contract::{Executions, Reads};
use leasehold_core::ids::ExecutionId;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::spawn_local;

/// Sends callers until the load ends. The readers ask for `known`.
pub async fn arrive(trial: Rc<Trial>, callers: Callers, known: ExecutionId) {
    let submits = repeat(&trial, callers.submit_every, |number| submit(trial.clone(), number));
    let reads = repeat(&trial, trial.plan.read_every(&callers), |_| read(trial.clone(), known, callers.patience));
    futures::future::join(submits, reads).await;
}

async fn repeat<F: Future + 'static>(trial: &Trial, every: Duration, caller: impl Fn(usize) -> F) {
    for number in 0..trial.plan.load_ends().div_duration_f64(every) as u32 {
        pause((every * number).saturating_sub(trial.now())).await;
        spawn_local(caller(number as usize));
    }
}

async fn submit(trial: Rc<Trial>, number: usize) {
    let args = trial.creation(number);
    let id = args.execution_id;
    trial.history().open.insert(id);
    let answer = trial.nodes.call(number, REQUEST_TIMEOUT, |engine| async move { engine.create_execution(args).await });
    if trial.noted(answer.await).is_err() {
        trial.history().open.remove(&id);
    }
}

async fn read(trial: Rc<Trial>, id: ExecutionId, patience: Duration) {
    let sent = trial.now();
    let answer = trial.nodes.call(0, patience, |engine| async move { engine.read_execution_state(id).await });
    let answer = trial.noted(answer.await).map(drop).map_err(|error| error.code());
    trial.history().reads.push(Read { sent, ended: trial.now(), answer });
}
