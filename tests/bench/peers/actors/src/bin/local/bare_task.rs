//! A Tokio task that reads a channel. It has no supervision and no timeouts, and shows the cost of the runtime alone.

use actors::{ARRIVED, Ask, Counter, Library, Outcome, Relay};
use tokio::sync::{mpsc, oneshot};

enum Message {
    Ask(Ask, oneshot::Sender<u64>),
    Tell,
    Link(Address),
    Pass(u64),
}

#[derive(Clone)]
pub struct Address(mpsc::Sender<Message>);

impl Address {
    async fn send(&self, message: Message) -> Outcome<()> {
        Ok(self.0.send(message).await.map_err(|error| error.to_string())?)
    }
}

impl Counter for Address {
    async fn ask(&self, ask: Ask) -> Outcome<u64> {
        let (port, reply) = oneshot::channel();
        self.send(Message::Ask(ask, port)).await?;
        Ok(reply.await?)
    }

    async fn tell(&self) -> Outcome<()> {
        self.send(Message::Tell).await
    }
}

impl Relay for Address {
    async fn link(&self, next: &Self) -> Outcome<()> {
        self.send(Message::Link(next.clone())).await
    }

    async fn pass(&self, hops: u64) -> Outcome<()> {
        self.send(Message::Pass(hops)).await
    }
}

async fn serve(mut messages: mpsc::Receiver<Message>) -> Outcome<()> {
    let (mut count, mut next) = (0, None);
    while let Some(message) = messages.recv().await {
        count += u64::from(!matches!(message, Message::Link(_)));
        match message {
            Message::Ask(ask, port) => {
                match ask {
                    Ask::Plain => {}
                    Ask::Awaiting => tokio::task::yield_now().await,
                    Ask::Text(text) => assert!(!text.is_empty()),
                }
                port.send(count).map_err(|_| "the caller has left")?;
            }
            Message::Tell => {}
            Message::Link(address) => next = Some(address),
            Message::Pass(0) => ARRIVED.add_permits(1),
            Message::Pass(hops) => next.as_ref().ok_or("it has no link")?.pass(hops - 1).await?,
        }
    }
    Ok(())
}

#[derive(Clone)]
pub struct BareTask;

impl Library for BareTask {
    type Counter = Address;

    async fn start(&self) -> Outcome<Address> {
        let (sender, messages) = mpsc::channel(1024);
        tokio::spawn(async { serve(messages).await.expect("a task has failed") });
        Ok(Address(sender))
    }
}
