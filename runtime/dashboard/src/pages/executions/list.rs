//! Renders the list of executions: its tabs, its filter with chips and suggestions, and its rows.
//!
//! A *chip* shows one term of the filter, and removes it when clicked. The parameter `first` is always the link to the
//! first page of the current list.

use super::filter::{BULK_PARAMETERS, Filter, TERMS};
use super::find::{Names, names};
use super::previews::Previews;
use super::search::{self, Found};
use super::states::{self, Tab};
use super::{GroupNames, choice, row};
use crate::parts::paging::Pages;
use crate::parts::refusal::status;
use crate::prelude::*;
use leasehold_contract::BulkAction;
use leasehold_core::search::{ANY_KEY, IGNORE_CASE, SearchCursor, is_end};
use leasehold_core::state::PublicState;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A list is not refreshed automatically if its search examined more executions than this.
const LIVE_READS_MAX: u64 = 2000;

/// The maximum number of values that are suggested for one term.
const SUGGESTED_MAX: usize = 100;

pub(super) async fn show(cx: &Cx) -> Answer {
    let first = Pages::new(cx, "cursor").first();
    let searched = Box::pin(searched(cx)).await;
    let found = searched.as_ref().ok().map(|(_, found)| &**found);
    // Refresh automatically only on the first page, and only if the search was cheap.
    let is_live = found.is_some_and(|found| found.examined <= LIVE_READS_MAX)
        && ["cursor", "text", "payload"].iter().all(|name| cx.query.get(name).is_none());

    let rows = found.map_or(&[][..], |found| &found.rows);
    let (tabs, names, previews) =
        futures::join!(Box::pin(states::show(cx, &first)), Box::pin(names(cx)), Box::pin(Previews::read(cx, rows)));
    let groups = GroupNames::read(cx, &[cx.query.get("error")]).await;

    let buttons = html! { @if cx.may(Scope::Submit) { (button("Submit", &cx.links.submit())) } };
    let body = html! {
        (title("Executions", buttons, html! {}))
        (tabs)
        div.sieve { (field_with_chips(cx, &first, &names, &groups, found)) }
        section #matches .card {
            @match &searched {
                Ok((filter, found)) => (matches(cx, &first, filter, found, previews.as_ref(), is_live)),
                Err(error) => (failed(error)),
            }
        }
    };
    let page = Page::new(Section::Executions, "Executions", body);
    match &searched {
        Err(error) => page.status(status(error)),
        Ok(_) if is_live => page.live(),
        Ok(_) => page,
    }
    .reply()
}

async fn searched(cx: &Cx) -> EngineResult<(Filter, Arc<Found>)> {
    let filter = Filter::read(cx)?;
    if filter.payload.is_some() && !cx.has(Scope::Payloads) {
        return Err(Denial::ScopeMissing.error("searching payloads needs the scope `payloads`; remove that filter"));
    }
    let found = cx.shared_between_polls(Box::pin(search::run(cx, &filter))).await?;
    Ok((filter, found))
}

/// Returns the name, URL parameter and value of each filter term. A state that has its own tab is left out.
fn terms(cx: &Cx) -> Vec<(&'static str, &'static str, &str)> {
    let given = TERMS.iter().filter_map(|(name, word, _)| Some((*name, *word, cx.query.get(word)?)));
    given.filter(|(name, ..)| *name != "state" || Tab::current(cx).is_none()).collect()
}

