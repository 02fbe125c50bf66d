//! Keeps terminal control characters out of JSON output, without changing its value.

use crate::table::is_terminal_control;
use std::fmt::Write;

/// Returns the same JSON on one line, with an escape for each control character.
pub(crate) fn escape(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        match c {
            // Valid JSON has these only between its tokens, and all other control characters only in strings.
            '\n' | '\r' | '\t' => escaped.push(' '),
            _ if is_terminal_control(c) => _ = write!(escaped, "\\u{:04x}", u32::from(c)),
            _ => escaped.push(c),
        }
    }
    escaped
}

/// Removes the escapes that [`escape`] adds.
pub(crate) fn unescape(json: &str) -> String {
    let decode = |escape: &str| {
        let code = u32::from_str_radix(escape.strip_prefix('u')?.get(..4)?, 16).ok()?;
        char::from_u32(code).filter(|c| *c > ' ' && is_terminal_control(*c))
    };

    let mut plain = String::with_capacity(json.len());
    let mut chars = json.chars();
    while let Some(c) = chars.next() {
        if c != '\\' {
            plain.push(c);
        } else if let Some(control) = decode(chars.as_str()) {
            plain.push(control);

            // Skip the five characters of `uXXXX`.
            chars.nth(4);
        } else {
            plain.push(c);
            plain.extend(chars.next());
        }
    }
    plain
}
