//! Renders titles, cards, tables and empty states.

use crate::links::Link;
use maud::{Html, html};

/// Renders the title of a page, with its buttons and the sentence below it. Either may be empty.
pub(crate) fn title(heading: &str, buttons: Html, sentence: Html) -> Html {
    html! {
        div.title {
            h1 { (heading) }
            @if !is_blank(&buttons) { div.row.end { (buttons) } }
            @if !is_blank(&sentence) { p { (sentence) } }
        }
    }
}

/// Renders a card. `beside` follows the heading: a `small` note, a [`more`] link, tabs, or nothing.
pub(crate) fn card(heading: &str, beside: Html, body: Html) -> Html {
    html! { section.card { header { h2 { (heading) } (beside) } (body) } }
}

/// Renders the link at the right end of a card's header.
pub(crate) fn more(text: &str, to: &Link) -> Html {
    html! { a.more href=(to) { (text) } }
}

/// Renders a table that scrolls sideways within its card.
///
/// A heading that starts with `>` is right-aligned, for numbers. One that starts with `_` is only for screen readers.
/// A leading `~` hides the column on phones, and its cells then need the class `extra`.
/// If the rows have an `id`, live updates do not reorder them while the pointer is over the table.
pub(crate) fn table(label: &str, headings: &[&str], rows: Html) -> Html {
    html! {
        div.wide role="group" aria-label=(label) tabindex="0" {
            table {
                thead { tr { @for heading in headings {
                    @let name = heading.trim_start_matches(['~', '>', '_']);
                    @let signs = &heading[..heading.len() - name.len()];
                    th.num[signs.contains('>')].extra[signs.contains('~')] scope="col" {
                        @if signs.contains('_') { span.unseen { (name) } } @else { (name) }
                    }
                } } }
                tbody data-rows=(label) { (rows) }
            }
        }
    }
}

/// Renders an empty state inside a card: one sentence, and one next step.
pub(crate) fn empty(sentence: &str, step: Html) -> Html {
    html! { div.empty { p { b { (sentence) } } @if !is_blank(&step) { div { (step) } } } }
}

/// Returns true if a fragment has no content.
pub(crate) fn is_blank(fragment: &Html) -> bool {
    fragment.clone().into_string().is_empty()
}
