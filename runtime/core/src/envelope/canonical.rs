//! Rewrites JSON into a canonical form, so that equal payloads get equal digests whichever SDK has serialised them. The
//! engine and all SDKs must produce the same bytes. `tests/sdks/vectors/envelopes.json` has examples.

use serde::de::IgnoredAny;
use serde_json::{Deserializer, Value};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The deepest nesting that is rewritten. It bounds the recursion of `Reader::value`.
const DEPTH_MAX: usize = 64;

/// Returns JSON without spaces, with sorted members, and with one spelling for each text and number.
///
/// Other bytes stay as they are. So does JSON with over 64 levels, or with half a surrogate pair.
pub fn canonical(data: &[u8]) -> Cow<'_, [u8]> {
    let json = std::str::from_utf8(data).ok().filter(|text| serde_json::from_str::<IgnoredAny>(text).is_ok());
    let spelled = json.and_then(|rest| Reader { rest }.value(0));
    spelled.map_or(Cow::Borrowed(data), |text| Cow::Owned(text.into_bytes()))
}

/// Reads JSON that is known to be valid, and so can skip separators without checking them. Parsing into a
/// `serde_json::Value` instead would round the numbers.
struct Reader<'a> {
    rest: &'a str,
}

impl Reader<'_> {
    /// Skips spaces and separators, and then this bracket if it comes next.
    fn takes(&mut self, bracket: char) -> bool {
        self.rest = self.rest.trim_start_matches([' ', '\t', '\r', '\n', ',', ':']);
        let Some(rest) = self.rest.strip_prefix(bracket) else { return false };
        self.rest = rest;
        true
    }

    /// Reads the next string and resolves its escapes. Returns `None` if it contains half a surrogate pair.
    fn text(&mut self) -> Option<String> {
        let mut texts = Deserializer::from_str(self.rest).into_iter::<String>();
        let text = texts.next()?.ok()?;
        self.rest = &self.rest[texts.byte_offset()..];
        Some(text)
    }

    /// Reads the next value and returns its canonical text, or `None` if it is too deep or has an invalid string.
    fn value(&mut self, depth: usize) -> Option<String> {
        if depth > DEPTH_MAX {
            return None;
        }
        if self.takes('[') {
            let mut items = Vec::new();
            while !self.takes(']') {
                items.push(self.value(depth + 1)?);
            }
            return Some(format!("[{}]", items.join(",")));
        }
        if self.takes('{') {
            let mut members = BTreeMap::new();
            while !self.takes('}') {
                let name = self.text()?;
                // Names sort by their UTF-16 code units, as in JavaScript.
                let order: Vec<u16> = name.encode_utf16().collect();
                members.insert(order, format!("{}:{}", Value::from(name), self.value(depth + 1)?));
            }
            return Some(format!("{{{}}}", members.into_values().collect::<Vec<_>>().join(",")));
        }
        if self.rest.starts_with('"') {
            return self.text().map(|text| Value::from(text).to_string());
        }
        let length = self.rest.find([' ', '\t', '\r', '\n', ',', ']', '}']).unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(length);
        self.rest = rest;
        Some(if matches!(word, "true" | "false" | "null") { word.to_owned() } else { number(word) })
    }
}

/// Lays a number out as JavaScript does, but keeps all its digits.
fn number(word: &str) -> String {
    let (sign, unsigned) = word.split_at(usize::from(word.starts_with('-')));
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    // A number with an extreme exponent stays as it was written.
    let Ok(exponent @ -9999..=9999) = exponent.parse::<i64>() else { return word.to_owned() };

    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let all = [whole, fraction].concat();
    let significant = all.trim_start_matches('0');
    let digits = significant.trim_end_matches('0');
    // The number of digits before the decimal point.
    let point = significant.len() as i64 - fraction.len() as i64 + exponent;
    let places = point.unsigned_abs() as usize;
    // JavaScript writes a number without an exponent from 1e-6 up to, but not including, 1e21.
    match point {
        _ if digits.is_empty() => "0".to_owned(),
        1..=21 if digits.len() <= places => format!("{sign}{digits:0<places$}"),
        1..=21 => format!("{sign}{}.{}", &digits[..places], &digits[places..]),
        -5..=0 => format!("{sign}0.{}{digits}", "0".repeat(places)),
        _ if digits.len() == 1 => format!("{sign}{digits}e{:+}", point - 1),
        _ => format!("{sign}{}.{}e{:+}", &digits[..1], &digits[1..], point - 1),
    }
}
