//! kameo, with its default mailbox.

use actors::{Counter, Outcome, TIMEOUT};
use kameo::error::Infallible;
use kameo::prelude::{Actor, ActorRef, Context, Message, Spawn};

struct Count(u64);

impl Actor for Count {
    type Args = Self;
    type Error = Infallible;

    async fn on_start(count: Self, _: ActorRef<Self>) -> Result<Self, Infallible> {
        Ok(count)
    }
}

struct Add;

impl Message<Add> for Count {
    type Reply = u64;

    async fn handle(&mut self, Add: Add, _: &mut Context<Self, u64>) -> u64 {
        self.0 += 1;
        self.0
    }
}

pub struct Address(ActorRef<Count>);

impl Counter for Address {
    async fn ask(&self) -> Outcome<u64> {
        Ok(self.0.ask(Add).reply_timeout(TIMEOUT).await.map_err(|error| error.to_string())?)
    }

    async fn tell(&self) -> Outcome<()> {
        Ok(self.0.tell(Add).await.map_err(|error| error.to_string())?)
    }
}

pub async fn new() -> Outcome<Address> {
    Ok(Address(Count::spawn(Count(0))))
}
