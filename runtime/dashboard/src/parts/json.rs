//! Shows a user's bytes. JSON is indented as text, so no number loses a digit and no key moves.

use super::mark::Tone;
use super::number::size;
use super::refusal::notice;
use crate::links::Link;
use maud::{Markup, Render, html};
use serde::de::IgnoredAny;

/// The most text that a block shows.
const SHOWN_MAX: usize = 64 * 1024;

/// Deeper values are indented no further.
const DEPTH_MAX: usize = 24;

fn as_json(bytes: &[u8]) -> Option<&str> {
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

/// Draws JSON, text or binary bytes. Cuts them at 64 KiB, and then offers the download.
pub(crate) fn value(bytes: &[u8], download: Option<&Link>) -> Markup {
    let (shown, is_cut) = match (as_json(bytes), str::from_utf8(bytes)) {
        (Some(json), _) => indented(json),
        (None, Ok(text)) => (html! { b { (text[..text.floor_char_boundary(SHOWN_MAX)]) } }, text.len() > SHOWN_MAX),
        (None, Err(_)) => {
            let lines = bytes.chunks(8).take(32);
            (html! { @for line in lines { @for byte in line { (format!("{byte:02x} ")) } "\n" } }, bytes.len() > 256)
        }
    };
    html! {
        @if !bytes.is_empty() { pre tabindex="0" { (shown) } }
        @if is_cut {
            (notice(Tone::Idle, html! {
                "This is the start of " (size(bytes.len())) ". "
                @if let Some(link) = download { a.link href=(link) download { "Download all" } }
            }))
        }
    }
}

/// Indents valid JSON. Returns true with it if it was cut.
fn indented(json: &str) -> (Markup, bool) {
    let mut out = html! {};
    let (mut rest, mut depth, mut room) = (json.trim(), 0_usize, SHOWN_MAX);
    let line = |depth: usize| format!("\n{}", "  ".repeat(depth.min(DEPTH_MAX)));
    while let Some(first) = rest.bytes().next() {
        let length = match first {
            b'"' => string_length(rest),
            b'{' | b'[' | b'}' | b']' | b',' | b':' => 1,
            _ => rest.find(|c: char| ",]}".contains(c) || c.is_ascii_whitespace()).unwrap_or(rest.len()),
        };
        let (token, mut after) = (&rest[..length], rest[length..].trim_start());
        let text = match first {
            b'{' | b'[' if after.starts_with(['}', ']']) => {
                let closed = format!("{token}{}", &after[..1]);
                after = after[1..].trim_start();
                closed
            }
            b'{' | b'[' => {
                depth += 1;
                format!("{token}{}", line(depth))
            }
            b'}' | b']' => {
                depth -= 1;
                format!("{}{token}", line(depth))
            }
            b',' => format!(",{}", line(depth)),
            b':' => ": ".to_owned(),
            _ => token.to_owned(),
        };
        let shown = &text[..text.floor_char_boundary(room)];
        match first {
            b'"' if after.starts_with(':') => html! { b { (shown) } },
            b'"' => html! { q { (shown) } },
            b'{' | b'[' | b'}' | b']' | b',' | b':' => html! { (shown) },
            _ => html! { i { (shown) } },
        }
        .render_to(&mut out.0);
        let Some(left) = room.checked_sub(text.len()) else { return (out, true) };
        (rest, room) = (after, left);
    }
    (out, false)
}

/// Returns the length of the string that opens a text, with both quotes.
fn string_length(text: &str) -> usize {
    let mut is_escaped = true;
    let end = text.bytes().position(|byte| {
        let ends = !is_escaped && byte == b'"';
        is_escaped = !is_escaped && byte == b'\\';
        ends
    });
    end.map_or(text.len(), |end| end + 1)
}
