//! ractor, without its tracing spans.

use actors::{Counter, Outcome, TIMEOUT};
use ractor::{Actor, ActorRef, RpcReplyPort};

struct Count;

struct Add(Option<RpcReplyPort<u64>>);

impl Actor for Count {
    type Msg = Add;
    type State = u64;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Add>, (): ()) -> Outcome<u64> {
        Ok(0)
    }

    async fn handle(&self, _: ActorRef<Add>, Add(port): Add, count: &mut u64) -> Outcome<()> {
        *count += 1;
        Ok(port.map_or(Ok(()), |port| port.send(*count))?)
    }
}

pub struct Address(ActorRef<Add>);

impl Counter for Address {
    async fn ask(&self) -> Outcome<u64> {
        let reply = self.0.call(|port| Add(Some(port)), Some(TIMEOUT)).await.map_err(|error| error.to_string())?;
        Ok(reply.success_or("no reply")?)
    }

    async fn tell(&self) -> Outcome<()> {
        Ok(self.0.cast(Add(None)).map_err(|error| error.to_string())?)
    }
}

pub async fn new() -> Outcome<Address> {
    Ok(Address(Actor::spawn(None, Count, ()).await?.0))
}
