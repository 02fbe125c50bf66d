//! The loads that every actor library gets. Each checks every reply, and prints `figure NAME VALUE`.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

pub type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Every library's ask has this timeout, which is Leasehold's default.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// The number of callers of a concurrent load. Each has its own actor.
pub const CALLERS: u64 = 64;

const LOAD_TIME: Duration = Duration::from_millis(500);
const NEW_ACTORS: u64 = 50_000;

/// Every so many tells are followed by an ask, which keeps an unbounded mailbox from growing.
const TELLS_IN_A_ROW: u64 = 499;

/// The address of an actor that counts its messages.
pub trait Counter: Send + Sync + 'static {
    /// Adds one, and returns the count.
    fn ask(&self) -> impl Future<Output = Outcome<u64>> + Send;

    /// Adds one.
    fn tell(&self) -> impl Future<Output = Outcome<()>> + Send;

    /// Starts a caller in the way that is usual for this library.
    fn spawn<T: Send + 'static>(caller: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        tokio::spawn(caller)
    }
}

/// Runs the loads within one process. `new` returns the address of a new actor.
pub async fn measure<C, F>(new: impl Fn() -> F + Send + Sync + 'static) -> Outcome<()>
where
    C: Counter,
    F: Future<Output = Outcome<C>> + Send,
{
    // The main thread is not one of Tokio's workers, so each of its calls would wait for another thread.
    C::spawn(async move {
        println!("figure ask {}", asks(vec![new().await?]).await?);
        let mut counters = Vec::new();
        for _ in 0..CALLERS {
            counters.push(new().await?);
        }
        println!("figure asks {}", asks(counters).await?);
        println!("figure tell {}", tells(new().await?).await?);

        let started = start(NEW_ACTORS, &new).await?;
        println!("figure new {}", NEW_ACTORS as f64 / started.seconds);
        println!("figure idle {}", started.bytes / NEW_ACTORS);
        Ok(())
    })
    .await?
}

/// Returns the rate of asks, with one caller for each actor.
pub async fn asks<C: Counter>(counters: Vec<C>) -> Outcome<f64> {
    let began = Instant::now();
    let call = |counter: C| {
        C::spawn(async move {
            let mut count = 0;
            while began.elapsed() < LOAD_TIME {
                for _ in 0..100 {
                    count += 1;
                    check(counter.ask().await?, count)?;
                }
            }
            Outcome::Ok(count)
        })
    };

    let mut total = 0;
    for caller in counters.into_iter().map(call).collect::<Vec<_>>() {
        total += caller.await??;
    }
    Ok(total as f64 / began.elapsed().as_secs_f64())
}

async fn tells(counter: impl Counter) -> Outcome<f64> {
    let (began, mut count) = (Instant::now(), 0);
    while began.elapsed() < LOAD_TIME {
        for _ in 0..TELLS_IN_A_ROW {
            counter.tell().await?;
        }
        count += TELLS_IN_A_ROW + 1;
        check(counter.ask().await?, count)?;
    }
    Ok(count as f64 / began.elapsed().as_secs_f64())
}

/// Actors that have each answered one ask.
pub struct Started<C> {
    pub seconds: f64,
    /// The growth of the process's resident memory, which includes their addresses.
    pub bytes: u64,
    /// Most libraries stop an actor when its last address is dropped.
    pub counters: Vec<C>,
}

/// Starts actors one after the other.
pub async fn start<C: Counter, F>(count: u64, new: &(impl Fn() -> F + Sync)) -> Outcome<Started<C>>
where
    F: Future<Output = Outcome<C>> + Send,
{
    let (before, began) = (resident_bytes()?, Instant::now());
    let mut counters = Vec::new();
    for _ in 0..count {
        let counter = new().await?;
        check(counter.ask().await?, 1)?;
        counters.push(counter);
    }
    Ok(Started { seconds: began.elapsed().as_secs_f64(), bytes: resident_bytes()? - before, counters })
}

pub fn check(actual: u64, expected: u64) -> Outcome<()> {
    if actual == expected { Ok(()) } else { Err(format!("got {actual} in place of {expected}").into()) }
}

fn resident_bytes() -> Outcome<u64> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let kib = status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.strip_suffix("kB"));
    Ok(kib.ok_or("/proc/self/status has no VmRSS")?.trim().parse::<u64>()? * 1024)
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
