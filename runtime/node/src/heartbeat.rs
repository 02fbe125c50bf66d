//! Runs a node's heartbeats on a thread of their own, so that load cannot delay them.

use leasehold_actors::EngineHandle;
use std::io;
use tokio::runtime::{Builder, Handle};
use tokio::sync::oneshot;

/// The thread. It ends when this value is dropped.
pub(crate) struct HeartbeatThread {
    pub runtime: Handle,
    running: oneshot::Sender<()>,
}

impl HeartbeatThread {
    pub async fn start() -> io::Result<Self> {
        let (running, ended) = oneshot::channel();
        let (reply, handle) = oneshot::channel();
        // The thread builds the runtime, because a runtime must not be dropped inside another.
        let run = move || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => runtime.block_on(async {
                drop(reply.send(Ok(Handle::current())));
                let _ = ended.await;
            }),
            Err(error) => drop(reply.send(Err(error))),
        };
        std::thread::Builder::new().name("heartbeat".to_owned()).spawn(run)?;
        Ok(Self { runtime: handle.await.map_err(io::Error::other)??, running })
    }

    /// Keeps the thread until the node or the caller's runtime has ended.
    pub fn follow(self, engine: &EngineHandle) {
        let ended = engine.ended();
        tokio::spawn(async move {
            ended.await;
            drop(self.running);
        });
    }
}
