//! kameo, with its default mailbox.

use actors::{ARRIVED, Ask, Counter, Library, Outcome, Registry, Relay, TIMEOUT};
use kameo::error::Infallible;
use kameo::prelude::{Actor, ActorRef, Context, Message, Spawn};

#[derive(Default)]
struct Count {
    count: u64,
    next: Option<ActorRef<Count>>,
}

impl Actor for Count {
    type Args = Self;
    type Error = Infallible;

    async fn on_start(count: Self, _: ActorRef<Self>) -> Result<Self, Infallible> {
        Ok(count)
    }
}

struct Add;
struct AddAwaiting;
struct AddText(String);
struct Link(ActorRef<Count>);
struct Pass(u64);

impl Message<Add> for Count {
    type Reply = u64;

    async fn handle(&mut self, Add: Add, _: &mut Context<Self, u64>) -> u64 {
        self.count += 1;
        self.count
    }
}

impl Message<AddAwaiting> for Count {
    type Reply = u64;

    async fn handle(&mut self, _: AddAwaiting, _: &mut Context<Self, u64>) -> u64 {
        tokio::task::yield_now().await;
        self.count += 1;
        self.count
    }
}

impl Message<AddText> for Count {
    type Reply = u64;

    async fn handle(&mut self, AddText(text): AddText, _: &mut Context<Self, u64>) -> u64 {
        self.count += u64::from(!text.is_empty());
        self.count
    }
}

impl Message<Link> for Count {
    type Reply = ();

    async fn handle(&mut self, Link(next): Link, _: &mut Context<Self, ()>) {
        self.next = Some(next);
    }
}

impl Message<Pass> for Count {
    type Reply = ();

    async fn handle(&mut self, Pass(hops): Pass, _: &mut Context<Self, ()>) {
        self.count += 1;
        match hops {
            0 => ARRIVED.add_permits(1),
            _ => assert!(self.next.as_ref().expect("it has a link").tell(Pass(hops - 1)).await.is_ok()),
        }
    }
}

#[derive(Clone)]
pub struct Address(ActorRef<Count>);

impl Counter for Address {
    async fn ask(&self, ask: Ask) -> Outcome<u64> {
        Ok(match ask {
            Ask::Plain => self.0.ask(Add).reply_timeout(TIMEOUT).await.map_err(text)?,
            Ask::Awaiting => self.0.ask(AddAwaiting).reply_timeout(TIMEOUT).await.map_err(text)?,
            Ask::Text(argument) => self.0.ask(AddText(argument)).reply_timeout(TIMEOUT).await.map_err(text)?,
        })
    }

    async fn tell(&self) -> Outcome<()> {
        Ok(self.0.tell(Add).await.map_err(text)?)
    }
}

impl Relay for Address {
    async fn link(&self, next: &Self) -> Outcome<()> {
        Ok(self.0.ask(Link(next.0.clone())).await.map_err(text)?)
    }

    async fn pass(&self, hops: u64) -> Outcome<()> {
        Ok(self.0.tell(Pass(hops)).await.map_err(text)?)
    }
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

#[derive(Clone)]
pub struct Kameo;

impl Library for Kameo {
    type Counter = Address;

    async fn start(&self) -> Outcome<Address> {
        Ok(Address(Count::spawn(Count::default())))
    }
}

impl Registry for Kameo {
    async fn start_named(&self, name: &str) -> Outcome<Address> {
        let address = self.start().await?;
        address.0.register(name.to_owned())?;
        Ok(address)
    }

    fn find(&self, name: &str) -> Outcome<Address> {
        Ok(Address(ActorRef::lookup(name)?.ok_or("no actor has this name")?))
    }
}
