//! A Tokio task that reads a channel. It has no supervision and no timeouts, and shows the cost of the runtime alone.

use actors::{Counter, Outcome};
use tokio::sync::{mpsc, oneshot};

pub struct Address(mpsc::Sender<Option<oneshot::Sender<u64>>>);

impl Counter for Address {
    async fn ask(&self) -> Outcome<u64> {
        let (port, reply) = oneshot::channel();
        self.0.send(Some(port)).await?;
        Ok(reply.await?)
    }

    async fn tell(&self) -> Outcome<()> {
        Ok(self.0.send(None).await?)
    }
}

pub async fn new() -> Outcome<Address> {
    let (sender, mut ports) = mpsc::channel::<Option<oneshot::Sender<u64>>>(1024);
    tokio::spawn(async move {
        let mut count = 0;
        while let Some(port) = ports.recv().await {
            count += 1;
            port.map_or(Ok(()), |port| port.send(count)).expect("the caller waits");
        }
    });
    Ok(Address(sender))
}
