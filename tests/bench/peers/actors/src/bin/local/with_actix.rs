//! actix, which by default runs its actors and their callers on one thread.

use actix::{Actor, ActorFutureExt, Addr, AtomicResponse, Context, Handler, Message, WrapFuture};
use actors::{ARRIVED, Ask, Counter, Library, Outcome, Relay, TIMEOUT};
use tokio::task::JoinHandle;

#[derive(Default)]
struct Count {
    count: u64,
    next: Option<Addr<Count>>,
}

impl Actor for Count {
    type Context = Context<Self>;
}

/// Adds one, after it has checked the text if there is one.
struct Add(Option<String>);
struct AddAwaiting;
struct Link(Addr<Count>);
struct Pass(u64);

impl Message for Add {
    type Result = u64;
}

impl Message for AddAwaiting {
    type Result = u64;
}

impl Message for Link {
    type Result = ();
}

impl Message for Pass {
    type Result = ();
}

impl Handler<Add> for Count {
    type Result = u64;

    fn handle(&mut self, Add(text): Add, _: &mut Context<Self>) -> u64 {
        self.count += u64::from(text.is_none_or(|text| !text.is_empty()));
        self.count
    }
}

impl Handler<AddAwaiting> for Count {
    /// Like the other libraries, it handles no other message while it waits.
    type Result = AtomicResponse<Self, u64>;

    fn handle(&mut self, _: AddAwaiting, _: &mut Context<Self>) -> Self::Result {
        let add = |(), me: &mut Self, context: &mut Context<Self>| Handler::<Add>::handle(me, Add(None), context);
        AtomicResponse::new(Box::pin(tokio::task::yield_now().into_actor(self).map(add)))
    }
}

impl Handler<Link> for Count {
    type Result = ();

    fn handle(&mut self, Link(next): Link, _: &mut Context<Self>) {
        self.next = Some(next);
    }
}

impl Handler<Pass> for Count {
    type Result = ();

    fn handle(&mut self, Pass(hops): Pass, _: &mut Context<Self>) {
        self.count += 1;
        match hops {
            0 => ARRIVED.add_permits(1),
            _ => self.next.as_ref().expect("it has a link").do_send(Pass(hops - 1)),
        }
    }
}

#[derive(Clone)]
pub struct Address(Addr<Count>);

impl Counter for Address {
    async fn ask(&self, ask: Ask) -> Outcome<u64> {
        Ok(match ask {
            Ask::Plain => self.0.send(Add(None)).timeout(TIMEOUT).await?,
            Ask::Awaiting => self.0.send(AddAwaiting).timeout(TIMEOUT).await?,
            Ask::Text(text) => self.0.send(Add(Some(text))).timeout(TIMEOUT).await?,
        })
    }

    async fn tell(&self) -> Outcome<()> {
        self.0.do_send(Add(None));
        Ok(())
    }

    fn spawn<T: Send + 'static>(caller: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        actix::spawn(caller)
    }
}

impl Relay for Address {
    async fn link(&self, next: &Self) -> Outcome<()> {
        Ok(self.0.send(Link(next.0.clone())).await?)
    }

    async fn pass(&self, hops: u64) -> Outcome<()> {
        self.0.do_send(Pass(hops));
        Ok(())
    }
}

#[derive(Clone)]
pub struct Actix;

impl Library for Actix {
    type Counter = Address;

    async fn start(&self) -> Outcome<Address> {
        Ok(Address(Count::default().start()))
    }
}
