//! A live actor that counts the views of one product in memory, to avoid a database write for each view.
//!
//! A graceful shutdown loses no view. A crash loses the unsaved ones, so use a durable actor for data such as money.

use crate::database::Database;
use leasehold::{Data, EngineError, HookError, Live, LiveActor, LiveContext, Method, Node};
use std::time::Duration;

pub const ADD: Method<Views> = Method::new("add");
pub const GET: Method<Views, (), i64> = Method::new("get");
const SAVE: Method<Views> = Method::new("save");

pub struct Views {
    database: Data<Database>,
    total: i64,
}

impl LiveActor for Views {
    const NAME: &str = "views";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        let database = context.data::<Database>()?;
        let total = database.load_views(context.key(), context.fence().try_into()?).await?;
        tracing::info!(total, "loaded the views");

        context.every("save", Duration::from_mins(1), SAVE, ());
        Ok(Self { database, total })
    }

    async fn on_stop(me: &mut Live<Self>) -> Result<(), HookError> {
        save(me, ()).await?;
        tracing::info!(total = me.total, "saved the views");
        Ok(())
    }
}

pub fn register(node: &Node, database: Database) -> Result<(), EngineError> {
    node.live_actor::<Views>().data(database).method(ADD, add).method(GET, get).method(SAVE, save).start()
}

async fn add(me: &mut Live<Views>, (): ()) -> anyhow::Result<()> {
    me.total += 1;
    Ok(())
}

async fn get(me: &mut Live<Views>, (): ()) -> anyhow::Result<i64> {
    Ok(me.total)
}

async fn save(me: &mut Live<Views>, (): ()) -> anyhow::Result<()> {
    // The fence stops an actor on a frozen node from overwriting its successor's total.
    let is_saved = me.database.save_views(me.key(), me.fence().try_into()?, me.total).await?;
    anyhow::ensure!(is_saved, "another node has taken over this counter");
    Ok(())
}
