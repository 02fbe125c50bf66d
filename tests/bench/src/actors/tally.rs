//! The actor of the benches. It counts its messages, and rejects one that comes twice or out of order.

use crate::BenchResult;
use crate::crew::{Crew, Door};
use crate::rig::{PATIENCE, Rig};
use futures::future::try_join_all;
use leasehold::RemoteWorker;
use leasehold_sdk::{DurableActor, HandlerError, Me, Method, Remind};
use leasehold_tests::harness::counted::Counter;
use std::ops::Range;
use std::time::Duration;

pub const SLOTS: u32 = 256;

/// The sends that are under way together.
const AT_ONCE: usize = 512;

/// The key that [`PASS_ON`] tells.
pub const RECEIVER: &str = "receiver";

#[derive(Default, serde::Serialize, serde::Deserialize)]
pub struct Tally {
    count: usize,
}

impl DurableActor for Tally {
    const NAME: &str = "tally";
}

/// Its argument is the number of earlier messages.
pub type Numbered = Method<Tally, usize>;

pub const ADD: Numbered = Method::new("add");
pub const ADD_PURE: Numbered = Method::new("add_pure");
pub const ADD_TOMORROW_TOO: Numbered = Method::new("add_tomorrow_too");
pub const PASS_ON: Numbered = Method::new("pass_on");

fn add_pure(me: &mut Me<Tally>, number: usize) -> Result<(), HandlerError> {
    if me.count != number {
        return Err(HandlerError::permanent("a message is out of order"));
    }
    me.count += 1;
    Ok(())
}

async fn add(me: &mut Me<Tally>, number: usize) -> Result<(), HandlerError> {
    add_pure(me, number)
}

fn add_tomorrow_too(me: &mut Me<Tally>, number: usize) -> Result<(), HandlerError> {
    me.remind("tomorrow", Remind::After(Duration::from_hours(24)), ADD, number + 1);
    add_pure(me, number)
}

fn pass_on(me: &mut Me<Tally>, number: usize) -> Result<(), HandlerError> {
    me.tell(Tally::at(RECEIVER), ADD_PURE, number);
    add_pure(me, number)
}

/// Starts a worker behind the door, or without one in the node.
pub async fn crew(rig: &Rig, door: Option<&Door>) -> BenchResult<Crew> {
    if let Some(door) = door {
        let worker = RemoteWorker::new(&door.url(), None)?.slots(SLOTS);
        return Crew::remote(worker.method(ADD, add).pure_method(ADD_PURE, add_pure));
    }
    local_crew(rig, SLOTS).await
}

/// Starts a worker in the node.
pub async fn local_crew(rig: &Rig, slots: u32) -> BenchResult<Crew> {
    let worker = rig.worker(slots).method(ADD, add).pure_method(ADD_PURE, add_pure);
    Ok(Crew::Local(worker.pure_method(ADD_TOMORROW_TOO, add_tomorrow_too).pure_method(PASS_ON, pass_on).start().await?))
}

/// Tells one message for each number, in order. `message` returns its key, its method and its argument.
pub async fn tell(
    rig: &Rig,
    numbers: Range<usize>,
    message: impl Fn(usize) -> (String, Numbered, usize),
) -> BenchResult<()> {
    let client = rig.node.client();
    for first in numbers.clone().step_by(AT_ONCE) {
        let mut tells = Vec::new();
        for number in first..numbers.end.min(first + AT_ONCE) {
            let (key, method, argument) = message(number);
            tells.push(client.durable(Tally::at(key)).tell(method, argument));
        }
        try_join_all(tells).await?;
    }
    Ok(())
}

/// Waits until so many ends are stored since the counts were last taken.
pub async fn ended(counter: &Counter, count: usize) -> BenchResult<()> {
    Ok(tokio::time::timeout(PATIENCE, counter.until(|traffic| traffic.ended >= count)).await?)
}

/// Fails unless a key has counted so many messages.
pub async fn verify(rig: &Rig, key: &str, count: usize) -> BenchResult<()> {
    let counted = rig.node.client().durable(Tally::at(key)).state().await?.count;
    if counted == count { Ok(()) } else { Err(format!("{key} has counted {counted} of {count} messages").into()) }
}
