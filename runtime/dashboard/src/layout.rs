//! Puts the frame around a page: the side bar, the top bar and the messages.

use crate::context::{Cx, SHARED_MS};
use crate::cookies::Jar;
use crate::links::{Link, Links};
use crate::parts::mark::{Tone, icon, mark};
use crate::parts::number::{grouped, plural};
use crate::parts::refusal::sentence;
use crate::reply::{Page, Section};
use crate::{assets, switch, usage};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use leasehold_access::{CallerKind, Scope};
use leasehold_contract::{ClusterDescription, EngineResult, ListErrors, NodeDescription, NodeState};
use maud::{DOCTYPE, Html, html};

/// The parts of a request that are known before the caller is identified.
pub(crate) struct Visit {
    pub links: Links,
    pub jar: Jar,
    pub theme: Option<String>,
}

/// An entry of the side bar.
struct Entry {
    section: Section,
    name: &'static str,
    /// The path of the section's list. It is also the name of the icon.
    path: &'static str,
    /// The heading above the entry, or nothing for the first group.
    group: &'static str,
}

const SECTIONS: [Entry; 14] = [
    Entry { section: Section::Overview, name: "Overview", path: "", group: "" },
    Entry { section: Section::Executions, name: "Executions", path: "/executions", group: "" },
    Entry { section: Section::Tasks, name: "Tasks", path: "/tasks", group: "" },
    Entry { section: Section::Flows, name: "Flows", path: "/flows", group: "" },
    Entry { section: Section::Actors, name: "Actors", path: "/actors", group: "" },
    Entry { section: Section::Schedules, name: "Schedules", path: "/schedules", group: "" },
    Entry { section: Section::Approvals, name: "Approvals", path: "/approvals", group: "" },
    Entry { section: Section::Errors, name: "Errors", path: "/errors", group: "" },
    Entry { section: Section::Lanes, name: "Lanes", path: "/lanes", group: "Capacity" },
    Entry { section: Section::Workers, name: "Workers", path: "/workers", group: "Capacity" },
    Entry { section: Section::Limits, name: "Limits", path: "/limits", group: "Capacity" },
    Entry { section: Section::Bulk, name: "Bulk jobs", path: "/bulk", group: "Operate" },
    Entry { section: Section::System, name: "System", path: "/system", group: "Operate" },
    Entry { section: Section::Access, name: "Access", path: "/access", group: "Operate" },
];

/// The symbols of all icons and marks. They are our own markup, and the only text that is not escaped.
const SYMBOLS: Html = Html::from_already_escaped_const(include_str!("../assets/icons.svg"));

/// Wraps a body in the HTML document, with the style sheet, the script and the icons.
fn document(visit: &Visit, status: StatusCode, title: &str, body: Html) -> Response {
    let file = |name| visit.links.bare(&assets::path(name));
    let document = html! {
        (DOCTYPE)
        html lang="en" data-theme=[&visit.theme] data-prefix=(visit.links.overview()) {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="htmx-config" content="history:false includeIndicatorCSS:false";
                title { (title) " · Leasehold" }
                link rel="icon" href=(file("logo.svg"));
                link rel="preload" href=(file("inter.woff2")) as="font" type="font/woff2" crossorigin;
                link rel="stylesheet" href=(file("app.css"));
                script defer src=(file("app.js")) {}
            }
            body { (SYMBOLS) (body) }
        }
    };
    (status, axum::response::Html(document.into_string())).into_response()
}

fn brand(to: &Link) -> Html {
    html! {
        a.brand href=(to) aria-label="Leasehold" {
            svg viewBox="0 0 24 24" aria-hidden="true" {
                rect.solid width="24" height="24" rx="6.5" {}
                path d="M7.5 6.5v11h10M12.5 12.5h5v-6h-5z" {}
            }
            span { "Leasehold" }
        }
    }
}

/// Renders a page without the frame, for a visitor who is not logged in.
pub(crate) fn alone(visit: &Visit, status: StatusCode, title: &str, body: Html) -> Response {
    document(visit, status, title, html! { main #page .alone { (brand(&visit.links.overview())) (body) } })
}

/// Renders an error for a visitor who is not logged in.
pub(crate) fn refusal(visit: &Visit, status: StatusCode, text: &str) -> Response {
    alone(visit, status, heading(status), explained(status, text, &visit.links.overview()))
}

/// Returns an error page for a known caller.
pub(crate) fn trouble(cx: &Cx, status: StatusCode, text: &str) -> Page {
    Page::new(None, heading(status), explained(status, text, &cx.back(cx.links.overview()))).status(status)
}

fn heading(status: StatusCode) -> &'static str {
    match status.as_u16() {
        404 => "Not found",
        401 | 403 => "Not allowed",
        400..=499 | 501 => "The request was rejected",
        _ => "The request failed",
    }
}

/// Renders the card of an error page, with a button that leads back.
fn explained(status: StatusCode, text: &str, back: &Link) -> Html {
    html! {
        div #trouble .card.question {
            div {
                h1 { (heading(status)) }
                p { (text) }
                div.row { a.button.end href=(back) data-close { "Go back" } }
            }
        }
    }
}

