//! Decodes the escapes in JSON that hide ordinary characters from people.
//!
//! Python writes `ø` as `\u00f8` by default, and PHP writes `/` as `\/`.

use serde::de::IgnoredAny;
use std::borrow::Cow;

/// Returns the same JSON value, with only those escapes that JSON requires or that stand for invisible characters.
///
/// A text that is not JSON is returned unchanged.
pub fn unescaped(text: &str) -> Cow<'_, str> {
    if !text.contains('\\') || serde_json::from_str::<IgnoredAny>(text.trim_start_matches('\u{feff}')).is_err() {
        return text.into();
    }

    let mut plain = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find('\\') {
        plain.push_str(&rest[..start]);
        rest = &rest[start..];
        if let Some((sign, length)) = decoded(rest).filter(|(sign, _)| !stays_escaped(*sign)) {
            plain.push(sign);
            rest = &rest[length..];
        } else {
            // Copy the next character too, because it may be a second backslash.
            plain.push_str(&rest[..2]);
            rest = &rest[2..];
        }
    }
    (plain + rest).into()
}

/// Returns the character and the length of the `\/`, `\uXXXX` or surrogate pair with which a text starts.
fn decoded(text: &str) -> Option<(char, usize)> {
    if text.starts_with("\\/") {
        return Some(('/', 2));
    }
    let unit = |at: usize| u16::from_str_radix(text.get(at..at + 6)?.strip_prefix("\\u")?, 16).ok();
    let sign = char::decode_utf16([unit(0)?].into_iter().chain(unit(6))).next()?.ok()?;
    Some((sign, 6 * sign.len_utf16()))
}

/// Returns true for JSON's own signs, and for characters that are invisible or change the direction of the text.
const fn stays_escaped(sign: char) -> bool {
    sign.is_control()
        || matches!(sign, '"' | '\\' | '\u{ad}' | '\u{61c}' | '\u{200b}' | '\u{200e}' | '\u{200f}' | '\u{feff}')
        || matches!(sign, '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{2069}')
}
