//! Renders the namespace switch in the side bar.

use crate::parts::figures::listed;
use crate::prelude::*;
use leasehold_contract::{ListKinds, ReadStats};
use leasehold_core::access::lane_owner;
use leasehold_core::ids::Namespace;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The maximum number of namespaces in the menu. Others can be typed into its field.
const OFFERED_MAX: usize = 50;

/// The namespaces that a caller can select. The caller's permissions may differ in each.
pub(crate) struct Choices {
    /// The namespaces in the caller's API key or grants.
    pub granted: Vec<Namespace>,
    /// True if the caller may also select any other namespace, or all of them.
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

/// Renders the switch, whose links lead to the list at `path`.
pub(crate) async fn show(cx: &Cx, path: &str) -> Html {
    let chosen = cx.namespace.as_ref().map(ToString::to_string);
    let Choices { granted, has_all } = &cx.choices;
    let known = if *has_all { cx.cached("namespaces", SHARED_MS, known(cx)).await } else { Ok(Arc::default()) };
    let mut names: BTreeSet<_> = granted.iter().map(ToString::to_string).collect();
    names.extend(known.iter().flat_map(|all| all.iter().take(OFFERED_MAX).cloned()));

    let offer = |name: Option<&String>| {
        let to = cx.links.bare(path).maybe("namespace", name);
        let is_chosen = name == chosen.as_ref();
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
