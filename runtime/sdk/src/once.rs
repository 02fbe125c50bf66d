//! Remembers the warnings of this process, so that each is logged once.

use parking_lot::Mutex;
use std::collections::BTreeSet;

/// The most warnings that are remembered. Later ones are logged each time.
const WARNINGS_MAX: usize = 1024;

static LOGGED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

/// Returns true unless this warning was logged before.
pub(crate) fn is_new(warning: &str) -> bool {
    let mut logged = LOGGED.lock();
    let is_new = !logged.contains(warning);
    if is_new && logged.len() < WARNINGS_MAX {
        logged.insert(warning.to_owned());
    }
    is_new
}
