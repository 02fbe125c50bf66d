//! Renders buttons, tabs, fields and command lines.

use super::mark::icon;
use crate::links::Link;
use leasehold_core::explain::quoted;
use maud::{Html, html};

/// Renders a link that looks like a button.
pub(crate) fn button(text: &str, to: &Link) -> Html {
    html! { a.button href=(to) { (text) } }
}

/// Renders a button that asks for confirmation, and adds `…` to its text. Without JavaScript the dialog is a page.
pub(crate) fn ask(text: &str, to: &Link) -> Html {
    html! { a.button href=(to) data-dialog { (text) "…" } }
}

/// Like [`ask`], but for the main action of a page.
pub(crate) fn ask_main(text: &str, to: &Link) -> Html {
    html! { a.button.main href=(to) data-dialog { (text) "…" } }
}

/// Renders a button that acts at once.
pub(crate) fn act(text: &str, to: &Link, is_main: bool) -> Html {
    html! { form.act method="post" action=(to) { button.button.main[is_main] { (text) } } }
}

/// Renders a button that opens a list of further buttons.
pub(crate) fn menu(text: &str, items: Html) -> Html {
    html! { details.menu { summary.button { (text) (icon("down")) } div { (items) } } }
}

/// Renders tabs. Each has a text, a URL, and whether it is selected.
pub(crate) fn tabs(label: &str, tabs: &[(&str, Link, bool)]) -> Html {
    html! {
        nav.tabs aria-label=(label) {
            @for (text, to, is_present) in tabs {
                a href=(to) aria-current=[is_present.then_some("true")] data-soft { (text) }
            }
        }
    }
}

/// Renders a labelled field of one line. The hint may be empty.
pub(crate) fn field(label: &str, name: &str, value: &str, hint: &str) -> Html {
    html! {
        label.field {
            span { (label) }
            input name=(name) value=(value) autocomplete="off";
            @if !hint.is_empty() { small { (hint) } }
        }
    }
}

/// Renders a labelled list of `option` elements. The hint may be empty.
pub(crate) fn select(label: &str, name: &str, options: Html, hint: &str) -> Html {
    html! {
        label.field {
            span { (label) }
            select name=(name) { (options) }
            @if !hint.is_empty() { small { (hint) } }
        }
    }
}

/// Renders a checkbox that is not ticked.
pub(crate) fn checkbox(name: &str, text: &str) -> Html {
    html! { label.check { input type="checkbox" name=(name); (text) } }
}

/// Renders a URL's query as hidden fields, so that a `GET` form keeps it.
pub(crate) fn hidden(of: &Link) -> Html {
    html! { @for (name, value) in of.query() { input type="hidden" name=(name) value=(value); } }
}

/// Renders a button that copies `text`, or the `pre` block beside it if `text` is empty. It is hidden without
/// JavaScript.
pub(crate) fn copy(label: &str, text: &str) -> Html {
    html! { button.plain.scripted type="button" data-copy=(text) aria-label=(label) title=(label) { (icon("copy")) } }
}

/// Formats a command line from the words after `leasehold`, each quoted for a shell.
pub(crate) fn command(words: &[&str]) -> String {
    words.iter().fold("leasehold".to_owned(), |line, word| line + " " + &quoted(word))
}

/// Renders a [`command`] at the foot of a card.
pub(crate) fn shell(line: &str) -> Html {
    html! { p.shell { (icon("prompt")) code title=(line) { (line) } (copy("Copy the command", line)) } }
}
