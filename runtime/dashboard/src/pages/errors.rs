//! Groups similar failures into one row, with a button to replay them all.
//!
//! The nodes count each group's failures in *steps* of five minutes (`ERROR_STEP_MS`), which are unrelated to workflow
//! steps. A group's *trend* is the list of these counts.
//!
//! These counts are failures, not executions: an execution that is replayed and fails again counts twice. Other pages
//! therefore link their counts of failures to this page, and not to the list of failed executions.

use crate::parts::paging::by_number;
use crate::prelude::*;
use leasehold_contract::{ERROR_STEP_MS, ErrorGroup, ErrorPage, ListErrors, SearchExecutions};
use leasehold_core::time::Rfc3339;

pub(super) const ROUTES: &[Route] = &[Route::get("/errors", |cx| Box::pin(show(cx)))];

const HOUR_MS: u64 = 3_600_000;
const GROUPS_READ: u32 = 1000;
const ROWS: usize = 25;

/// A time range that the viewer can select.
pub(super) struct Window {
    /// The value of the URL's `window` parameter.
    word: &'static str,
    tab: &'static str,
    phrase: &'static str,
    hours: u64,
    /// The number of steps of a trend that one bar of the chart covers.
    steps: usize,
}

pub(super) const WINDOWS: [Window; 3] = [
    Window { word: "1h", tab: "Last hour", phrase: "the last hour", hours: 1, steps: 1 },
    Window { word: "6h", tab: "Last 6 hours", phrase: "the last 6 hours", hours: 6, steps: 2 },
    Window { word: "24h", tab: "Last 24 hours", phrase: "the last 24 hours", hours: 24, steps: 6 },
];

async fn read(cx: &Cx, hours: u64, limit: u32) -> EngineResult<ErrorPage> {
    let mut args = ListErrors::default();
    args.namespace = cx.namespace.clone();
    args.lane_id = cx.query.parse("lane")?;
    args.kind = cx.query.lines("kind").map(str::to_owned);
    args.window_ms = Some(hours * HOUR_MS);
    args.limit = Some(limit);
    cx.engine.list_errors(args).await
}

async fn show(cx: &Cx) -> Answer {
    let word = cx.query.get("window").unwrap_or("1h");
    let window = WINDOWS.iter().find(|window| window.word.eq_ignore_ascii_case(word));
    let window = window.ok_or_else(|| leasehold_input::unknown("window", word, &["1h", "6h", "24h"]))?;

    let page = read(cx, window.hours, GROUPS_READ).await?;
    // Count the groups of the whole day, for the link that offers the earlier ones.
    let of_day = if window.hours < 24 { read(cx, 24, 1).await?.total } else { page.total };

    let to = |word| cx.here.clone().without("page").with("window", word);
    let choices = WINDOWS.each_ref().map(|it| (it.tab, to(it.word), it.word == window.word));
    let earlier = html! {
        @if let more @ 1.. = of_day.saturating_sub(page.total) {
            a.link href=(to("24h")) { "Show " (plural(more.into(), "earlier group")) " from the last 24 hours" }
        }
    };

    let (lost, retried) = page.items.iter().fold((0, 0), |sum, group| (sum.0 + group.failed, sum.1 + group.retried));
    let lead = html! {
        @if page.items.is_empty() {
            "Similar failures are grouped into one row here."
        } @else {
            (plural(lost, "permanent failure")) " in " (window.phrase) ", including any that were replayed since. "
            @if retried > 0 { (plural(retried, "further failure")) " led to a retry. " }
        }
        @for name in ["kind", "lane"] {
            @if let Some(value) = cx.query.get(name) {
                " Only the " (name) " " b { (value) }
                " is included. " a.link href=(cx.here.clone().without(name)) { "Show all " (name) "s" }
            }
        }
    };

    // The chart and the side panel show the group in the URL, or else the first on this page.
    let wanted = cx.query.get("group");
    let named = page.items.iter().find(|group| Some(group.id.as_str()) == wanted);
    let (shown, foot) = by_number(cx, page.items.len(), ROWS)?;
    let chosen = named.or(page.items.get(shown.start));
    let left = match chosen.filter(|group| group.failed > 0) {
        Some(group) => Some(still_failed(cx, group).await),
        None => None,
    };
    let is_repaired = matches!(left, Some(Ok(StillFailed::Exactly(0))));

    let body = html! {
        (title("Errors", tabs("Time range", &choices), lead))
        (gaps(cx, &page))
        @if wanted.is_some() && named.is_none() {
            (notice(Tone::Idle, html! { "The selected group has no failures in " (window.phrase) "." }))
        }
        @if let Some(chosen) = chosen {
            div.split.chooses[named.is_some()] {
                div.stack {
                    (chart(cx, &page, chosen, window.steps))
                    section.card.groups {
                        header { h2 { "Groups" } small { "most failures first" } }
                        (table(
                            "Groups of errors",
                            &["Error", "~Trend", ">Failures", "~>Retries", "~Seen", "_Actions"],
                            html! {
                                @for group in &page.items[shown] {
                                    @let is_chosen = group.id == chosen.id;
                                    (row(cx, group, is_chosen, is_chosen && is_repaired))
                                }
                            },
                        ))
                        (foot)
                        @if !is_blank(&earlier) { div.foot { (earlier) } }
                    }
                }
                (panel(cx, chosen, left.as_ref()))
            }
        } @else {
            section.card { (empty(&none(cx, &page, window), earlier)) }
        }
    };

    Page::new(Section::Errors, "Errors", body).live().reply()
}

