//! actix, which by default runs its actors and their callers on one thread.

use actix::{Actor, Addr, Context, Handler, Message};
use actors::{Counter, Outcome, TIMEOUT};
use tokio::task::JoinHandle;

struct Count(u64);

impl Actor for Count {
    type Context = Context<Self>;
}

struct Add;

impl Message for Add {
    type Result = u64;
}

impl Handler<Add> for Count {
    type Result = u64;

    fn handle(&mut self, Add: Add, _: &mut Context<Self>) -> u64 {
        self.0 += 1;
        self.0
    }
}

pub struct Address(Addr<Count>);

impl Counter for Address {
    async fn ask(&self) -> Outcome<u64> {
        Ok(self.0.send(Add).timeout(TIMEOUT).await?)
    }

    async fn tell(&self) -> Outcome<()> {
        self.0.do_send(Add);
        Ok(())
    }

    fn spawn<T: Send + 'static>(caller: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        actix::spawn(caller)
    }
}

pub async fn new() -> Outcome<Address> {
    Ok(Address(Count(0).start()))
}
