//! A keyed actor that counts the views of one product in memory, to avoid a database write for each view.
//!
//! A graceful shutdown loses no view. A crash loses the unsaved ones, so use a durable actor for data such as money.

use crate::database::Database;
use leasehold::{ActorAddress, ActorContext, ActorMessage, Client, HookError, KeyedActor};
use serde::{Deserialize, Serialize};

pub const KIND: &str = "views";

const SAVE_EVERY: i64 = 1000;

/// Returns the address of a product's counter, whichever copy of the service it lives on.
pub fn counter(client: &Client, product: &str) -> ActorAddress<Views> {
    client.actor(KIND, product)
}

#[derive(Serialize, Deserialize)]
pub enum Views {
    Add,
    Get,
}

impl ActorMessage for Views {
    type Reply = i64;
}

pub struct ViewCounter {
    context: ActorContext,
    database: Database,
    total: i64,
}

impl ViewCounter {
    pub fn new(context: ActorContext, database: Database) -> Self {
        Self { context, database, total: 0 }
    }

    async fn save(&self) -> anyhow::Result<()> {
        // The fence stops an actor on a frozen node from overwriting its successor's total.
        let fence = self.context.fence().try_into()?;
        let is_saved = self.database.save_views(self.context.key(), fence, self.total).await?;
        anyhow::ensure!(is_saved, "another node has taken over this counter");

        tracing::info!(total = self.total, "saved the views");
        Ok(())
    }
}

impl KeyedActor for ViewCounter {
    type Message = Views;

    async fn on_start(&mut self) -> Result<(), HookError> {
        self.total = self.database.load_views(self.context.key(), self.context.fence().try_into()?).await?;
        tracing::info!(total = self.total, "loaded the views");
        Ok(())
    }

    async fn handle(&mut self, message: Views) -> i64 {
        if let Views::Add = message {
            self.total += 1;
            if self.total % SAVE_EVERY == 0
                && let Err(error) = self.save().await
            {
                tracing::warn!("cannot save the views: {error:#}");
            }
        }
        self.total
    }

    async fn on_stop(&mut self) -> Result<(), HookError> {
        Ok(self.save().await?)
    }
}