/// Renders a page in its frame. `said` is the flash message from the previous `POST`.
pub(crate) async fn framed(visit: &Visit, cx: &Cx, page: Page, said: Option<&str>) -> Response {
    let path = SECTIONS.iter().find(|entry| Some(entry.section) == page.section).map_or("", |entry| entry.path);
    let (switch, side) = futures::join!(Box::pin(switch::show(cx, path)), Box::pin(side(cx, page.section)));
    let body = html! {
        a.skip href="#page" { "Skip to the content" }
        aside.side { (brand(&cx.links.overview())) (switch) (side) }
        main {
            (top(visit, cx, &page))
            div #away role="status" {}
            div #page .page data-poll=[page.poll_ms] tabindex="-1" { (page.body) }
            div #said role="status" {
                @if let Some(said) = said {
                    div.card {
                        (mark("completed", Tone::Good, ""))
                        p { (said) }
                        a.plain href=(cx.here) data-dismiss aria-label="Dismiss" { (icon("close")) }
                    }
                }
            }
        }
        dialog #dialog {}
        (keys())
    };
    document(visit, page.status, &page.title, body)
}

/// Counts the groups of errors with a final failure in the last hour.
async fn failing(cx: &Cx) -> EngineResult<u64> {
    let read = async {
        let mut args = ListErrors::default();
        args.namespace = cx.namespace.clone();
        args.limit = Some(1000);
        Ok(cx.engine.list_errors(args).await?.items.iter().filter(|group| group.failed > 0).count() as u64)
    };
    cx.cached("failing", SHARED_MS, read).await.map(|count| *count)
}

/// Renders a count beside its section. A count that could not be read is a dash, because no badge means zero.
fn badge(tone: Tone, count: &EngineResult<u64>) -> Html {
    html! {
        @match count {
            Ok(0) => {},
            Ok(count) => { " " span.pill.end.(tone) { (grouped(*count)) } },
            Err(error) => { " " span.pill.end.late title={ "Unknown. " (sentence(error)) } { "–" } },
        }
    }
}

/// Renders the sections and the state of the nodes.
async fn side(cx: &Cx, current: Option<Section>) -> Html {
    // Read the counts for the badges, the nodes, and the sections to hide because their feature is not in use.
    let mut approvals = Ok(0);
    let mut errors = Ok(0);
    let mut cluster = None;
    let mut unused = Vec::new();
    if cx.has(Scope::Read) {
        let nodes = async { if cx.is_confined() { None } else { Some(cx.cluster().await) } };
        let waiting = async { cx.approvals().await.map(|page| u64::from(page.total)) };
        (approvals, errors, cluster, unused) = futures::join!(
            Box::pin(waiting),
            Box::pin(failing(cx)),
            Box::pin(nodes),
            Box::pin(usage::unused_sections(cx)),
        );
    }

    let is_shown = |section| match section {
        Section::System => !cx.is_confined(),
        Section::Access => !cx.is_confined() && cx.has(Scope::Admin),
        _ => current == Some(section) || !unused.contains(&section),
    };
    let entries: Vec<_> = SECTIONS.iter().filter(|entry| is_shown(entry.section)).collect();

    html! {
        nav #sections aria-label="Pages" {
            @for group in entries.chunk_by(|one, next| one.group == next.group) {
                @if !group[0].group.is_empty() { small { (group[0].group) } }
                @for Entry { section, name, path, .. } in group {
                    a href=(cx.links.to(path)) aria-current=[(current == Some(*section)).then_some("page")] {
                        (icon(path.strip_prefix('/').unwrap_or("overview")))
                        (name)
                        @if *section == Section::Approvals { (badge(Tone::Ask, &approvals)) }
                        @if *section == Section::Errors { (badge(Tone::Bad, &errors)) }
                    }
                }
            }
        }
        footer #nodes {
            @match cluster {
                Some(Ok(cluster)) => (nodes(cx, &cluster)),
                Some(Err(error)) => {
                    (mark("warning", Tone::Late, ""))
                    a href=(cx.links.system()) title=(sentence(&error)) { "Nodes unknown" }
                },
                None => {},
            }
        }
    }
}

/// Counts the silent and the lost nodes. A lost one is not missing once it has been restarted at its address.
fn count_missing(nodes: &[NodeDescription]) -> u64 {
    let is_back =
        |lost: &NodeDescription| nodes.iter().any(|node| node.state != NodeState::Lost && node.address == lost.address);
    let is_missing = |node: &&NodeDescription| match node.state {
        NodeState::Lost => !is_back(node),
        state => state == NodeState::Silent,
    };
    nodes.iter().filter(is_missing).count() as u64
}

