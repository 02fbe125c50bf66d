//! The callers, subscribers and operators of the act, which write what they see into the history.

use super::actor::{ADD, COUNTED, Counter, PANIC, STOP, STORED_KEYS, WRITTEN, Work};
use super::book::{Book, RECORD, STYLES, Style};
use super::history::{Answer, Event, History};
use super::nodes::pass;
use leasehold_actors::EngineHandle;
use leasehold_actors::apps::live::hold;
use leasehold_contract::{EngineResult, JsonText, PutActor, ReadActor, Streams};
use leasehold_generators::Dice;
use leasehold_sdk::Client;
use leasehold_sdk::live::{LiveActor, LiveError, LiveHandle, LiveValue, Subscriber, Topic};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The time of a rare slow method, for which no earlier reply may wait.
const SLOW_MS: u64 = 3000;

/// The attempts of an operator to edit a book that its actor keeps changing.
const EDITS: u32 = 5;

/// One node's way to the actor of one key.
pub struct Caller {
    counter: LiveHandle<Counter>,
    history: Arc<History>,
    key: &'static str,
}

impl Caller {
    pub fn new(client: &Client, history: Arc<History>, key: &'static str) -> Self {
        Self { counter: client.live(Counter::at(key)), history, key }
    }

    /// Sends calls one after another, and sometimes makes the actor stop or panic.
    pub async fn send(self, sender: usize, seed: u64, calm: CancellationToken) {
        let dice = std::sync::Mutex::new(Dice::new(seed));
        let below = |count| dice.lock().expect("dice do not panic").below(count);
        for number in 0.. {
            // Some pauses are longer than the idle time.
            let pause = if below(10) == 0 { 6000 } else { 900 };
            if calm.run_until_cancelled(pass(Duration::from_millis(below(pause)))).await.is_none() {
                return;
            }

            let is_stored = STORED_KEYS.contains(&self.key);
            let millis = match is_stored {
                true if below(60) == 0 => SLOW_MS,
                true => below(3) * below(60),
                false => below(3) * below(200),
            };
            let (work, is_ask) = (Work { sender, number, millis }, below(3) == 0 || is_stored && below(2) == 0);
            match below(40) {
                // These may be lost. The history shows what they have caused.
                0 => drop(self.counter.tell(STOP, ()).await),
                1 if is_stored => self.call(work, Style::Panics, is_ask).await,
                1 => drop(self.counter.tell(PANIC, ()).await),
                _ => self.call(work, STYLES[below(STYLES.len() as u64) as usize], is_ask).await,
            }
        }
    }

    /// Makes one call. The style matters only to an actor with a book.
    pub async fn call(&self, work: Work, style: Style, is_ask: bool) {
        let result = match (STORED_KEYS.contains(&self.key), is_ask) {
            (true, true) => self.ask_to_record(work, style).await,
            (true, false) => self.counter.tell(RECORD, (work, style)).await,
            (false, true) => self.counter.ask(ADD, work).await,
            (false, false) => self.counter.tell(ADD, work).await,
        };
        let answer = match result {
            Ok(()) if is_ask => Answer::Replied,
            Ok(()) => Answer::Accepted,
            Err(LiveError::NotRun(_)) => Answer::NotRun,
            Err(_) => Answer::Unknown,
        };
        self.history.note(Event::Answered { key: self.key, call: (work.sender, work.number), answer });
    }

    async fn ask_to_record(&self, work: Work, style: Style) -> Result<(), LiveError> {
        let (way, last) = match self.counter.ask(RECORD, (work, style)).await {
            Ok(last) => ("shown_by_reply", last),
            Err(LiveError::Failed(text)) if style == Style::Fails && text.parse::<u64>().is_ok() => {
                ("shown_by_error", text.parse().ok())
            }
            Err(error) => return Err(error),
        };
        self.history.note(Event::Shown { way, last });
        Ok(())
    }

    async fn subscribe<T: LiveValue + Clone>(&self, topic: Topic<Counter, T>) -> Subscriber<T> {
        loop {
            match self.counter.subscribe(topic).await {
                Ok(subscriber) => return subscriber,
                Err(_) => pass(Duration::from_secs(1)).await,
            }
        }
    }

    /// Follows the count of calls.
    pub async fn listen(self, node: usize) {
        let mut subscriber = self.subscribe(COUNTED).await;
        while let Some(item) = subscriber.next().await {
            self.history.note(Event::Heard { key: self.key, node, item: item.ok() });
        }
    }

    /// Follows the entries of the book.
    pub async fn read_along(self) {
        let mut subscriber = self.subscribe(WRITTEN).await;
        while let Some(item) = subscriber.next().await {
            if let Ok(last) = item {
                self.history.note(Event::Shown { way: "shown_by_item", last });
            }
        }
    }

    /// Stops the actor as an operator does. That may fail, and the history shows what it has caused.
    pub async fn stop(self, engine: EngineHandle) {
        drop(hold(&engine, Counter::NAME, self.key).await);
    }

    /// Adds an entry to the stored book as an operator does.
    pub async fn edit(self, engine: EngineHandle) {
        for _ in 0..EDITS {
            if self.try_edit(&engine).await.is_ok() {
                return;
            }
        }
    }

    async fn try_edit(&self, engine: &EngineHandle) -> EngineResult<()> {
        let stored = engine.read_actor(ReadActor::new(Counter::NAME, self.key)).await?;
        let Some(json) = stored.state else { return Ok(()) };
        let mut book = Book::read(json.bytes());
        self.history.note(Event::Shown { way: "shown_to_operator", last: book.entries.last().copied() });

        book.entries.push(self.history.note(Event::Updated { instance: None, completes: None, is_partial: false }));
        let json = JsonText::new(serde_json::to_vec(&book).expect("a book is JSON")).expect("serde writes JSON");
        let mut put = PutActor::new(Counter::NAME, self.key, json);
        (put.if_version, put.schema) = (stored.version, stored.schema);
        engine.put_actor(put).await.map(drop)
    }
}
