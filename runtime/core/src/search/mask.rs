//! Turns an error message into the pattern by which similar failures are grouped.
//!
//! The pattern is the first line of the error message, or the exception line of a Python traceback. Quoted text, email
//! addresses and words that contain digits are replaced by `…`, except for step names.

/// Stands for a number, an id or a quoted text.
const MASK: char = '…';

/// The most bytes of a line that count.
const LINE_BYTES_MAX: usize = 240;

/// The first line of a Python traceback, whose cause is in the last line that is not indented.
const TRACEBACK: &str = "Traceback (most recent call last)";

/// The characters that separate the parts of a step's name.
const SEPARATORS: [char; 7] = ['"', '-', '_', ':', '/', '#', ' '];

/// Returns the line of a reason that names its cause.
pub fn headline(reason: &str) -> &str {
    let mut lines = reason.trim_start().lines();
    let mut line = lines.next().unwrap_or_default();
    if line.starts_with(TRACEBACK) {
        line = lines.rfind(|line| line.starts_with(|first: char| !first.is_whitespace())).unwrap_or(line);
    }
    line.trim_end()
}

/// Returns the headline of a reason, with each id and each quoted text other than a step name replaced by the mask.
pub(super) fn pattern(reason: &str) -> String {
    let mut pattern = String::new();
    let mut rest = headline(reason);
    let mut follows_word = false;
    while let Some(first) = rest.chars().next() {
        // An apostrophe within a word opens nothing.
        let quoted = if follows_word { None } else { quoted_length(rest, first) };
        let length = quoted.unwrap_or_else(|| if is_in_word(first) { word_length(rest) } else { first.len_utf8() });
        let (token, after_token) = rest.split_at(length);

        if quoted.is_some() && pattern.ends_with("step ") {
            pattern.push_str(&mask_step_name(token));
        } else if quoted.is_some() || is_id(token) {
            // A time, a version or a list has several such tokens in a row, which share one mask.
            let joined = pattern.trim_end_matches([':', ',', '/', '+', ' ']);
            if joined.ends_with(MASK) && pattern.len() - joined.len() <= 2 {
                pattern.truncate(joined.len());
            } else {
                pattern.push(MASK);
            }
        } else {
            pattern.push_str(token);
        }

        // Cut after masking, so that ids of different lengths give the same pattern.
        if pattern.len() > LINE_BYTES_MAX {
            pattern.truncate(pattern.floor_char_boundary(LINE_BYTES_MAX));
            pattern.push(MASK);
            break;
        }
        rest = after_token;
        follows_word = is_in_word(first);
    }
    pattern
}

/// Masks the ids in the name of a step, so that the steps of one loop share a group.
fn mask_step_name(name: &str) -> String {
    let mut masked = String::new();
    for part in name.split_inclusive(SEPARATORS) {
        let word = part.trim_end_matches(SEPARATORS);
        let before = masked.trim_end_matches(SEPARATORS);
        let is_uuid_group = word.len() == 4 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
        // A further part of the same id, such as a group of four hex digits in a UUID, shares its mask.
        if before.ends_with(MASK) && (is_id(word) || is_uuid_group) {
            masked.truncate(before.len());
        } else if is_id(word) {
            masked.push(MASK);
        } else {
            masked.push_str(word);
        }
        masked.push_str(&part[word.len()..]);
    }
    masked
}

/// Returns true for a character of a word. Scripts from Thai (U+0E00) on are left out, because many have no spaces, and
/// one digit would mask a whole sentence.
fn is_in_word(letter: char) -> bool {
    letter == '_' || letter.is_alphanumeric() && letter < '\u{e00}'
}

/// Returns the length of the word at the start of a text. Hyphens, dots and `@` join its parts.
fn word_length(text: &str) -> usize {
    let is_joint = |at: usize, letter| matches!(letter, '-' | '.' | '@') && text[at + 1..].starts_with(is_in_word);
    text.char_indices()
        .find(|&(at, letter)| !is_in_word(letter) && !is_joint(at, letter))
        .map_or(text.len(), |end| end.0)
}

/// Returns true for a word that probably varies between failures: it has a digit, is an email address, or is a long hex
/// number.
fn is_id(word: &str) -> bool {
    word.contains(|letter: char| letter.is_ascii_digit())
        || word.len() > 1 && word.contains('@')
        || word.len() >= 8 && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns the length in bytes of the quotation at the start of `text`, with its quotes. `first` is the first character
/// of `text`. Returns `None` if that is no opening quote, or if no closing quote follows soon.
fn quoted_length(text: &str, first: char) -> Option<usize> {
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
    // The bound keeps a line of unclosed quotes from taking quadratic time.
    text.char_indices().skip(1).take(1024).find(is_end).map(|(at, letter)| at + letter.len_utf8())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_ids_and_quoted_texts_are_masked() {
        for (reason, masked) in [
            ("SmtpError: connection refused", "SmtpError: connection refused"),
            ("no answer in 3.5 s from 10.0.0.7:25", "no answer in … s from …"),
            ("order A-20417 not found", "order … not found"),
            ("id 7c1e52d0-93ab-4f06-8b1d-5e2a90c4d7f3, deadbeef.", "id …."),
            ("due 2026-01-05T09:00:00+01:00!", "due …!"),
            ("ids [1, 2, 3] are gone", "ids […] are gone"),
            ("mail to ann@example.org bounced", "mail to … bounced"),
            (r#"key "a \" b" is `gone` or 'o'brien'"#, "key … is … or …"),
            ("can't find what isn't there", "can't find what isn't there"),
            ("a \"quote stays open", "a \"quote stays open"),
            ("Größe «x» über 9", "Größe … über …"),
            ("订单123不存在", "订单…不存在"),
            ("\r\n first \r\n  at line 7", "first"),
            ("Traceback (most recent call last):\n  File \"a\"\nKeyError: 'b'\n", "KeyError: …"),
            (r#"step "charge" failed: no "tea""#, r#"step "charge" failed: no …"#),
            (r#"step "mail-7c1e52d0-abcd-4f06" failed"#, r#"step "mail-…" failed"#),
            ("404", "…"),
            ("", ""),
        ] {
            assert_eq!(pattern(reason), masked);
        }
    }

    #[test]
    fn a_long_line_is_cut_at_the_same_place_whatever_its_ids() {
        let [short, long] = ["1", "1234567"].map(|id| pattern(&format!("{id} {}", "é".repeat(500))));
        assert_eq!((short.len(), &short), (LINE_BYTES_MAX + MASK.len_utf8(), &long));
    }
}
