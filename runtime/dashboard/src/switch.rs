//! Draws the choice of a namespace.

use crate::parts::figures::listed;
use crate::prelude::*;
use leasehold_contract::{ListKinds, ReadStats};
use leasehold_core::access::lane_owner;
use leasehold_core::ids::Namespace;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The most namespaces that are offered beside the field.
const OFFERED_MAX: usize = 50;

/// The choices that a caller has before making one. Its rights may differ in each.
pub(crate) struct Choices {
    /// The namespaces that its key or its grants name.
    pub granted: Vec<Namespace>,
    /// True if it may also choose any other, or all at once.
    pub has_all: bool,
}

impl Choices {
    pub fn refusal(&self) -> EngineError {
        let names: Vec<_> = self.granted.iter().map(|name| format!("`{name}`")).collect();
        Denial::NamespaceRefused
            .error(format!("you do not have access to this namespace; choose {}", listed(&names, "or")))
    }
}

/// Returns the namespaces with recent work or a private lane. Both come from memory; no store lists namespaces.
async fn known(cx: &Cx) -> EngineResult<BTreeSet<String>> {
    let lanes = cx.engine.read_stats(ReadStats { limit: Some(1000), ..ReadStats::default() });
    let (lanes, kinds) = futures::try_join!(lanes, cx.engine.list_kinds(ListKinds::default()))?;
    let owners = lanes.items.iter().filter_map(|lane| lane_owner(lane.lane_id.as_ref()?));
    Ok(owners.chain(kinds.items.iter().map(|kind| kind.namespace.as_str())).map(str::to_owned).collect())
}

/// Draws the switch, whose links lead to the list at `path`.
pub(crate) async fn show(cx: &Cx, path: &str) -> Markup {
    let chosen = cx.namespace.as_ref().map(ToString::to_string);
    let Choices { granted, has_all } = &cx.choices;
    let known = if *has_all { cx.cached("namespaces", SHARED_MS, known(cx)).await } else { Ok(Arc::default()) };
    let mut names: BTreeSet<_> = granted.iter().map(ToString::to_string).collect();
    names.extend(known.iter().flat_map(|all| all.iter().take(OFFERED_MAX).cloned()));
    let offer = |name: Option<&String>| {
        let (to, is_chosen) = (cx.links.bare(path).maybe("namespace", name), name == chosen.as_ref());
        let text = name.map_or("All namespaces", String::as_str);
        html! { li { a.button href=(to) aria-current=[is_chosen.then_some("true")] { (text) } } }
    };
    let present = chosen.as_deref().unwrap_or("All namespaces");
    html! {
        @if !has_all && granted.len() < 2 {
            p.switch.fixed title="You have access to one namespace" { small { "Namespace" } b { (present) } }
        } @else {
            details.menu.switch.chosen[chosen.is_some()] {
                summary.button { span { (present) } (icon("down")) }
                div {
                    ul aria-label="Namespaces" {
                        @if *has_all { (offer(None)) }
                        @for name in &names { (offer(Some(name))) }
                    }
                    @if *has_all {
                        form action=(cx.links.bare(path)) {
                            label.field {
                                span { "Another namespace" }
                                input name="namespace" autocomplete="off" autocapitalize="none" required;
                                @if let Err(error) = &known {
                                    small title=(sentence(error)) { "Could not load the namespaces." }
                                }
                            }
                            button.button.main { "Switch" }
                        }
                    }
                }
            }
        }
    }
}
