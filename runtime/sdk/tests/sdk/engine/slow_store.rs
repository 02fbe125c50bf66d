//! A store that answers after a command's deadline delays a handler, and changes none of its effects.

use crate::engine::rig::{Rig, plain};
use leasehold_actors::EngineOptions;
use leasehold_contract::EntryKind;
use leasehold_memory::{CallFault, CommitFault, FaultPlan};
use leasehold_sdk::{Child, Client, Context, Data, HandlerError, Steps, Wait};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::time::Duration;

#[derive(Clone, Copy)]
enum Trouble {
    /// Other work pushes the execution out of the cache, and loading it takes longer than the deadline.
    SlowLoad,
    /// The store refuses a commit with an error that is not retryable.
    FailedCommit,
}

/// The outside world of a handler. The trouble begins during its first payment.
#[derive(Clone)]
struct Bank {
    client: Client,
    faults: FaultPlan,
    trouble: Trouble,
    payments: Arc<AtomicU32>,
}

impl Bank {
    async fn pay(&self) -> Result<(), HandlerError> {
        match self.trouble {
            _ if self.payments.fetch_add(1, SeqCst) > 0 => {}
            Trouble::SlowLoad => {
                for _ in 0..200 {
                    self.client.submit("other", "").lane("other").await.unwrap();
                }
                (0..3).for_each(|_| self.faults.next_read(CallFault::Delay(1000)));
            }
            Trouble::FailedCommit => self.faults.next_commit(CommitFault::Permanent),
        }
        Ok(())
    }
}

async fn start(trouble: Trouble) -> (Rig, Bank) {
    let command_deadline = Duration::from_millis(500);
    let rig = Rig::with(EngineOptions { command_deadline, cache_bytes: 0, ..EngineOptions::default() }).await;
    // The reads of the start must not take the scripted fault.
    rig.pass(Duration::from_secs(2)).await;
    let bank = Bank { client: rig.client.clone(), faults: rig.faults.clone(), trouble, payments: Arc::default() };
    (rig, bank)
}

async fn keeps_result_and_undo(trouble: Trouble) {
    let (rig, bank) = start(trouble).await;
    let order = |bank: Data<Bank>, steps: Steps| async move {
        steps.run("charge", |_| bank.pay()).undo(|paid| Child::json("refund", paid)).await?;
        Err::<(), _>(HandlerError::permanent("sold out").with_category("sold_out"))
    };
    let refund = |bank: Data<Bank>| async move {
        bank.payments.fetch_sub(1, SeqCst);
    };
    rig.worker().data(bank.clone()).on("order", order).on("refund", refund).start().await.unwrap();
    let id = rig.submit("order", &plain()).await;
    rig.pass(Duration::from_secs(20)).await;
    assert_eq!(rig.until(rig.failures(id)).await, [Some("sold_out".to_owned())]);
    assert_eq!(rig.until(rig.client.steps(id)).await.unwrap()[0].kind, EntryKind::Result);
    assert_eq!(bank.payments.load(SeqCst), 0, "the one payment is refunded");
}

#[tokio::test]
async fn a_late_result_of_a_step_is_stored_with_its_undo() {
    keeps_result_and_undo(Trouble::SlowLoad).await;
}

#[tokio::test]
async fn an_error_of_the_store_fails_no_step() {
    keeps_result_and_undo(Trouble::FailedCommit).await;
}

#[tokio::test]
async fn a_late_wait_begins() {
    let (rig, bank) = start(Trouble::SlowLoad).await;
    let pause = |bank: Data<Bank>, steps: Steps| async move {
        bank.pay().await?;
        steps.wait("pause", Wait::pause(Duration::from_secs(30))).await?;
        Ok::<_, HandlerError>(())
    };
    rig.worker().data(bank).on("pause", pause).start().await.unwrap();
    let id = rig.submit("pause", &plain()).await;
    rig.pass(Duration::from_secs(20)).await;
    assert!(rig.outcome(id).await.is_success());
}

#[tokio::test]
async fn a_late_note_of_progress_fails_no_task() {
    let (rig, bank) = start(Trouble::SlowLoad).await;
    let pay = |bank: Data<Bank>, context: Context| async move {
        bank.pay().await?;
        context.progress(Some(50), None).await?;
        Ok::<_, HandlerError>(())
    };
    rig.worker().data(bank).on("pay", pay).start().await.unwrap();
    let id = rig.submit("pay", &plain()).await;
    rig.pass(Duration::from_secs(20)).await;
    assert!(rig.outcome(id).await.is_success());
}

#[tokio::test]
async fn a_late_completion_runs_no_handler_again() {
    let (rig, bank) = start(Trouble::SlowLoad).await;
    let pay = |bank: Data<Bank>| async move { bank.pay().await };
    rig.worker().data(bank.clone()).on("pay", pay).start().await.unwrap();
    let id = rig.submit("pay", &plain()).await;
    rig.pass(Duration::from_secs(20)).await;
    assert!(rig.outcome(id).await.is_success());
    assert_eq!(bank.payments.load(SeqCst), 1);
}
