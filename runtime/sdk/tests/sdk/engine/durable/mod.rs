//! Durable actors, with one that keeps a list of numbers.

mod batches;
mod cycles;
mod messages;
mod runs;
mod sends;
mod states;
mod steps;

use crate::engine::rig::Rig;
use leasehold_contract::{DescribeMailbox, JsonText, MailboxView, PutActor, ReadActor, Streams};
use leasehold_sdk::{ActorHandle, AskError, DurableActor, HandlerError, Me, Method};
use serde::{Deserialize, Serialize};
use serde_json::Value;

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct List {
    pub items: Vec<i32>,
}

impl DurableActor for List {
    const NAME: &str = "list";
}

pub const PUSH: Method<List, i32, usize> = Method::new("push");

/// Each test gives it its own function.
pub const ACT: Method<List, i32> = Method::new("act");

pub const REJECTS: i32 = -1;
const FAILS: i32 = -2;
const PANICS: i32 = -3;

pub type Done<T = ()> = Result<T, HandlerError>;

/// Changes the state before it fails.
pub fn push(me: &mut Me<List>, item: i32) -> Done<usize> {
    me.items.push(item);
    if item < 0 {
        me.tell(List::at("witness"), PUSH, 0);
    }
    match item {
        REJECTS => Err(HandlerError::permanent("no").with_category("unwanted")),
        FAILS => Err(HandlerError::transient("down")),
        PANICS => panic!("a bug"),
        _ => Ok(me.items.len()),
    }
}

/// Returns the category and the reason of an ask that has failed without a rejection.
#[track_caller]
fn failure<T: std::fmt::Debug>(asked: Result<T, AskError>) -> String {
    let Err(AskError::Failed { category, reason, .. }) = asked else { panic!("{asked:?}") };
    format!("{category}: {reason}")
}

impl Rig {
    fn list(&self, key: &str) -> ActorHandle<List> {
        self.client.durable(List::at(key))
    }

    async fn items(&self, key: &str) -> Vec<i32> {
        self.settle().await;
        self.list(key).state().await.unwrap().items
    }

    async fn mailbox(&self, key: &str) -> MailboxView {
        self.engine.describe_mailbox(DescribeMailbox::new("list", key)).await.unwrap()
    }

    async fn stored(&self, key: &str) -> Option<(Value, u32)> {
        let stored = self.engine.read_actor(ReadActor::new("list", key)).await.unwrap();
        Some((serde_json::from_slice(stored.state?.bytes()).unwrap(), stored.schema?))
    }

    async fn store(&self, key: &str, state: &Value, schema: u32) {
        let mut put = PutActor::new("list", key, JsonText::new(state.to_string()).unwrap());
        (put.schema, put.force) = (Some(schema), true);
        self.engine.put_actor(put).await.unwrap();
    }
}
