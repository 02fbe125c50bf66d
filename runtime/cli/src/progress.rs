//! Shows the progress of long work on a terminal, in one line that the next output erases.

use crate::table::printable;
use parking_lot::Mutex;
use std::io::{IsTerminal, Write, stderr};
use std::time::Duration;
use tokio::time::Instant;

const ERASE: &str = "\r\x1b[K";

/// A longer line would wrap on a narrow terminal, and could not be erased.
const CHARS_MAX: usize = 76;

const BAR_CHARS: u64 = 20;

const REDRAW_AFTER: Duration = Duration::from_millis(100);

/// The time at which the line on the terminal was drawn.
static DRAWN: Mutex<Option<Instant>> = Mutex::new(None);

/// Returns true if progress is shown. Otherwise a command may write a line to its log now and then.
pub(crate) fn is_shown() -> bool {
    stderr().is_terminal() && std::env::var_os("TERM").is_none_or(|name| name != "dumb")
}

/// Replaces the line.
pub(crate) fn show(text: &str) {
    let mut drawn = DRAWN.lock();
    if drawn.is_none_or(|at| at.elapsed() >= REDRAW_AFTER) && is_shown() {
        drop(write!(stderr(), "{ERASE}{}", printable(text).chars().take(CHARS_MAX).collect::<String>()));
        *drawn = Some(Instant::now());
    }
}

/// Replaces the line by a bar and a text.
pub(crate) fn show_share(done: u64, all: u64, text: &str) {
    show(&format!("{}  {text}", bar(done, all)));
}

fn bar(done: u64, all: u64) -> String {
    let full = (done.min(all).saturating_mul(BAR_CHARS) / all.max(1)) as usize;
    format!("[{}{}] {done} of {all}", "#".repeat(full), "-".repeat(BAR_CHARS as usize - full))
}

/// Erases the line, if there is one.
pub(crate) fn erase() {
    if DRAWN.lock().take().is_some() {
        drop(write!(stderr(), "{ERASE}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bar_is_full_only_at_the_end_and_never_longer() {
        assert_eq!(bar(999, 1000), "[###################-] 999 of 1000");
        assert_eq!(bar(7, 5), "[####################] 7 of 5");
        assert_eq!(bar(0, 0), "[--------------------] 0 of 0");
    }
}
