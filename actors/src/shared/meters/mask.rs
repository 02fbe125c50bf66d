//! Masks the parts in which the reasons of equal failures differ.

use leasehold_core::search::IGNORE_CASE;

/// Stands for a number, an id or a quoted text.
const MASK: char = '…';

/// The most bytes of a line that count. A part of a pattern must fit into a search.
const LINE_BYTES_MAX: usize = 240;

/// Opens a trace of Python, which has its cause in the last line that is not indented.
const TRACEBACK: &str = "Traceback (most recent call last)";

/// Returns the first line of a reason, with a mask for each quoted text and each word that has a digit.
pub(super) fn pattern(reason: &str) -> String {
    let mut lines = reason.trim_start().lines();
    let mut line = lines.next().unwrap_or_default();
    if line.starts_with(TRACEBACK) {
        line = lines.rfind(|line| line.starts_with(|first: char| !first.is_whitespace())).unwrap_or(line);
    }
    let (mut pattern, mut rest, mut follows_word) = (String::new(), line.trim_end(), false);
    while let Some(first) = rest.chars().next() {
        // An apostrophe within a word opens nothing.
        let quoted = if follows_word { None } else { quoted(rest, first) };
        let length = quoted.unwrap_or_else(|| if is_in_word(first) { word(rest) } else { first.len_utf8() });
        let (token, behind) = rest.split_at(length);
        if quoted.is_some() || is_id(token) {
            // Times, versions and lists are several words.
            let joined = pattern.trim_end_matches([':', ',', '/', '+', ' ']);
            if joined.ends_with(MASK) && pattern.len() - joined.len() <= 2 {
                pattern.truncate(joined.len());
            } else {
                pattern.push(MASK);
            }
        } else {
            pattern.push_str(token);
        }
        // The cut follows the masks, so that the length of an id does not move it.
        if pattern.len() > LINE_BYTES_MAX {
            pattern.truncate(pattern.floor_char_boundary(LINE_BYTES_MAX));
            pattern.push(MASK);
            break;
        }
        (rest, follows_word) = (behind, is_in_word(first));
    }
    pattern
}

/// Returns a search for the longest part of a pattern that all its reasons have, if that has letters.
pub(crate) fn searched(pattern: &str) -> Option<String> {
    let part = pattern.split(MASK).map(str::trim).filter(|part| part.contains(char::is_alphabetic));
    let part = part.rev().max_by_key(|part| part.len())?;
    Some(if part.starts_with(IGNORE_CASE) { format!("{IGNORE_CASE}{part}") } else { part.to_owned() })
}

/// Scripts without spaces have no words, so only their digits are masked.
fn is_in_word(letter: char) -> bool {
    letter == '_' || letter.is_alphanumeric() && letter < '\u{e00}'
}

/// Returns the length of the word that opens a text. Hyphens, dots and `@` join its parts.
fn word(text: &str) -> usize {
    let is_joint = |at: usize, letter| matches!(letter, '-' | '.' | '@') && text[at + 1..].starts_with(is_in_word);
    text.char_indices()
        .find(|&(at, letter)| !is_in_word(letter) && !is_joint(at, letter))
        .map_or(text.len(), |end| end.0)
}

fn is_id(word: &str) -> bool {
    word.contains(|letter: char| letter.is_ascii_digit())
        || word.len() > 1 && word.contains('@')
        || word.len() >= 8 && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the length of the quoted text that opens a text, with its quotes.
fn quoted(text: &str, first: char) -> Option<usize> {
    let close = match first {
        '"' | '\'' | '`' => first,
        '“' => '”',
        '‘' => '’',
        '«' => '»',
        _ => return None,
    };
    let mut is_escaped = false;
    let is_end = |&(at, letter): &(usize, char)| {
        let ends = letter == close && !is_escaped && !text[at + letter.len_utf8()..].starts_with(is_in_word);
        is_escaped = letter == '\\' && !is_escaped;
        ends
    };
    // The bound keeps a line of open quotes from costing its square.
    text.char_indices().skip(1).take(1024).find(is_end).map(|(at, letter)| at + letter.len_utf8())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_ids_and_quoted_texts_are_masked() {
        for (reason, masked, search) in [
            ("SmtpError: connection refused", "SmtpError: connection refused", Some("SmtpError: connection refused")),
            ("no answer in 3.5 s from 10.0.0.7:25", "no answer in … s from …", Some("no answer in")),
            ("order A-20417 not found", "order … not found", Some("not found")),
            ("id 7c1e52d0-93ab-4f06-8b1d-5e2a90c4d7f3, deadbeef.", "id ….", Some("id")),
            ("due 2026-01-05T09:00:00+01:00!", "due …!", Some("due")),
            ("ids [1, 2, 3] are gone", "ids […] are gone", Some("] are gone")),
            ("mail to ann@example.org bounced", "mail to … bounced", Some("mail to")),
            (r#"key "a \" b" is `gone` or 'o'brien'"#, "key … is … or …", Some("key")),
            ("can't find what isn't there", "can't find what isn't there", Some("can't find what isn't there")),
            ("a \"quote stays open", "a \"quote stays open", Some("a \"quote stays open")),
            ("Größe «x» über 9", "Größe … über …", Some("Größe")),
            ("订单123不存在", "订单…不存在", Some("不存在")),
            ("\r\n first \r\n  at line 7", "first", Some("first")),
            ("Traceback (most recent call last):\n  File \"a\"\nKeyError: 'b'\n", "KeyError: …", Some("KeyError:")),
            ("(?i)odd", "(?i)odd", Some("(?i)(?i)odd")),
            ("404", "…", None),
            ("", "", None),
        ] {
            assert_eq!(pattern(reason), masked);
            assert_eq!(searched(masked).as_deref(), search);
        }
    }

    #[test]
    fn a_long_line_is_cut_at_the_same_place_whatever_its_ids() {
        let [short, long] = ["1", "1234567"].map(|id| pattern(&format!("{id} {}", "é".repeat(500))));
        assert_eq!((short.len(), &short), (LINE_BYTES_MAX + MASK.len_utf8(), &long));
    }
}
