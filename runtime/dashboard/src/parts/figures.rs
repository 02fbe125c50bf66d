//! Renders the row of large numbers at the top of a page, and short lists of names.

use super::number::{dash, grouped};
use maud::{Html, html};

/// Renders each figure from its label, its value and the note below it.
pub(crate) fn figures(cells: &[(&str, Html, Html)]) -> Html {
    html! {
        dl.card.figures {
            @for (label, value, note) in cells { div { dt { (label) } dd { strong { (value) } small { (note) } } } }
        }
    }
}

/// Renders the first names as tags, and counts the others.
pub(crate) fn tags(names: &[String], most: usize) -> Html {
    html! {
        span.names {
            @for name in names.iter().take(most) { code.tag title=(name) { (name) } " " }
            @if names.len() > most { small { "and " (grouped((names.len() - most) as u64)) " more" } }
            @if names.is_empty() { (dash()) }
        }
    }
}

/// Joins words as a sentence does: `a, b or c`.
pub(crate) fn listed(words: &[String], joint: &str) -> String {
    match words {
        [first @ .., last] if !first.is_empty() => format!("{} {joint} {last}", first.join(", ")),
        _ => words.concat(),
    }
}
