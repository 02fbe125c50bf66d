//! ractor, without its tracing spans.

use actors::{ARRIVED, Ask, Counter, Library, Outcome, Registry, Relay, TIMEOUT};
use ractor::{Actor, ActorRef, RpcReplyPort};

struct Count;

#[derive(Default)]
struct State {
    count: u64,
    next: Option<ActorRef<Message>>,
}

enum Message {
    Ask(Ask, RpcReplyPort<u64>),
    Tell,
    Link(ActorRef<Message>),
    Pass(u64),
}

impl Actor for Count {
    type Msg = Message;
    type State = State;
    type Arguments = ();

    async fn pre_start(&self, _: ActorRef<Message>, (): ()) -> Outcome<State> {
        Ok(State::default())
    }

    async fn handle(&self, _: ActorRef<Message>, message: Message, state: &mut State) -> Outcome<()> {
        state.count += u64::from(!matches!(message, Message::Link(_)));
        match message {
            Message::Ask(ask, port) => {
                match ask {
                    Ask::Plain => {}
                    Ask::Awaiting => tokio::task::yield_now().await,
                    Ask::Text(text) => assert!(!text.is_empty()),
                }
                port.send(state.count)?;
            }
            Message::Tell => {}
            Message::Link(next) => state.next = Some(next),
            Message::Pass(0) => ARRIVED.add_permits(1),
            Message::Pass(hops) => cast(state.next.as_ref().ok_or("it has no link")?, Message::Pass(hops - 1))?,
        }
        Ok(())
    }
}

fn cast(actor: &ActorRef<Message>, message: Message) -> Outcome<()> {
    Ok(actor.cast(message).map_err(|error| error.to_string())?)
}

#[derive(Clone)]
pub struct Address(ActorRef<Message>);

impl Counter for Address {
    async fn ask(&self, ask: Ask) -> Outcome<u64> {
        let reply = self.0.call(|port| Message::Ask(ask, port), Some(TIMEOUT)).await;
        Ok(reply.map_err(|error| error.to_string())?.success_or("no reply")?)
    }

    async fn tell(&self) -> Outcome<()> {
        cast(&self.0, Message::Tell)
    }
}

impl Relay for Address {
    async fn link(&self, next: &Self) -> Outcome<()> {
        cast(&self.0, Message::Link(next.0.clone()))
    }

    async fn pass(&self, hops: u64) -> Outcome<()> {
        cast(&self.0, Message::Pass(hops))
    }
}

#[derive(Clone)]
pub struct Ractor;

impl Library for Ractor {
    type Counter = Address;

    async fn start(&self) -> Outcome<Address> {
        Ok(Address(Actor::spawn(None, Count, ()).await?.0))
    }
}

impl Registry for Ractor {
    async fn start_named(&self, name: &str) -> Outcome<Address> {
        Ok(Address(Actor::spawn(Some(name.to_owned()), Count, ()).await?.0))
    }

    fn find(&self, name: &str) -> Outcome<Address> {
        Ok(Address(ActorRef::where_is(name).ok_or("no actor has this name")?))
    }
}
