//! Renders payloads and other values. JSON is indented without parsing it into a `Value`, which would round large
//! numbers and reorder keys.

use super::controls::copy;
use super::mark::Tone;
use super::number::size;
use super::refusal::notice;
use crate::links::Link;
use leasehold_input::unescaped;
use maud::{Html, ToHtml, html};
use serde::de::IgnoredAny;
use serde_json::Value;

/// The maximum number of bytes that a block shows.
const SHOWN_MAX: usize = 64 * 1024;

/// Deeper values are indented no further.
const DEPTH_MAX: usize = 24;

/// Objects and arrays can be collapsed down to this depth.
const FOLDS_MAX: usize = 3;

pub(crate) fn as_json(bytes: &[u8]) -> Option<&str> {
    let text = str::from_utf8(bytes).ok()?.trim_start_matches('\u{feff}');
    serde_json::from_str::<IgnoredAny>(text).is_ok().then_some(text)
}

/// Describes bytes for the header of their card: `JSON · 70 bytes`.
pub(crate) fn describe(bytes: &[u8]) -> String {
    let kind = match str::from_utf8(bytes) {
        Ok("") => return "empty".to_owned(),
        Ok(_) if as_json(bytes).is_some() => "JSON",
        Ok(_) => "text",
        Err(_) => "binary",
    };
    format!("{kind} · {}", size(bytes.len()))
}

/// Renders JSON, text or binary bytes. Cuts them at 64 KiB, and then offers the download.
pub(crate) fn value(bytes: &[u8], download: Option<&Link>) -> Html {
    let (shown, is_cut) = match (as_json(bytes), str::from_utf8(bytes)) {
        (Some(json), _) => indented(&unescaped(json)),
        (None, Ok(text)) => (html! { b { (text[..text.floor_char_boundary(SHOWN_MAX)]) } }, text.len() > SHOWN_MAX),
        (None, Err(_)) => {
            let lines = bytes.chunks(8).take(32);
            (html! { @for line in lines { @for byte in line { (format!("{byte:02x} ")) } "\n" } }, bytes.len() > 256)
        }
    };
    html! {
        @if !bytes.is_empty() { div.value { pre tabindex="0" { (shown) } @if !is_cut { (copy("Copy", "")) } } }
        @if is_cut {
            (notice(Tone::Idle, html! {
                "Truncated. The full value is " (size(bytes.len())) ". "
                @if let Some(link) = download { a.link href=(link) download { "Download all" } }
            }))
        }
    }
}

/// Indents JSON for a text area. Text that is too long or not JSON is returned unchanged.
pub(crate) fn editable(bytes: &[u8]) -> String {
    match as_json(bytes).filter(|json| json.len() <= SHOWN_MAX) {
        Some(json) => tokens(&unescaped(json)).map(|token| [&*token.space, token.text].concat()).collect(),
        None => String::from_utf8_lossy(bytes).into_owned(),
    }
}

/// Removes the white space between the tokens of JSON.
pub(crate) fn compact(text: &str) -> serde_json::Result<String> {
    let json = text.trim_start_matches('\u{feff}');
    serde_json::from_str::<IgnoredAny>(json).map(|_| tokens(json).map(|token| token.text).collect())
}

struct Token<'a> {
    /// The line end and the indentation before it.
    space: String,
    /// A punctuation mark, a scalar value, or an empty object or array.
    text: &'a str,
    /// The number of brackets around it.
    depth: usize,
    is_key: bool,
}

/// Splits valid JSON into tokens, each with the white space that precedes it in indented form.
fn tokens(json: &str) -> impl Iterator<Item = Token<'_>> {
    let mut rest = json.trim();
    let mut depth = 0_usize;
    let mut last = "";
    std::iter::from_fn(move || {
        let length = match rest.bytes().next()? {
            b'"' => string_length(rest),
            b'{' | b'[' | b'}' | b']' | b',' | b':' => 1,
            _ => rest.find(|c: char| ",]}".contains(c) || c.is_ascii_whitespace()).unwrap_or(rest.len()),
        };
        let mut text = &rest[..length];
        rest = rest[length..].trim_start();

        // An empty object or array is one token, so that it stays on one line.
        if matches!(text, "{" | "[") && rest.starts_with(['}', ']']) {
            text = if text == "{" { "{}" } else { "[]" };
            rest = rest[1..].trim_start();
        }

        depth = depth + usize::from(matches!(last, "{" | "[")) - usize::from(matches!(text, "}" | "]"));
        let space = match (std::mem::replace(&mut last, text), text) {
            ("{" | "[" | ",", _) | (_, "}" | "]") => format!("\n{}", "  ".repeat(depth.min(DEPTH_MAX))),
            (":", _) => " ".to_owned(),
            _ => String::new(),
        };
        Some(Token { space, text, depth, is_key: rest.starts_with(':') })
    })
}

/// Indents valid JSON. The flag is true if the output was truncated.
fn indented(json: &str) -> (Html, bool) {
    // A collapsible object or array has its content in a `span`. So its opening bracket moves the markup so far onto
    // the stack `outer`, and its closing bracket wraps the content and appends it to that markup.
    let mut out = Vec::new();
    let mut outer = Vec::new();
    let mut room = SHOWN_MAX;
    for Token { space, text, depth, is_key } in tokens(json) {
        let shown = &text[..text.floor_char_boundary(room.saturating_sub(space.len()))];
        out.push(space[..space.len().min(room)].to_html());

        match shown {
            "{" | "[" if depth < FOLDS_MAX => {
                out.push(html! { button.hinge type="button" aria-label="Collapse" aria-expanded="true" { (shown) } });
                outer.push(std::mem::take(&mut out));
            }
            "}" | "]" if depth < FOLDS_MAX => {
                out = enclosed(out, outer.pop().unwrap_or_default());
                out.push(shown.to_html());
            }
            _ if text.starts_with(['{', '[', '}', ']', ',', ':']) => out.push(shown.to_html()),
            _ => out.push(html! {
                @if is_key { b { (shown) } } @else if text.starts_with('"') { q { (shown) } } @else { i { (shown) } }
            }),
        }

        // When the size limit is reached, close all the spans that are still open.
        let Some(left) = room.checked_sub(space.len() + text.len()) else {
            return (joined(outer.into_iter().rfold(out, enclosed)), true);
        };
        room = left;
    }
    (joined(out), false)
}

/// Appends the content of a bracket to the markup before it.
fn enclosed(content: Vec<Html>, mut before: Vec<Html>) -> Vec<Html> {
    before.push(html! { span { (joined(content)) } });
    before
}

fn joined(pieces: Vec<Html>) -> Html {
    html! { @for piece in pieces { (piece) } }
}

/// Returns the length of the JSON string at the start of `text`, including both quotes.
fn string_length(text: &str) -> usize {
    // Starting with `true` skips the opening quote.
    let mut is_escaped = true;
    let end = text.bytes().position(|byte| {
        let ends = !is_escaped && byte == b'"';
        is_escaped = !is_escaped && byte == b'\\';
        ends
    });
    end.map_or(text.len(), |end| end + 1)
}

/// Returns a policy without the members that are `null` or empty.
pub(crate) fn tidied(policy: &Value) -> Value {
    let Value::Object(members) = policy else { return policy.clone() };
    let is_set = |value: &Value| !value.is_null() && value.as_array().is_none_or(|items| !items.is_empty());
    members.iter().filter(|(_, value)| is_set(value)).map(|(name, value)| (name.clone(), tidied(value))).collect()
}
