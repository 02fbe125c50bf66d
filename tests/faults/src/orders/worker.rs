//! The worker process of `proofs orders`, in two versions of its code.
//!
//! | version | steps |
//! |---|---|
//! | 1 | reserve, charge, the child, label, invoice, a sleep, notify |
//! | 2 | screen, charge, reserve, the child, notify, a sleep, invoice |
//!
//! `charge` has an undo. The child and the undo each have one step. The value of every step is the epoch of the lease
//! under which its body ran. The worker prints one [`Note`] at a time, so a kill loses none.

use crate::Fallible;
use crate::options::{Flaw, OrderWorker};
use crate::report::line;
use crate::rig::time;
use leasehold::worker::{Json, Payload};
use leasehold::{Child, Data, HandlerError, RemoteWorker, StepFailed, Steps, TaskInfo};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::fnv1a64;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

pub(crate) const ORDER: &str = "order";
pub(crate) const CHILD: &str = "pack";
pub(crate) const UNDO: &str = "refund";

/// The tag with the number of the order, which its child and its undo have too.
pub(crate) const NUMBER_TAG: &str = "bench.order";

/// Starts the line of a request to the bank, which has the order's number, the payer's kind and an idempotency key.
pub(crate) const PAYMENT: &str = "payment ";

/// The reason of a planned failure, before the version.
pub(super) const REJECTED: &str = "rejected by version ";

/// Returns the steps with a body of a version, in order.
pub(super) const fn bodies(version: u8) -> [&'static str; 5] {
    if version == 1 {
        ["reserve", "charge", "label", "invoice", "notify"]
    } else {
        ["screen", "charge", "reserve", "notify", "invoice"]
    }
}

/// Returns true if the order fails after its last step, which starts its undo.
pub(crate) const fn is_rejected(number: u32) -> bool {
    number.is_multiple_of(4)
}

/// One line of a worker's output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Note {
    pub execution: ExecutionId,
    pub step: String,
    /// The epoch of the run's lease.
    pub epoch: u64,
    /// The value that the step has returned; `None` at the start of its body.
    pub value: Option<u64>,
}

impl Note {
    const PREFIX: &str = "note ";

    fn print(task: &TaskInfo, step: &str, value: Option<u64>) {
        let fields = (task.claimed.execution_id, step, task.claimed.lease_epoch.0, value);
        line(&format!("{}{}", Self::PREFIX, serde_json::json!(fields)));
    }

    /// Reads the complete lines of an output.
    pub fn read(output: &str) -> Fallible<Vec<Self>> {
        let lines = output.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        let read = |line: &str| {
            let fields = line.strip_prefix(Self::PREFIX).ok_or_else(|| format!("a worker has printed: {line}"))?;
            let (execution, step, epoch, value) = serde_json::from_str(fields)?;
            Ok(Self { execution, step, epoch, value })
        };
        lines.map(read).collect()
    }
}

/// Works until the process is killed.
pub(crate) async fn run(args: &OrderWorker) -> Fallible {
    let worker = RemoteWorker::new(&args.url, None)?.slots(16).lease_ttl(Duration::from_secs(3)).data(args.clone());
    let errand = |kind| {
        move |Payload(number): Payload<u32>, steps: Steps, task: TaskInfo, code: Data<OrderWorker>| async move {
            let payer = code.pays.then_some((number, kind));
            Ok::<_, HandlerError>(Json(step(&steps, &task, "errand", None, payer).await?))
        }
    };
    Ok(worker.on(ORDER, order).on(CHILD, errand(CHILD)).on(UNDO, errand(UNDO)).run(CancellationToken::new()).await?)
}

async fn order(
    Payload(number): Payload<u32>,
    steps: Steps,
    task: TaskInfo,
    code: Data<OrderWorker>,
) -> Result<Json<u8>, HandlerError> {
    let child = |kind| {
        let child = Child::json(kind, &number).tag(NUMBER_TAG, number.to_string());
        if code.pays && kind == CHILD && !number.is_multiple_of(3) { child.spread() } else { child }
    };
    for (place, name) in bodies(code.code_version).into_iter().enumerate() {
        if place == 3 {
            let suffix = if code.flaw == Some(Flaw::Child) { code.code_version } else { 0 };
            steps.call::<u64>((CHILD, suffix), child(CHILD)).await?;
        } else if place == 4 {
            // tidy: sleep because it is a step of the handler
            steps.sleep("cool-off", Duration::from_secs(1)).await?;
        }
        if code.flaw == Some(Flaw::Body) && name == "charge" {
            body(&task, name).await?;
        }
        let has_undo = name == "charge" || (code.flaw == Some(Flaw::Undo) && name == "reserve");
        let payer = (code.pays && name == "charge").then_some((number, ORDER));
        step(&steps, &task, name, has_undo.then(|| child(UNDO)), payer).await?;
    }
    if is_rejected(number) {
        return Err(HandlerError::permanent(format!("{REJECTED}{}", code.code_version)));
    }
    Ok(Json(code.code_version))
}

async fn step(
    steps: &Steps,
    task: &TaskInfo,
    name: &str,
    undo: Option<Child>,
    payer: Option<(u32, &str)>,
) -> Result<u64, StepFailed> {
    let mut run = steps.run(name, |step| {
        if let Some((number, kind)) = payer {
            line(&format!("{PAYMENT}{}", serde_json::json!((number, kind, step.idempotency_key()))));
        }
        body(task, name)
    });
    if let Some(undo) = undo {
        run = run.undo(|_| undo);
    }
    let value = run.await?;
    Note::print(task, name, Some(value));
    Ok(value)
}

/// Takes up to 250 ms, so that kills meet bodies as well as writes.
async fn body(task: &TaskInfo, name: &str) -> Result<u64, HandlerError> {
    Note::print(task, name, None);
    let hash = fnv1a64(format!("{} {name}", task.claimed.execution_id).as_bytes());
    time::pause(Duration::from_millis(hash % 250)).await;
    Ok(task.claimed.lease_epoch.0)
}