/// Renders the foot of the side bar: the number of serving or missing nodes, the store and the version.
fn nodes(cx: &Cx, cluster: &ClusterDescription) -> Html {
    let is_serving = |node: &&NodeDescription| matches!(node.state, NodeState::Serving | NodeState::Forwarding);
    let serving = cluster.items.iter().filter(is_serving).count() as u64;
    let missing = count_missing(&cluster.items);
    let store = match cluster.store.as_str() {
        "sqlite" => "SQLite",
        "postgres" => "PostgreSQL",
        "redis" => "Valkey or Redis",
        "memory" => "In memory",
        other => other,
    };
    html! {
        @if missing > 0 || serving == 0 { (mark("warning", Tone::Late, "")) } @else { (mark("completed", Tone::Good, "")) }
        a href=(cx.links.system()) {
            @if missing > 0 { (plural(missing, "node")) " missing" } @else { (plural(serving, "node")) " serving" }
        }
        small { (store) " · version " (cluster.version) }
    }
}

/// Renders the top bar: the breadcrumb, the search field, the clock, the theme switch and the account.
fn top(visit: &Visit, cx: &Cx, page: &Page) -> Html {
    // The breadcrumb starts with the section, unless this is the section's own page.
    let section = SECTIONS.iter().find(|entry| Some(entry.section) == page.section && entry.name != page.title);
    let prefer = |name, value| visit.links.bare("/prefer").with(name, value).back_to(&cx.here);
    let (clock, other) = if cx.zones.is_local { ("utc", "Show times in UTC") } else { ("local", "Show local times") };
    let theme = if visit.theme.as_deref() == Some("dark") { "light" } else { "dark" };

    html! {
        div.top {
            nav #crumbs aria-label="Breadcrumb" {
                @if let Some(Entry { name, path, .. }) = section {
                    a href=(cx.links.to(path)) { (name) } span.faint { " / " }
                }
                @for (text, to) in &page.crumbs { a href=(to) { (text) } span.faint { " / " } }
                (page.title)
            }
            form.find role="search" aria-label="Everything" action=(cx.links.bare("/find")) {
                (icon("find"))
                input #find name="q" aria-label="Find" placeholder="Find a name, an id or an error"
                    autocomplete="off" required;
                @for (name, value) in cx.links.overview().query() { input type="hidden" name=(name) value=(value); }
                kbd.scripted { "/" }
            }
            span #pulse {
                @if page.poll_ms.is_some() { span.live.scripted { "Live" } }
                a href=(prefer("clock", clock)) title=(other) { (cx.format(cx.now, "%H:%M %Z")) }
            }
            a.plain href=(prefer("theme", theme)) data-theme-switch aria-label="Theme" title="Light or dark" {
                (icon("theme"))
            }
            (account(cx))
        }
    }
}

fn account(cx: &Cx) -> Html {
    let caller = &cx.caller;
    let scopes = caller.scopes().iter().map(|scope| scope.name()).collect::<Vec<_>>().join(", ");
    html! {
        @if caller.is_read_only() { span.pill.idle { "Read-only" } }
        @if caller.kind() != CallerKind::Anybody {
            details.menu.account {
                summary.plain aria-label="Account" title=(caller.name()) { (icon("user")) }
                div {
                    p { b { (caller.name()) } small { (scopes) } }
                    @if matches!(caller.kind(), CallerKind::Root | CallerKind::Key) {
                        form method="post" action=(cx.links.bare("/logout")) {
                            button.button { (icon("logout")) "Log out" }
                        }
                    }
                }
            }
        }
    }
}

/// Renders the dialog that lists the keyboard shortcuts.
fn keys() -> Html {
    const KEYS: [(&str, &str); 7] = [
        ("/", "Find"),
        ("f", "Filter the list"),
        ("j", "Next row"),
        ("k", "Previous row"),
        ("x", "Select the row"),
        ("Enter", "Open the row"),
        ("?", "Show these shortcuts"),
    ];
    html! {
        dialog #keys aria-label="Keyboard shortcuts" {
            form.card.question method="dialog" {
                div {
                    h2 { "Keyboard shortcuts" }
                    dl.facts { @for (key, effect) in KEYS { dt { kbd { (key) } } dd { (effect) } } }
                    div.row { button.button.end { "Close" } }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_node_is_missing_until_it_is_back_at_its_address() {
        let node = |state, address: &str| {
            let mut node = NodeDescription::default();
            node.state = state;
            node.address = Some(address.to_owned());
            node
        };
        let mut nodes = vec![node(NodeState::Serving, "a:1"), node(NodeState::Lost, "b:1")];
        assert_eq!(count_missing(&nodes), 1);
        nodes.push(node(NodeState::Serving, "b:1"));
        assert_eq!(count_missing(&nodes), 0);
    }
}