/// Says that nothing has failed. After a restart, it names only the period that the nodes have counted.
pub(super) fn none(cx: &Cx, page: &ErrorPage, window: &Window) -> String {
    if page.known_since_at.0 > cx.now.minus(window.hours * HOUR_MS) {
        cx.format(page.known_since_at.0, "No failures since %H:%M.")
    } else {
        format!("No failures in {}.", window.phrase)
    }
}

/// Renders a notice for each reason why the counts may be incomplete.
fn gaps(cx: &Cx, page: &ErrorPage) -> Html {
    html! {
        @if !page.missing_nodes.is_empty() {
            (notice(Tone::Late, html! {
                "No response from " (page.missing_nodes.join(", ")) ", so these counts are too low."
            }))
        }
        @if page.known_since_at.0 > page.start_at.0 {
            (notice(Tone::Idle, html! {
                "Counted since " (cx.minute(page.known_since_at.0)) ", because a restart resets the counts. "
                a.link href=(cx.links.executions().with("state", "failed,expired")) { "Search all failed executions" }
            }))
        }
        @if page.ungrouped > 0 {
            (notice(Tone::Late, html! {
                "Each node keeps at most 200 error groups, so this list omits " (plural(page.ungrouped, "failure")) "."
            }))
        }
        @if page.next.is_some() {
            (notice(Tone::Late, html! {
                "Only the largest " (grouped(GROUPS_READ.into())) " of " (grouped(page.total.into()))
                " groups are shown."
            }))
        }
    }
}

/// Returns the first non-empty line of the group's sample error.
pub(super) fn headline(group: &ErrorGroup) -> &str {
    group.sample.lines().find(|line| !line.trim().is_empty()).unwrap_or("No reason given")
}

const fn tone(group: &ErrorGroup) -> Tone {
    if group.failed > 0 { Tone::Bad } else { Tone::Late }
}

/// Renders the icon that tells permanent failures from those that were only retried.
fn sign(group: &ErrorGroup) -> Html {
    let (name, label) = if group.failed > 0 { ("failed", "Failed") } else { ("warning", "Retried") };
    mark(name, tone(group), label)
}

/// Adds up each run of `steps` values, so that a trend has fewer bars.
fn summed(trend: &[u64], steps: usize) -> Vec<u64> {
    trend.chunks(steps.max(1)).map(|part| part.iter().sum()).collect()
}

/// Returns the link to the list of the group's executions.
fn members(cx: &Cx, group: &ErrorGroup) -> Link {
    cx.links.search(&group.search.clone().into())
}

/// The number of a group's executions that have not been replayed or removed.
#[derive(Clone, Copy)]
enum StillFailed {
    Exactly(u64),
    AtLeast(u64),
}

/// Counts the members on one page of the group's search, as of the last ten seconds.
async fn still_failed(cx: &Cx, group: &ErrorGroup) -> EngineResult<StillFailed> {
    let mut args = SearchExecutions::from(group.search.clone());
    args.limit = Some(1000);
    let key = format!("{args:?}");
    args.until = Some(Rfc3339(group.last_at.0.plus(1)));
    let read = async {
        let page = cx.engine.search_executions(args).await?;
        let number = page.items.len() as u64;
        Ok(if page.next.is_some() { StillFailed::AtLeast(number) } else { StillFailed::Exactly(number) })
    };
    cx.cached(&key, SHARED_MS, read).await.map(|left| *left)
}