/// Renders the filter field, with its chips and the values to suggest while the viewer types.
fn field_with_chips(cx: &Cx, first: &Link, names: &Names, groups: &GroupNames, found: Option<&Found>) -> Html {
    let rows = || found.iter().flat_map(|found| &found.rows);
    let kinds: BTreeSet<_> = names.kinds.iter().chain(rows().map(|row| &row.kind)).cloned().collect();
    let lanes: BTreeSet<_> = names.lanes.iter().cloned().chain(rows().map(|row| row.lane_id.to_string())).collect();
    let tags: BTreeSet<_> = rows().flat_map(|row| &row.tags).map(|(key, value)| format!("{key}={value}")).collect();
    let spaces: BTreeSet<_> = rows().map(|row| row.namespace.to_string()).collect();
    let causes: BTreeSet<_> = rows().filter_map(|row| row.waits_for.clone()).collect();
    let states = PublicState::ALL.iter().map(|state| state.as_str()).chain(["open", "ended"]);
    let times = ["15m", "1h", "2h", "12h", "1d", "7d"].map(str::to_owned);
    let values: [(&str, Vec<String>); 9] = [
        ("state", states.map(str::to_owned).collect()),
        ("lane", lanes.into_iter().collect()),
        ("kind", kinds.into_iter().collect()),
        ("tag", tags.into_iter().collect()),
        ("namespace", spaces.into_iter().collect()),
        ("waits_for", causes.into_iter().collect()),
        ("since", times.to_vec()),
        ("until", times.to_vec()),
        ("held", vec!["true".to_owned()]),
    ];

    html! {
        form #sieve .terms role="search" aria-label="Executions" action=(cx.links.bare("/find")) {
            (icon("filter"))
            @for (name, word, value) in terms(cx) {
                @let value = value.parse().ok().filter(|_| name == "since" || name == "until").map_or_else(
                    || if name == "error" { groups.shown(value) } else { value.to_owned() },
                    |at: jiff::Timestamp| cx.format(leasehold_core::time::TimestampMs(at.as_millisecond()), "%-d %b %H:%M"),
                );
                a.chip href=(first.clone().without(word)) title={ "Remove " (name) ":" (value) } {
                    span.unseen { "Remove " } span { span.faint { (name) ":" } (value) } (icon("close"))
                }
            }

            (hidden(first))
            input #filter name="q" aria-label="Filter" list="suggested" autocomplete="off" autocapitalize="none"
                spellcheck="false" hx-morph-skip
                placeholder=(if terms(cx).is_empty() { "A name, an address, or a filter such as lane:mail" } else { "Add a filter" });
            ul #choices role="listbox" aria-label="Suggestions" hidden hx-morph-skip {}

            datalist #suggested {
                @for (name, _, hint) in TERMS {
                    @if name != "payload" || cx.has(Scope::Payloads) { option value={ (name) ":" } label=(hint) {} }
                }
                @for (name, values) in &values {
                    @for value in values.iter().filter(|value| !value.contains('"')).take(SUGGESTED_MAX) {
                        @let quote = if value.contains(char::is_whitespace) { "\"" } else { "" };
                        option value={ (name) ":" (quote) (value) (quote) } {}
                    }
                }
            }
        }
    }
}

/// Renders the rows, the bulk actions above them, and the links to other pages below them.
fn matches(cx: &Cx, first: &Link, filter: &Filter, found: &Found, previews: Option<&Previews>, is_live: bool) -> Html {
    // `is_all` is true if this page has every match. `reached` is where a search stopped before it had filled the page.
    let is_all = found.next.is_none() && filter.search.cursor.is_none();
    let reached = found.next.as_ref().and_then(|next| next.parse::<SearchCursor>().ok()).filter(|_| !found.is_full());
    let pages = Pages::new(cx, "cursor");

    html! {
        @if found.rows.is_empty() {
            (nothing(cx, first, filter, is_all))
        } @else {
            header {
                h2 { @if is_all { (plural(found.rows.len() as u64, "execution")) } @else { "Matches" } }
                small { "newest first" }
                div.row.end { (changes(cx, first, filter, found)) }
            }
            (row::all(cx, first, &found.rows, previews))
            @if cx.may(Scope::Operate) { (choice::bar(cx, &found.rows)) }
        }

        @if !is_all || !is_live {
            div.foot {
                p.soft {
                    @if filter.text.is_some() && !cx.has(Scope::Payloads) {
                        "Payloads were not searched, because that needs the scope " code { "payloads" } ". "
                    }
                    @if found.unreadable > 0 {
                        "Could not search " (plural(found.unreadable, "encrypted or externally stored payload")) ". "
                    }
                    @if let Some(SearchCursor(at, _)) = reached {
                        "Searched back to " (cx.minute(at)) ". " (faster(cx, first))
                    }
                }
                div.row.end {
                    @if filter.search.cursor.is_some() {
                        (button("Newest", first))
                        @if let Some(to) = pages.previous() { (button("Newer", &to)) }
                    } @else if !is_live {
                        (button("Search again", first))
                    }
                    @if let Some(next) = &found.next {
                        (button(if found.is_full() { "Older" } else { "Search further" }, &pages.next(next)))
                    }
                }
            }
        }
    }
}

