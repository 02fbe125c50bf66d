//! The actor to which others send letters, each with the last entry of their book.

use super::actor::Counter;
use super::history::{Entry, Event, History};
use leasehold_actors::EngineHandle;
use leasehold_sdk::live::{Live, LiveActor, LiveActorBuilder, LiveContext};
use leasehold_sdk::{ActorOptions, HookError, Method};
use serde::{Deserialize, Serialize};
use std::future::{Ready, ready};
use std::sync::Arc;
use std::time::Duration;

/// The first shares its node with a sender, because it has the same key.
const WITNESSES: [&str; 2] = ["stored", "elsewhere"];

const READ: Method<Witness, Letter> = Method::new("read");

#[derive(Serialize, Deserialize)]
struct Letter {
    number: u64,
    last: Option<Entry>,
    is_ask: bool,
}

struct Witness {
    history: Arc<History>,
    instance: u64,
}

impl LiveActor for Witness {
    const NAME: &str = "witness";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        let history = Arc::clone(&*context.data::<Arc<History>>()?);
        Ok(Self { instance: history.note(Event::WitnessStarted), history })
    }
}

fn read(me: &mut Live<Witness>, Letter { number, last, is_ask }: Letter) -> Ready<Result<(), HookError>> {
    me.history.note(Event::Shown { way: if is_ask { "shown_by_call" } else { "shown_by_tell" }, last });
    me.history.note(Event::Received { letter: number, instance: me.instance });
    ready(Ok(()))
}

fn write_letter(sender: &Counter, witness: &'static str, is_ask: bool) -> Letter {
    let last = sender.last_entry();
    Letter { number: sender.history.note(Event::Sent { instance: sender.instance, witness, last }), last, is_ask }
}

/// Puts a letter for each witness into the outbox.
pub fn tell_all(me: &mut Live<Counter>) -> Result<(), HookError> {
    for witness in WITNESSES {
        let letter = write_letter(me, witness, false);
        me.tell(Witness::at(witness), READ, letter)?;
    }
    Ok(())
}

/// Sends a letter through the actor's client, to the witness that `choice` selects.
pub async fn ask(me: &mut Live<Counter>, choice: u64) -> Result<(), HookError> {
    let witness = WITNESSES[choice as usize % WITNESSES.len()];
    let letter = write_letter(me, witness, true);
    Ok(me.client().live(Witness::at(witness)).ask(READ, letter).await?)
}

pub fn register(engine: &EngineHandle, history: Arc<History>) {
    let mut options = ActorOptions::default();
    options.idle = Duration::from_secs(2);
    let builder = LiveActorBuilder::new(engine.clone()).options(options).data(history);
    builder.method(READ, read).start().expect("the actor is valid");
}
