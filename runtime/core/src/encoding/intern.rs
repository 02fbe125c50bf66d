//! Lets a received error or outcome be deserialised although it has `&'static str` fields, such as the name of an
//! operation. Each distinct string is leaked once, and then reused.

use parking_lot::Mutex;
use std::collections::BTreeSet;

/// The engine has about 150 such strings. The limits bound the memory that a faulty server can take.
const WORDS_MAX: usize = 4096;
const BYTES_MAX: usize = 128;

/// Returns a copy of `word` that lives as long as the process, or `unknown` beyond the limits.
pub fn intern(word: &str) -> &'static str {
    static WORDS: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());
    keep(&mut WORDS.lock(), word)
}

/// Returns the set's copy of `word`, and adds one first if the limits allow that.
fn keep(words: &mut BTreeSet<&'static str>, word: &str) -> &'static str {
    if !words.contains(word) && words.len() < WORDS_MAX && word.len() <= BYTES_MAX {
        words.insert(word.to_owned().leak());
    }
    words.get(word).copied().unwrap_or("unknown")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_kept_once_and_within_the_limits() {
        let mut words = BTreeSet::new();
        assert_eq!(keep(&mut words, &"x".repeat(BYTES_MAX + 1)), "unknown");
        let kept: Vec<_> = (0..=WORDS_MAX).map(|number| keep(&mut words, &number.to_string())).collect();
        assert_eq!((kept[7], kept[WORDS_MAX]), ("7", "unknown"));
        assert!(std::ptr::eq(kept[7], keep(&mut words, "7")));
    }
}
