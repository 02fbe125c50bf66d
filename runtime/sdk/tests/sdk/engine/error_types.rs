//! An application's own error types. They must retry exactly as `anyhow` does.

use crate::engine::rig::{Rig, retries};
use leasehold_sdk::codec::BoxError;
use leasehold_sdk::{Data, HandlerError, Payload, SpendError, StepFailed, Steps};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

#[derive(Debug, thiserror::Error)]
enum ShopError {
    #[error("{0}")]
    Displayed(StepFailed),
    #[error("internal error")]
    Source(#[from] StepFailed),
    #[error(transparent)]
    Transparent(StepFailed),
    #[error("internal error")]
    Handler(#[from] HandlerError),
    #[error("internal error")]
    Spend(#[from] SpendError),
    #[error("{}", HandlerError::permanent(format!("card {} declined", .0)).with_category("card"))]
    Declined(u8),
    #[error("the bank is down")]
    BankDown,
}

async fn charge(is_permanent: bool, runs: &AtomicU32, steps: &Steps) -> Result<(), StepFailed> {
    let body = |_| async move {
        runs.fetch_add(1, Ordering::Relaxed);
        Err::<(), _>(if is_permanent { ShopError::Declined(7) } else { ShopError::BankDown })
    };
    steps.run("charge", body).await
}

#[tokio::test]
async fn a_failed_step_runs_as_often_with_every_error_type() {
    macro_rules! handler {
        ($convert:expr) => {
            |Payload(is_permanent): Payload<bool>, runs: Data<&'static AtomicU32>, steps: Steps| async move {
                charge(is_permanent, &runs, &steps).await.map_err($convert)
            }
        };
    }
    static RUNS: AtomicU32 = AtomicU32::new(0);
    let rig = Rig::start().await;
    let worker = rig
        .worker()
        .data(&RUNS)
        .on("anyhow", handler!(anyhow::Error::from))
        .on("displayed", handler!(ShopError::Displayed))
        .on("source", handler!(ShopError::from))
        .on("transparent", handler!(ShopError::Transparent))
        .on("nested", handler!(|failed| anyhow::Error::from(ShopError::from(failed)).context("checkout")))
        .on("eyre", handler!(|failed| eyre::Report::from(failed).wrap_err("checkout")))
        .on("box", handler!(|failed| Box::<dyn std::error::Error>::from(ShopError::from(failed))))
        .on("sync-box", handler!(|failed| HandlerError::from_boxed(BoxError::from(failed))));
    worker.start().await.unwrap();

    for kind in ["anyhow", "displayed", "source", "transparent", "nested", "eyre", "box", "sync-box"] {
        for (is_permanent, runs, category) in [(true, 1, "card"), (false, 4, "handler_error")] {
            let id = rig.client.submit_json(kind, &is_permanent).policy(&retries(5)).await.unwrap().execution_id;
            assert!(!rig.outcome(id).await.is_success());
            assert_eq!(RUNS.swap(0, Ordering::Relaxed), runs, "{kind}");
            assert_eq!(rig.failures(id).await, [Some(category.to_owned())], "{kind}");
        }
    }
}

#[test]
fn a_variant_has_the_class_of_the_error_that_it_holds_or_displays() {
    let declined = |message: &str| HandlerError::permanent(message).with_category("card");
    assert_eq!(HandlerError::from(ShopError::Declined(7)), declined("card 7 declined"));
    assert_eq!(HandlerError::from(ShopError::from(declined("no"))), declined("internal error: no"));
    assert_eq!(HandlerError::from(ShopError::BankDown), HandlerError::transient("the bank is down"));
    assert_eq!(HandlerError::from(eyre::Report::from(declined("no")).wrap_err("paying")), declined("paying: no"));
}

#[tokio::test]
async fn a_pause_counts_on_the_clock_of_the_engine_and_uses_no_retry() {
    const PAUSE: Duration = Duration::from_mins(2);
    fn wait_once(runs: &AtomicU32) -> Result<(), HandlerError> {
        if runs.fetch_add(1, Ordering::Relaxed).is_multiple_of(2) {
            Err(HandlerError::delay_for(PAUSE))
        } else {
            Ok(())
        }
    }
    async fn in_step(runs: Data<AtomicU32>, steps: Steps) -> Result<(), StepFailed> {
        steps.run("call", |_| std::future::ready(wait_once(&runs))).await
    }
    let rig = Rig::start().await;
    let plain = |runs: Data<AtomicU32>| async move { wait_once(&runs) };
    rig.worker().data(AtomicU32::new(0)).on("plain", plain).on("step", in_step).start().await.unwrap();

    for kind in ["plain", "step"] {
        let began = rig.clock_ms();
        assert!(rig.outcome(rig.submit(kind, &retries(0)).await).await.is_success());
        assert_eq!((rig.clock_ms() - began) / 1000, PAUSE.as_secs(), "{kind}");
    }
}
