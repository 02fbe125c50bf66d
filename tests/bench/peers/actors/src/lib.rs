//! The interface through which every actor library gets the same [`loads`].

pub mod loads;

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;

pub type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Every library's ask has this timeout, which is Leasehold's default.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// The number of callers of a concurrent load.
pub const CALLERS: u64 = 64;

/// Gets a permit whenever a message has made its last hop.
pub static ARRIVED: Semaphore = Semaphore::const_new(0);

/// The method that an ask calls. Each adds one to the actor's count, and returns the count.
#[derive(Clone)]
pub enum Ask {
    Plain,
    /// It first awaits `yield_now`.
    Awaiting,
    /// It takes a text, which must not be empty.
    Text(String),
}

/// The address of an actor that counts its messages.
pub trait Counter: Clone + Send + Sync + 'static {
    fn ask(&self, ask: Ask) -> impl Future<Output = Outcome<u64>> + Send;

    /// Adds one.
    fn tell(&self) -> impl Future<Output = Outcome<()>> + Send;

    /// Starts a caller in the way that is usual for this library.
    fn spawn<T: Send + 'static>(caller: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        tokio::spawn(caller)
    }
}

/// A counter that passes messages on to another.
pub trait Relay: Counter {
    /// Sets the actor to which it passes them.
    fn link(&self, next: &Self) -> impl Future<Output = Outcome<()>> + Send;

    /// Tells it to add one, and to pass the message on this many more times. The last actor signals [`ARRIVED`].
    fn pass(&self, hops: u64) -> impl Future<Output = Outcome<()>> + Send;
}

/// An actor library in one process.
pub trait Library: Clone + Send + Sync + 'static {
    type Counter: Relay;

    /// Starts an actor.
    fn start(&self) -> impl Future<Output = Outcome<Self::Counter>> + Send;
}

/// A library that finds an actor by its name.
pub trait Registry: Library {
    fn start_named(&self, name: &str) -> impl Future<Output = Outcome<Self::Counter>> + Send;

    fn find(&self, name: &str) -> Outcome<Self::Counter>;
}

pub fn check(actual: u64, expected: u64) -> Outcome<()> {
    if actual == expected { Ok(()) } else { Err(format!("got {actual} in place of {expected}").into()) }
}

/// This program again, as the node that runs the actors. It is killed when this is dropped.
pub struct OtherNode(Child);

impl OtherNode {
    /// Starts the node, and returns the first line that it prints.
    pub fn start(arguments: &[&str]) -> Outcome<(Self, String)> {
        let mut command = Command::new(std::env::current_exe()?);
        let mut node = Self(command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?);
        let output = node.0.stdout.take().ok_or("the other node has no output")?;
        let line = BufReader::new(output).lines().next().ok_or("the other node has ended")??;
        Ok((node, line))
    }

    /// In the other node: prints that line, and waits until the first node has ended.
    pub async fn serve(line: &str) -> Outcome<()> {
        println!("{line}");
        tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await??;
        Ok(())
    }
}

impl Drop for OtherNode {
    fn drop(&mut self) {
        self.0.kill().and_then(|()| self.0.wait()).expect("the other node cannot be stopped");
    }
}