/// Renders the button that replays the whole group. Messages that an actor rejected can only be replayed one by one.
fn replay(cx: &Cx, group: &ErrorGroup) -> Html {
    html! {
        @if group.failed > 0 && !group.is_rejection() && cx.may(Scope::Operate) {
            (ask("Replay all", &cx.links.change_all("replay", &members(cx, group)).back_to(&cx.here)))
        }
    }
}

fn row(cx: &Cx, group: &ErrorGroup, is_chosen: bool, is_repaired: bool) -> Html {
    html! {
        tr.picked[is_chosen] id={ "group-" (group.id) } {
            th.clip.two scope="row" {
                (sign(group))
                a href=(cx.here.clone().with("group", &group.id)) title=(headline(group)) { (headline(group)) }
                small {
                    (group.kind) @if cx.namespace.is_none() { " · " (group.namespace) }
                    @if group.is_undo { " · undo" }
                    @if group.retried > 0 { span.narrow { " · " (grouped(group.retried)) " retried" } }
                    span.narrow { " · " (cx.ago(group.last_at.0)) }
                }
            }
            // The small chart has at most 13 bars.
            td.extra { (bars(&summed(&group.trend, group.trend.len().div_ceil(13)), tone(group))) }
            td.num {
                @if group.failed > 0 {
                    a.toned.bad href=(cx.here.clone().with("group", &group.id)) { (grouped(group.failed)) }
                } @else {
                    (count(0))
                }
            }
            td.num.extra { (count(group.retried)) }
            td.extra.two { (cx.ago(group.last_at.0)) small { "first " (cx.minute(group.first_at.0)) } }
            td.num { @if is_repaired { span.faint { "None still failed" } } @else { (replay(cx, group)) } }
        }
    }
}

/// Renders the side panel with the details of the selected group.
fn panel(cx: &Cx, group: &ErrorGroup, left: Option<&EngineResult<StillFailed>>) -> Html {
    html! {
        section #group .card.panel aria-label="The selected group" {
            header { (sign(group)) h2.name { (group.kind) } (more("Show executions", &members(cx, group))) }
            dl.facts {
                dt { "Failures" } dd { (count(group.failed)) span.faint { " permanent" } }
                @if let Some(left) = left {
                    dt { "Still failed" }
                    dd { @match left {
                        Ok(StillFailed::Exactly(number)) => (plural(*number, "execution")),
                        Ok(StillFailed::AtLeast(number)) => { "at least " (plural(*number, "execution")) },
                        Err(error) => { "Unknown. " (sentence(error)) },
                    } }
                }
                dt { "Retries" }
                dd {
                    (count(group.retried))
                    @if group.step_tries > 0 { span.faint { " · " (grouped(group.step_tries)) " within steps" } }
                }
                dt { "First" } dd { (cx.exact(group.first_at.0)) }
                dt { "Last" } dd { (cx.exact(group.last_at.0)) span.faint { " · " (cx.ago(group.last_at.0)) } }
                dt { "Namespace" } dd { (group.namespace) }
                @if let Some(category) = &group.category { dt { "Category" } dd { (category) } }

                dt { "Lanes" }
                dd {
                    @for part in group.lanes.iter().take(10) {
                        div {
                            @if cx.caller.owns_lane(&part.lane_id) {
                                a.link href=(cx.links.lane(part.lane_id.as_str())) { (part.lane_id) }
                            } @else { (part.lane_id) }
                            span.faint { " · " (grouped(part.failed + part.retried)) }
                        }
                    }
                    @if group.lanes.len() > 10 { small { "and " (group.lanes.len() - 10) " more" } }
                }
                @if group.pattern != headline(group) && !group.pattern.is_empty() {
                    dt { "Pattern" } dd { code { (group.pattern) } }
                }
                dt { "Latest" }
                dd.row {
                    @for id in &group.execution_ids {
                        a.tag href=(cx.links.execution(*id)) { (short_id(*id)) }
                    }
                }
            }

            @if !group.sample.is_empty() { pre.sample.(tone(group)) tabindex="0" { (group.sample) } }
            @if group.is_misuse() {
                (notice(Tone::Late, html! {
                    "The workflow has a bug. Its executions continue once you deploy a fix."
                }))
            } @else if group.failed == 0 {
                (notice(Tone::Idle, html! { "Each of these led to a retry, so there is nothing to replay." }))
            } @else if group.is_undo {
                (notice(Tone::Bad, html! { "These undos failed, so their steps were not reversed." }))
            } @else if group.is_rejection() {
                (notice(Tone::Idle, html! {
                    "The actor rejected these messages. You can only replay them one by one."
                }))
            } @else if cx.may(Scope::Operate) {
                (notice(Tone::Idle, html! {
                    "Replay all only affects executions that are still failed. It does not lower the number of failures."
                }))
            }
        }
    }
}

