//! The search field above a list for which the engine has no filter. The page reads the rows and filters them itself.

use super::card::empty;
use super::controls::hidden;
use super::mark::icon;
use crate::context::Cx;
use crate::links::Link;
use maud::{Html, html};

/// The maximum number of entries that a page reads in order to filter them.
pub(crate) const FILTERED_MAX: u32 = 1000;

/// The words of `q` in the query, in lower case.
#[derive(Debug)]
pub(crate) struct WordFilter(Vec<String>);

impl WordFilter {
    pub fn read(cx: &Cx) -> Self {
        Self(cx.query.get("q").into_iter().flat_map(str::split_whitespace).map(str::to_lowercase).collect())
    }

    pub const fn is_set(&self) -> bool {
        !self.0.is_empty()
    }

    /// Returns true if each word is part of one of a row's texts.
    pub fn keeps(&self, texts: &[&str]) -> bool {
        let row = texts.join(" ").to_lowercase();
        self.0.iter().all(|word| row.contains(word))
    }
}

/// Renders the field above a list. `by` names the texts that it searches.
pub(crate) fn field(cx: &Cx, list: &Link, by: &str) -> Html {
    html! {
        form.terms role="search" aria-label="This list" action=(list.path()) {
            (icon("filter")) (hidden(list))
            input #filter type="search" name="q" value=[cx.query.get("q")] aria-label="Filter" autocomplete="off"
                autocapitalize="none" spellcheck="false" placeholder={ "Filter by " (by) };
        }
    }
}

/// Renders the empty state for a filter that matches no row. `has_pages` is true if other pages were not searched.
pub(crate) fn nothing(list: &Link, has_pages: bool) -> Html {
    let text = if has_pages { "Nothing matches in the range searched." } else { "Nothing matches." };
    empty(text, html! { a.link href=(list) { "Clear the filter" } })
}
