//! Renders the graph of a flow as SVG. `graph.rs` chooses the boxes and arrows, and `layout.rs` positions them.
//!
//! A *node* here is a box. It holds one member, or a *stack* of similar members.

use super::graph::{Arrow, Node};
use super::layout::{HEIGHT, Layout, Shape, WIDTH};
use super::members::{join, name, rank};
use super::read::{Flow, on_blocking_thread, shares, tally};
use crate::prelude::*;
use leasehold_core::state::PublicState;
use std::fmt::Write;
use std::hash::{DefaultHasher, Hash, Hasher};

/// The maximum number of arrows of a page.
const ARROWS_MAX: usize = 2000;

const LAYOUT_KEPT_MS: u64 = 3_600_000;

pub(super) async fn show(cx: &Cx, flow: &Flow) -> Html {
    let graph = &flow.graph;
    if graph.nodes.is_empty() {
        return html! {};
    }

    // Choose the boxes to show, and keep the arrows between them. From here on, an arrow's ends are indexes in `shown`.
    let chosen = flow.member(cx, "member").or_else(|| flow.member(cx, "stack")).map(|at| graph.node_of[at]);
    let shown = graph.shown(chosen);
    let place = |node: usize| shown.binary_search(&node).ok();
    let between = graph.arrows.iter().filter_map(|((from, to), state)| Some((place(*from).zip(place(*to))?, *state)));
    let (arrows, states): (Vec<_>, Vec<_>) = between.take(ARROWS_MAX).unzip();

    // A shape does not include states, so a flow that fits the page is laid out only once for each revision.
    let shape = Shape { depths: shown.iter().map(|at| graph.nodes[*at].depth).collect(), arrows: arrows.clone() };
    let mut hasher = DefaultHasher::new();
    shape.hash(&mut hasher);
    let key = format!("{} {} {}", flow.header.flow_id, flow.header.graph_revision, hasher.finish());
    let layout = match cx.cached(&key, LAYOUT_KEPT_MS, on_blocking_thread(move || shape.lay_out())).await {
        Ok(layout) => layout,
        Err(error) => return card("Graph", html! {}, failed(&error)),
    };

    let failure = graph.culprit();
    // Draw broken arrows last, so that they are on top.
    let mut order: Vec<_> = (0..arrows.len()).collect();
    order.sort_by_key(|at| states[*at]);

    let body = html! {
        @if shown.len() < graph.nodes.len() {
            (notice(Tone::Idle, html! {
                "This shows " (shown.len()) " of " (grouped(graph.nodes.len() as u64)) " boxes, around "
                (match (chosen, failure) {
                    (Some(_), _) => "the selected member.",
                    (None, Some(_)) => "the failures. Select a member to see its neighbours.",
                    (None, None) => "the unfinished members. Select a member to see its neighbours.",
                })
            }))
        }
        @if arrows.len() == ARROWS_MAX {
            (notice(Tone::Idle, html! { "Only the first " (grouped(ARROWS_MAX as u64)) " arrows are drawn." }))
        }

        div #graph .graph role="group" aria-label="Graph of the flow" tabindex="0" {
            svg width=(layout.width.ceil()) height=(layout.height.ceil()) {
                @for at in order {
                    @let class = match states[at] {
                        Arrow::Met => "met",
                        Arrow::Open | Arrow::Spare => "open",
                        Arrow::Broken => "broken",
                    };
                    path.arrow.(class) d=(route(&layout, arrows[at], &layout.passes[at])) {}
                }
                @for (at, corner) in shown.iter().zip(&layout.corners) {
                    (node(cx, flow, &graph.nodes[*at], *corner, chosen == Some(*at), chosen.or(failure) == Some(*at)))
                }
            }
        }
    };

    let stacks = graph.nodes.iter().filter(|node| node.members.len() > 1).count() as u64;
    let beside = html! {
        small { (plural(graph.members.len() as u64, "member")) @if stacks > 0 { " · similar members are stacked" } }
    };
    card("Graph", beside, body)
}

