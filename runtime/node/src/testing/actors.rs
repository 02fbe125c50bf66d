//! Adds helpers for durable actors to [`TestNode`]: setting an actor's state, and detecting poison messages.
//!
//! A *poison* message is one that has failed permanently and has therefore paused its mailbox.

use super::TestNode;
use crate::{Address, DurableActor};
use leasehold_contract::{JsonText, ListActors, PutActor, ReadActor, Streams};
use serde::Serialize;

impl TestNode {
    /// Replaces the state of an actor.
    ///
    /// ```
    /// # use leasehold::DurableActor;
    /// # use leasehold::testing::TestNode;
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # async fn example(node: TestNode) -> anyhow::Result<()> {
    /// node.set_state(Cart::at("ann"), &Cart { items: vec!["tea".into()] }).await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn set_state<A: DurableActor>(&self, address: Address<A>, state: &A) {
        self.set_stored(address, state, A::SCHEMA).await;
    }

    /// Stores a state as other code would have written it, for the test of a migration.
    ///
    /// ```
    /// # use leasehold::DurableActor;
    /// # use leasehold::testing::TestNode;
    /// # #[derive(Default, serde::Serialize, serde::Deserialize)] struct Cart { items: Vec<String> }
    /// # impl DurableActor for Cart { const NAME: &str = "cart"; }
    /// # async fn example(node: TestNode) -> anyhow::Result<()> {
    /// node.set_stored(Cart::at("ann"), &serde_json::json!({ "item": "tea" }), 1).await;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn set_stored<A>(&self, address: Address<A>, state: &impl Serialize, schema: u32) {
        let json =
            serde_json::to_vec(state).unwrap_or_else(|error| panic!("the state cannot be serialized as JSON: {error}"));
        let mut put = PutActor::new(address.name(), address.key(), JsonText::new(json).expect("serde writes JSON"));
        let stored = async {
            let old = self.engine().read_actor(ReadActor::new(address.name(), address.key())).await?;
            // `schema` is the version of the state's layout, which decides whether the actor migrates the state.
            (put.if_version, put.schema, put.force) = (old.version, Some(schema), true);
            self.engine().put_actor(put).await
        };
        stored.await.unwrap_or_else(|error| panic!("could not set the state of {address}: {error}"));
    }

    /// Lets the test go on when a message has failed for good and has paused its mailbox.
    #[must_use]
    pub fn allow_poison(self) -> Self {
        Self { allows_poison: true, ..self }
    }

    /// Panics if a failed message has paused a mailbox. Nobody awaits a tell, so the test would otherwise miss that.
    pub(super) async fn panic_if_poisoned(&self) {
        if self.allows_poison {
            return;
        }

        let mut args = ListActors::default();
        args.stuck = true;
        loop {
            let page = self.engine().list_actors(args.clone()).await;
            let page = page.unwrap_or_else(|error| panic!("the mailboxes cannot be listed: {error}"));
            for mailbox in page.items {
                if let Some(poison) = mailbox.paused.and_then(|pause| pause.poison) {
                    let (name, key, cause) = (mailbox.name, mailbox.key, self.explanation(poison).await);
                    panic!(
                        "a failed message has paused {name}/{key}; call `allow_poison` if the test expects \
                         this\n{cause}"
                    );
                }
            }

            args.cursor = page.next;
            if args.cursor.is_none() {
                return;
            }
        }
    }
}
