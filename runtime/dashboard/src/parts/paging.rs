//! Splits lists into pages, and renders the links between the pages.

use super::number::grouped;
use crate::context::Cx;
use crate::links::{Link, encoded};
use leasehold_contract::EngineResult;
use maud::{Html, html};
use std::fmt::Display;
use std::ops::Range;

/// The most earlier pages that a URL remembers.
const TRAIL_MAX: usize = 10;

/// The links between the pages of a list that the engine paginates.
///
/// A cursor only leads forward. So the URL also has a *trail*: the cursors of the earlier pages, each followed by a
/// comma. The first page's cursor is empty.
pub(crate) struct Pages<'a> {
    cx: &'a Cx,
    /// The cursor's query parameter.
    name: &'a str,
}

impl<'a> Pages<'a> {
    pub const fn new(cx: &'a Cx, name: &'a str) -> Self {
        Self { cx, name }
    }

    fn trail_name(&self) -> String {
        format!("{}_trail", self.name)
    }

    fn trail(&self) -> Vec<String> {
        let trail = self.cx.query.raw(&self.trail_name()).unwrap_or_default();
        let decoded = |cursor: &str| form_urlencoded::parse(cursor.as_bytes()).map(|(text, _)| text).collect();
        trail.split_terminator(',').map(decoded).collect()
    }

    fn link(&self, cursor: &str, trail: &[String]) -> Link {
        let kept = &trail[trail.len().saturating_sub(TRAIL_MAX)..];
        let trail: String = kept.iter().map(|cursor| encoded(cursor) + ",").collect();
        let first = self.first().maybe(self.name, Some(cursor).filter(|cursor| !cursor.is_empty()));
        first.maybe(&self.trail_name(), Some(trail).filter(|trail| !trail.is_empty()))
    }

    pub fn first(&self) -> Link {
        self.cx.here.clone().without("page").without(self.name).without(&self.trail_name())
    }

    /// Returns `None` on the first page, and at the start of the trail.
    pub fn previous(&self) -> Option<Link> {
        self.trail().split_last().map(|(cursor, earlier)| self.link(cursor, earlier))
    }

    pub fn next(&self, cursor: &dyn Display) -> Link {
        let mut trail = self.trail();
        trail.push(self.cx.query.raw(self.name).unwrap_or_default().to_owned());
        self.link(&cursor.to_string(), &trail)
    }
}

/// Renders the page links for a list that the engine paginates. `name` is the cursor's query parameter.
pub(crate) fn by_cursor(cx: &Cx, name: &str, next: Option<impl Display>) -> Html {
    let is_later = cx.query.get(name).is_some();
    let pages = Pages::new(cx, name);
    html! {
        @if is_later || next.is_some() {
            div.foot.pages {
                @if is_later { a.button.small href=(pages.first()) { "First page" } }
                @if let Some(to) = pages.previous() { a.button.small href=(to) { "Previous page" } }
                @if let Some(next) = next { a.button.small href=(pages.next(&next)) { "Next page" } }
            }
        }
    }
}

/// Returns the range of an in-memory list that the `page` parameter selects, and the page links.
///
/// A page beyond the end gives the last one, because a live list may have shrunk.
pub(crate) fn by_number(cx: &Cx, length: usize, size: usize) -> EngineResult<(Range<usize>, Html)> {
    let last = length.div_ceil(size).max(1);
    let page = cx.query.parse::<usize>("page")?.unwrap_or(1).clamp(1, last);
    let shown = (page - 1) * size..length.min(page * size);
    let foot = html! {
        @if last > 1 {
            div.foot.pages {
                small {
                    (grouped(shown.start as u64 + 1)) " to " (grouped(shown.end as u64)) " of " (grouped(length as u64))
                }
                @if page > 1 { a.button.small href=(cx.here.clone().with("page", page - 1)) { "Previous page" } }
                @if page < last { a.button.small href=(cx.here.clone().with("page", page + 1)) { "Next page" } }
            }
        }
    };
    Ok((shown, foot))
}