/// Returns the SVG path of an arrow, including its head. It bends only between columns, where there are no boxes.
fn route(layout: &Layout, (from, to): (usize, usize), passes: &[(f64, f64)]) -> String {
    let mut x = layout.corners[from].0 + WIDTH;
    let mut y = layout.corners[from].1 + HEIGHT / 2.0;

    // Each segment is a curve to the point (`left`, `next`), and then a horizontal line of length `straight`. The last
    // one ends 2 pixels before the downstream box.
    let end = (layout.corners[to].0 - 8.0, layout.corners[to].1 + HEIGHT / 2.0, 6.0);
    let mut path = format!("M{x:.0} {y:.0}");
    for (left, next, straight) in passes.iter().map(|(x, y)| (x - WIDTH / 2.0, *y, WIDTH)).chain([end]) {
        let bend = f64::midpoint(x, left);
        write!(path, "C{bend:.0} {y:.0} {bend:.0} {next:.0} {left:.0} {next:.0}h{straight}")
            .expect("a string takes all");
        x = left + straight;
        y = next;
    }

    // Add the arrowhead.
    path + "m-4 -4l4 4l-4 4"
}

/// Shortens a text to the letters that a box has room for.
fn fitted(text: &str, letters: usize) -> String {
    if text.chars().count() <= letters {
        text.to_owned()
    } else {
        text.chars().take(letters - 1).chain(['…']).collect()
    }
}

/// Renders one box at a position. The page's script scrolls to the box that has `is_centre`.
fn node(cx: &Cx, flow: &Flow, node: &Node, (x, y): (f64, f64), is_chosen: bool, is_centre: bool) -> Html {
    let members = || node.members.iter().map(|at| &flow.graph.members[*at]);
    let first = &flow.graph.members[node.members[0]];
    // A stack takes the state of the member that most needs attention.
    let state = members().min_by_key(|member| rank(member)).map_or(first.public_state, |it| it.public_state);
    let (name_of_symbol, tone, word) = look(state);
    let is_stack = node.members.len() > 1;

    let page = cx.links.flow(flow.header.flow_id);
    let (heading, times, note, link) = if is_stack {
        let times = format!(" ×{}", grouped(node.members.len() as u64));
        (&*first.execution_kind, times, tally(&node.counts), page.with("stack", first.execution_id.plain()))
    } else {
        let note = if name(first) == first.execution_kind {
            word.to_owned()
        } else {
            format!("{word} · {}", first.execution_kind)
        };
        (name(first), String::new(), note, page.with("member", first.execution_id.plain()))
    };
    let label = format!("{heading}{times}: {note}");

    // The bar at the bottom of a stack has a margin of 12 pixels on each side, and each part is at least 3 wide.
    let mut left = 12.0;
    let parts = shares(&node.counts).into_iter().map(|(count, _, tone)| {
        let width = (WIDTH - 24.0) * f64::from(count) / node.members.len() as f64;
        left += width;
        ((left - width).min(WIDTH - 15.0), width.max(3.0), tone)
    });

    html! {
        a.box.(tone).chosen[is_chosen].skipped[state == PublicState::Skipped] href=(link) data-soft
            data-choose data-centre[is_centre] transform=(format!("translate({x:.0} {y:.0})")) {
            title { (label) }
            @if is_stack { rect.sheet x="6" y="5" width=(WIDTH - 12.0) height=(HEIGHT) rx="8" {} }
            rect.sheet width=(WIDTH) height=(HEIGHT) rx="8" {}
            @if let Some(rule) = join(first) { text.rule-of x="2" y="-4" { (rule) } }
            // The nested `svg` clips text that is wider than estimated.
            svg width=(WIDTH - 6.0) height=(HEIGHT) {
                g.mark { use href=(symbol(name_of_symbol)) x="12" y="10" width="16" height="16" {} }
                // The numbers passed to `fitted` are the characters that each line has room for.
                text.heading x="36" y="22.5" { (fitted(heading, 23 - times.chars().count())) tspan { (times) } }
                text x=(if is_stack { 12 } else { 36 }) y="41" { (fitted(&note, if is_stack { 34 } else { 29 })) }
            }
            @if is_stack {
                @for (left, width, tone) in parts {
                    rect.share.(tone) x=(format!("{left:.1}")) y="47" width=(format!("{width:.1}")) height="3" {}
                }
            }
        }
    }
}
