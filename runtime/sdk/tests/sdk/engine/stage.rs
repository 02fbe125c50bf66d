//! A handler that reports to its test, and ends when the test lets it.

use leasehold_core::ids::ExecutionId;
use leasehold_sdk::{Cancel, Data, TaskInfo};
use std::sync::atomic::{AtomicU32, Ordering};
use tokio::sync::{Semaphore, mpsc};

/// The channels on which handlers report to the test, and the gate that blocks them.
pub struct Stage {
    pub began: mpsc::UnboundedSender<ExecutionId>,
    pub cancelled: mpsc::UnboundedSender<ExecutionId>,
    pub gate: Semaphore,
    pub running: AtomicU32,
    pub most: AtomicU32,
}

pub struct Signals {
    pub began: mpsc::UnboundedReceiver<ExecutionId>,
    pub cancelled: mpsc::UnboundedReceiver<ExecutionId>,
}

pub fn stage() -> (Stage, Signals) {
    let (began, began_here) = mpsc::unbounded_channel();
    let (cancelled, cancelled_here) = mpsc::unbounded_channel();
    let stage =
        Stage { began, cancelled, gate: Semaphore::new(0), running: AtomicU32::new(0), most: AtomicU32::new(0) };
    (stage, Signals { began: began_here, cancelled: cancelled_here })
}

/// Says when it begins and when it is cancelled, and ends when it is let
/// through the gate, whatever its token says.
pub async fn held(info: TaskInfo, Cancel(token): Cancel, stage: Data<Stage>) -> &'static str {
    let id = info.claimed.execution_id;
    let now = stage.running.fetch_add(1, Ordering::SeqCst) + 1;
    stage.most.fetch_max(now, Ordering::SeqCst);
    stage.began.send(id).unwrap();
    let watcher = stage.clone();
    let watch = async {
        token.cancelled().await;
        // A test may have stopped listening.
        watcher.cancelled.send(id).unwrap_or_default();
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = watch => {}
        permit = stage.gate.acquire() => permit.unwrap().forget(),
    }
    stage.running.fetch_sub(1, Ordering::SeqCst);
    "held"
}
