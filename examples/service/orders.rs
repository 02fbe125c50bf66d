//! The checkout workflow. It continues after a crash or a deploy, and refunds an order that fails or is cancelled.

use crate::database::Database;
use anyhow::{Context, bail};
use leasehold::{Data, HandlerError, Steps, TaskDef};
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub const CHECKOUT: TaskDef<Order, Shipment> = TaskDef::new("checkout");
pub const SHIP: TaskDef<Order, Shipment> = TaskDef::new("ship").retries(5).timeout(Duration::from_mins(1));
pub const REFUND: TaskDef<String> = TaskDef::new("refund").retries(100);

#[derive(Serialize, Deserialize)]
pub struct Order {
    pub number: u64,
    pub product: String,
    pub cents: u32,
}

#[derive(Serialize, Deserialize)]
pub struct Shipment {
    pub tracking_code: String,
}

pub async fn checkout(order: Order, database: Data<Database>, steps: Steps) -> anyhow::Result<Shipment> {
    // Registering the refund first also covers a charge that succeeds but whose response is lost.
    let reference = steps
        .run("reference", |step| async move { anyhow::Ok(step.idempotency_key()) })
        .undo(|reference| REFUND.child(reference))
        .await?;
    steps.run(("charge", &reference), |_| database.charge(&reference, order.cents.into())).await?;

    // A sleeping workflow uses no slot of the fleet, so this could just as well be a day.
    steps.sleep("time-to-cancel", Duration::from_secs(1)).await?;

    Ok(steps.call_task("ship", SHIP, &order).await?)
}

/// Stands in for a call to the warehouse.
pub async fn ship(order: Order) -> anyhow::Result<Shipment> {
    if order.product == "unicorn" {
        // Any other error would be retried.
        bail!(HandlerError::permanent("unicorns are sold out"));
    }

    tracing::info!(order.number, order.product, "shipping");
    Ok(Shipment { tracking_code: format!("parcel-{}", order.number) })
}

pub async fn refund(reference: String, database: Data<Database>) -> anyhow::Result<()> {
    database.refund(&reference).await.with_context(|| format!("cannot refund {reference}"))
}