/// Renders an empty list, with a link that widens the search. `is_all` is false if only a part was searched.
fn nothing(cx: &Cx, first: &Link, filter: &Filter, is_all: bool) -> Html {
    let terms = terms(cx);
    let ago = cx.query.get("since").and_then(|since| leasehold_input::duration(since).ok());
    let text = match (ago, Tab::current(cx)) {
        _ if !is_all => "Nothing matches in the range searched.".to_owned(),
        (Some(ago), _) => format!("Nothing matches in the last {}.", duration(ago.as_millis() as u64)),
        (None, Some(tab)) if terms.is_empty() => tab.if_empty.to_owned(),
        (None, _) => "Nothing matches.".to_owned(),
    };

    let (step, to) = match terms.last() {
        _ if filter.search.since.is_some() => ("Remove the time filter".to_owned(), first.clone().without("since")),
        Some((name, word, _)) => (format!("Remove the {name} filter"), first.clone().without(word)),
        None if filter.search.state.is_some() => ("Show all executions".to_owned(), first.clone().without("state")),
        None => ("See the first steps".to_owned(), cx.links.overview()),
    };
    empty(&text, html! { a.link href=(to) { (step) } })
}

/// Offers to look for free text in one place only. That reads no payloads, and so reaches much further back.
fn faster(cx: &Cx, first: &Link) -> Html {
    let Some(text) = cx.query.get("text") else { return html! {} };
    let places = [
        ("tags", "tag", format!("{ANY_KEY}={text}")),
        ("errors", "error", format!("{IGNORE_CASE}{text}")),
        ("ids", "id", text.to_owned()),
    ];
    html! {
        "It is faster to search only:"
        @for (place, word, value) in places.iter().filter(|(_, word, _)| cx.query.get(word).is_none()) {
            " " a.link href=(first.clone().without("text").with(word, value)) { (place) }
        }
    }
}

/// Renders the bulk actions that may apply to the matches, if a bulk job supports the filter.
fn changes(cx: &Cx, first: &Link, filter: &Filter, found: &Found) -> Html {
    use PublicState::{Expired, Failed};
    if !cx.may(Scope::Operate) {
        return html! {};
    }
    if let Some((name, ..)) = terms(cx).iter().find(|(_, word, _)| !BULK_PARAMETERS.contains(word)) {
        return html! { small { "Bulk jobs cannot filter by " (name) } };
    }
    if filter.has_list() {
        return html! { small { "Bulk jobs support only one lane and one kind" } };
    }

    // Find the states that the matches can have: those of the rows if all are shown, or else those the filter allows.
    let states = match filter.search.bulk_filter().filter() {
        _ if found.next.is_none() && filter.search.cursor.is_none() => found.rows.iter().map(|row| row.state).collect(),
        Ok(filter) if !filter.states.is_empty() => filter.states,
        _ => PublicState::ALL.to_vec(),
    };
    let any = |fits: &dyn Fn(PublicState) -> bool| states.iter().copied().any(fits);
    let to = |action| cx.links.change_all(action, first).back_to(first);
    // Without a state filter, a bulk replay takes only failed and expired executions.
    let replays =
        any(&|state| if filter.search.state.is_some() { is_end(state) } else { matches!(state, Failed | Expired) });
    html! {
        @if any(&|state| choice::applies(BulkAction::Priority, state)) {
            (ask("Set priority", &to("priority")))
        }
        @if replays { (ask(if filter.search.state.is_some() { "Replay all" } else { "Replay failed" }, &to("replay"))) }
        @if any(&|state| !is_end(state)) { (ask("Cancel all", &to("cancel"))) }
    }
}
