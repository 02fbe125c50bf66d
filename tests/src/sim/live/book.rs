//! The stored state of the act's actor, and the method that changes it.
//!
//! A book is a list to which each update adds a unique entry. So any stored value shows exactly which updates it has.

use super::actor::{Counter, WRITTEN, Work, count};
use super::history::{Entry, Event, Step};
use super::nodes::pass;
use super::witness;
use leasehold_sdk::live::{Later, Live, Stored};
use leasehold_sdk::{HookError, Method};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Replies with the last entry of the book.
pub const RECORD: Method<Counter, (Work, Style), Option<Entry>> = Method::new("record");

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Book {
    pub entries: Vec<Entry>,
    /// Zero, unless an update is to be rejected.
    weight: f64,
}

impl Book {
    pub fn read(json: &[u8]) -> Self {
        serde_json::from_slice(json).expect("the store has a book")
    }
}

/// The action of a call of [`RECORD`]. All but the first add two entries, with a pause between them.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Style {
    Reads,
    Writes,
    /// Returns the last entry as the text of an error.
    Fails,
    RepliesLater,
    /// Flushes between the entries.
    Flushes,
    /// Asks a witness between the entries.
    CallsOut,
    /// Cannot store the second entry, and ignores that error.
    Unstorable,
    /// Panics before the second entry.
    Panics,
}

/// The styles that leave the instance running.
pub const STYLES: [Style; 8] = [
    Style::Reads,
    Style::Writes,
    Style::Writes,
    Style::Fails,
    Style::RepliesLater,
    Style::Flushes,
    Style::CallsOut,
    Style::Unstorable,
];

impl Counter {
    const fn book(&mut self) -> &mut Stored<Book> {
        self.book.as_mut().expect("this key has a book")
    }

    pub fn last_entry(&self) -> Option<Entry> {
        self.book.as_ref()?.entries.last().copied()
    }

    /// Adds an entry to the book. See [`Event::Updated`].
    pub fn write(&mut self, completes: Option<Entry>, is_partial: bool) -> Result<Entry, HookError> {
        let entry = self.history.note(Event::Updated { instance: Some(self.instance), completes, is_partial });
        self.book().update(|book| book.entries.push(entry))?;
        Ok(entry)
    }
}

pub async fn record(me: &mut Live<Counter>, (work, style): (Work, Style)) -> Result<Later<Option<Entry>>, HookError> {
    me.note(Step::Call(work.sender, work.number));
    if style != Style::Reads {
        write_twice(me, work, style).await?;
    }
    if style == Style::Unstorable {
        // The call must fail all the same, so nobody may see this entry, which does not exist.
        return Ok(Later::ready(Some(Entry::MAX)));
    }
    show(me)?;
    count(me);

    let (history, last) = (me.history.clone(), me.last_entry());
    history.note(Event::Returned { call: (work.sender, work.number) });
    match (style, last) {
        (Style::Fails, Some(last)) => Err(last.to_string().into()),
        (Style::RepliesLater, _) => Ok(Later::new(async move {
            history.note(Event::Shown { way: "shown_by_later", last });
            Ok(last)
        })),
        _ => Ok(Later::ready(last)),
    }
}

async fn write_twice(me: &mut Live<Counter>, work: Work, style: Style) -> Result<(), HookError> {
    let is_partial = !matches!(style, Style::Flushes | Style::CallsOut);
    let first = me.write(None, is_partial)?;
    show(me)?;
    if style == Style::Flushes {
        me.book().flush().await?;
        me.history.note(Event::Shown { way: "shown_by_flush", last: Some(first) });
    } else if style == Style::CallsOut {
        witness::ask(me, work.number).await?;
    }

    pass(Duration::from_millis(work.millis)).await;
    match style {
        Style::Panics => {
            me.note(Step::Panics);
            panic!("asked to")
        }
        Style::Unstorable => drop(me.book().update(|book| book.weight = f64::NAN)),
        _ => return me.write(is_partial.then_some(first), false).map(drop),
    }
    Ok(())
}

/// Sends the last entry to the subscribers and the witnesses.
fn show(me: &mut Live<Counter>) -> Result<(), HookError> {
    me.publish(WRITTEN, me.last_entry());
    witness::tell_all(me)
}