/// Renders all failures over time, with the share of the chosen group.
fn chart(cx: &Cx, page: &ErrorPage, chosen: &ErrorGroup, steps: usize) -> Html {
    const HEIGHT: u64 = 96;
    let step_ms = ERROR_STEP_MS * steps as u64;
    // Bars begin at round times, so the first one may cover fewer steps.
    let early_ms = page.start_at.0.0.unsigned_abs() % step_ms;
    let start = page.start_at.0.minus(early_ms);
    let columns =
        |group: &ErrorGroup| summed(&[&vec![0; (early_ms / ERROR_STEP_MS) as usize][..], &group.trend].concat(), steps);

    // Count the failures in each bar, for the selected group and for all groups.
    let own = columns(chosen);
    let mut all = vec![0; own.len()];
    for group in &page.items {
        all.iter_mut().zip(columns(group)).for_each(|(sum, part)| *sum += part);
    }

    let top = all.iter().copied().max().unwrap_or(0).max(1);
    // Round up to an even multiple of a power of ten, so that the middle grid line also has a round label.
    let top = top.next_multiple_of(2 * 10_u64.pow((top / 4).max(1).ilog10()));

    let time = |index: usize| cx.format(start.plus(index as u64 * step_ms), "%H:%M");
    let share = |index: f64| format!("{:.2}%", index * 100.0 / all.len().max(1) as f64);
    // The number of bars before the nodes began to count. They are hatched.
    let unknown = page.known_since_at.0.since(start) / step_ms;
    // The fraction of its column that a bar fills. If there are few columns, they are wide, so the bars fill less.
    let width = if all.len() < 20 { 0.44 } else { 0.72 };
    let bar = |index: usize, number: u64, class: &str| {
        let height = (number * HEIGHT / top).max(2);
        html! {
            @if number > 0 {
                rect class=(class) x=(share(index as f64 + (1.0 - width) / 2.0)) y=(HEIGHT - height)
                width=(share(width))
                height=(height) rx="2" {}
            }
        }
    };

    // Label about six bars, at times that stay the same as the chart scrolls.
    let every = (all.len() / 6).max(1);
    let phase = (start.0.unsigned_abs() / step_ms) as usize;

    let beside = html! {
        small { "per " (rough(step_ms)) }
        small.end { span.key.(tone(chosen)) { "Selected group" } " " span.key.others { "Others" } }
    };

    let picture = html! {
        div.plot {
            svg.minutes.low.(tone(chosen)) role="img"
            aria-label={ "Failures over time: " (grouped(all.iter().sum())) " in total." } {
                // Grid lines at zero, half and the top, with large numbers in thousands.
                @for half in 0..=2 {
                    @let y = HEIGHT - half * HEIGHT / 2;
                    line.rule x2="100%" y1={ (y) ".5" } y2={ (y) ".5" } {}
                    text x="-8" y=(y + 4)
                    text-anchor="end" {
                        @if top < 20_000 { (grouped(half * top / 2)) } @else { (half * top / 2000) "k" }
                    }
                }

                @if unknown > 0 {
                    pattern #hatch width="7" height="7" patternUnits="userSpaceOnUse" patternTransform="rotate(45)" {
                        line.rule y2="7" stroke-width="2" {}
                    }
                    rect width=(share(unknown as f64)) height=(HEIGHT) fill="url(#hatch)" {}
                }

                @for (index, number) in all.iter().enumerate() {
                    @if *number > 0 {
                        g {
                            title {
                                (time(index)) ": " (plural(*number, "failure")) ", " (grouped(own[index]))
                                " in the selected group"
                            }
                            (bar(index, *number, "others")) (bar(index, own[index], "fill"))
                        }
                    }
                    @if (phase + index).is_multiple_of(every) {
                        text.extra[index / every % 2 == 1] x=(share(index as f64 + 0.5)) y=(HEIGHT + 18)
                        text-anchor="middle" { (time(index)) }
                    }
                }
            }
        }
    };

    card("Failures", beside, picture)
}
