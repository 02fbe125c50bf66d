//! The shop's tasks, as a user of the SDK would write them, and the services that they call.

use super::ledger::{Call, Effect, has_wrong_address};
use leasehold::client::policy::Backoff;
use leasehold::{Data, HandlerError, RemoteWorker, Step, Steps, TaskDef, Wait};
use leasehold_backend::{Clock, SystemClock};
use serde::{Deserialize, Serialize};
use std::io::Write;
use std::time::Duration;

pub(super) const ORDER: TaskDef<Order, String> = TaskDef::new("order").lane("shop");
const REFUND: TaskDef<u32> = TaskDef::new("refund").lane("shop");

/// The first charge of each order whose number is a multiple of this times out.
const TIMEOUT_EVERY: u32 = 20;

/// The time that a service takes to answer.
const LATENCY: Duration = Duration::from_millis(30);

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Order {
    pub number: u32,
    pub needs_review: bool,
}

/// The service that ships parcels.
pub(super) struct Carrier {
    /// An order that it accepts without ever answering, so that a kill finds the worker inside that step.
    pub hangs_on: Option<u32>,
}

pub(super) fn register(worker: RemoteWorker, carrier: Carrier) -> RemoteWorker {
    worker.data(carrier).task(ORDER, fulfil).task(REFUND, refund)
}

/// Charges the card and ships the parcel. If the shipping fails, the undo of the charge refunds it.
async fn fulfil(order: Order, steps: Steps, carrier: Data<Carrier>) -> Result<String, HandlerError> {
    let Order { number, needs_review } = order;
    if needs_review {
        let review = Wait::approval().subject(format!("Order {number} looks unusual"));
        if !steps.wait("review", review).await?.is_approved() {
            return Err(HandlerError::permanent("the order was rejected"));
        }
    }

    let charging = steps.run("charge", |step| charge(number, step));
    charging.backoff(Backoff::Fixed { delay_ms: 200 }).undo(|_| REFUND.child(&number)).await?;
    Ok(steps.run("ship", |step| ship(&carrier, number, step)).await?)
}

async fn refund(order: u32, steps: Steps) -> Result<(), HandlerError> {
    Ok(steps.run("refund", |step| call(Effect::Refund, order, step.idempotency_key())).await?)
}

async fn charge(order: u32, step: Step) -> Result<String, HandlerError> {
    call(Effect::Charge, order, step.idempotency_key()).await?;
    // The card is charged, but the shop does not learn that. Only the key keeps the retry from charging it again.
    if order.is_multiple_of(TIMEOUT_EVERY) && step.retry_count() == 0 {
        return Err(HandlerError::transient("GatewayTimeout: the payment provider did not answer"));
    }
    Ok(format!("receipt-{order}"))
}

async fn ship(carrier: &Carrier, order: u32, step: Step) -> Result<String, HandlerError> {
    if has_wrong_address(order) {
        return Err(HandlerError::permanent(format!("CarrierError: the address of order {order} does not exist")));
    }

    call(Effect::Ship, order, step.idempotency_key()).await?;
    if carrier.hangs_on == Some(order) {
        std::future::pending::<()>().await;
    }
    Ok(format!("parcel-{order}"))
}

/// Stands in for a request to a service. The call goes to the standard output, from which the demo fills its ledger.
async fn call(effect: Effect, order: u32, idempotency_key: String) -> Result<(), HandlerError> {
    let line = serde_json::to_string(&Call { effect, order, idempotency_key })? + "\n";
    // The line is written in one piece, so a kill cannot cut it.
    std::io::stdout().write_all(line.as_bytes())?;

    SystemClock::default().sleep(LATENCY).await;
    Ok(())
}
