//! The measurements that the Rust programs of Leasehold, apalis and Restate share.
//!
//! Arguments, output and methods are those of the scripts, which `measure.js` describes.

use futures::future::try_join_all;
use rand::distr::{Alphanumeric, SampleString};
use serde::{Deserialize, Serialize};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// The bench runs Leasehold with the same allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

pub type Outcome<T> = Result<T, Box<dyn std::error::Error + Send + Sync>>;

const PAYLOAD_BYTES: usize = 1024;
const WARM_UP: usize = 5000;
const BULK: usize = 500;
const BULK_CALLERS: usize = 4;

pub const CALLERS: usize = 16;

/// No call starts after these times.
pub const WARM_CALLS_FOR: Duration = Duration::from_secs(1);
pub const CALLS_FOR: Duration = Duration::from_millis(1500);

/// The arguments of a program.
pub struct Args {
    pub fastest: bool,
    /// With `fastest`: keep the task locks and the events, which Leasehold cannot turn off.
    pub locking: bool,
    pub count: usize,
    pub address: String,
    figures: String,
}

impl Args {
    pub fn read() -> Outcome<Self> {
        let words: Vec<_> = std::env::args().skip(1).collect();
        let [setting, count, figures, address] = <[String; 4]>::try_from(words)
            .map_err(|_| "expected the arguments default|fastest|locking COUNT FIGURES ADDRESS")?;
        let locking = setting == "locking";
        Ok(Self { fastest: locking || setting == "fastest", locking, count: count.parse()?, address, figures })
    }

    pub fn wants(&self, figure: &str) -> bool {
        self.figures.split(',').any(|name| name == figure)
    }

    /// Returns the most jobs or calls before the clock starts.
    pub fn warm_up(&self) -> usize {
        self.count.min(WARM_UP)
    }
}

#[derive(Clone, Deserialize, Serialize)]
pub struct Payload {
    text: String,
}

impl Payload {
    /// Returns random text of 1 KiB.
    pub fn random() -> Self {
        Self { text: Alphanumeric.sample_string(&mut rand::rng(), PAYLOAD_BYTES) }
    }

    /// Fails unless the payload has arrived whole.
    pub fn check(&self) -> Outcome<()> {
        expect("bytes in a payload", self.text.len(), PAYLOAD_BYTES)
    }
}

/// The result of one measurement.
pub struct Figure {
    pub finished: usize,
    pub time: Duration,
    pub is_cut: bool,
}

impl Figure {
    /// Returns the figure of work that has just ended.
    pub fn since(began: Instant, finished: usize) -> Self {
        Self { finished, time: began.elapsed(), is_cut: false }
    }

    /// Prints the line that the bench reads. Check the store first.
    pub fn print(&self, name: &str) {
        let end = if self.is_cut { "cut" } else { "whole" };
        println!("figure {name} {} {} {end}", self.finished, self.time.as_secs_f64());
    }
}

/// Fails unless a count is the expected one.
pub fn expect(what: &str, found: usize, expected: usize) -> Outcome<()> {
    if found == expected { Ok(()) } else { Err(format!("{what}: found {found}, expected {expected}").into()) }
}

/// Submits 500 jobs a call from four callers.
pub async fn bulk<F>(count: usize, submit: impl Fn(Vec<Payload>) -> F + Clone + Send + 'static) -> Outcome<Figure>
where
    F: Future<Output = Outcome<()>> + Send,
{
    let mut shares = vec![Vec::new(); BULK_CALLERS];
    for (call, first) in (0..count).step_by(BULK).enumerate() {
        let payloads: Vec<_> = (first..count.min(first + BULK)).map(|_| Payload::random()).collect();
        shares[call % BULK_CALLERS].push(payloads);
    }

    let began = Instant::now();
    let callers = shares.into_iter().map(|share| {
        let submit = submit.clone();
        tokio::spawn(async move {
            for payloads in share {
                submit(payloads).await?;
            }
            Outcome::Ok(())
        })
    });
    try_join_all(callers).await?.into_iter().collect::<Outcome<()>>()?;
    Ok(Figure::since(began, count))
}

/// Makes calls from several callers, each with one open at a time. No call starts after `time`.
pub async fn calls(
    most: usize,
    time: Duration,
    callers: usize,
    call: impl AsyncFn(&Payload) -> Outcome<()>,
) -> Outcome<Figure> {
    let (began, started) = (Instant::now(), AtomicUsize::new(0));
    let caller = |_| async {
        let payload = Payload::random();
        while began.elapsed() < time && started.fetch_add(1, Ordering::Relaxed) < most {
            call(&payload).await?;
        }
        Outcome::Ok(())
    };
    try_join_all((0..callers).map(caller)).await?;
    Ok(Figure::since(began, started.into_inner().min(most)))
}

/// Measures calls after a second of the same. Also returns the number of all calls.
pub async fn warm_calls(args: &Args, call: impl AsyncFn(&Payload) -> Outcome<()>) -> Outcome<(Figure, usize)> {
    let warm = calls(args.warm_up(), WARM_CALLS_FOR, CALLERS, &call).await?;
    let figure = calls(args.count, CALLS_FOR, CALLERS, &call).await?;
    let all = warm.finished + figure.finished;
    Ok((figure, all))
}
