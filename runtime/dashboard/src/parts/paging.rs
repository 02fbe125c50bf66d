//! Splits lists into pages, and renders the links between the pages.

use super::number::grouped;
use crate::context::Cx;
use leasehold_contract::EngineResult;
use maud::{Html, html};
use std::fmt::Display;
use std::ops::Range;

/// Renders the page links for a list that the engine paginates. `name` is the cursor's query parameter.
pub(crate) fn by_cursor(cx: &Cx, name: &str, next: Option<impl Display>) -> Html {
    let is_later = cx.query.get(name).is_some();
    let first = cx.here.clone().without("page").without(name);
    html! {
        @if is_later || next.is_some() {
            div.foot.pages {
                @if is_later { a.button.small href=(first) { "First page" } }
                @if let Some(next) = next { a.button.small href=(first.with(name, next)) { "Next page" } }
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
