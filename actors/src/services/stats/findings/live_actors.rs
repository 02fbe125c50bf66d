//! Finds the live actors on all nodes whose call has run for too long.

use super::Scope;
use super::wording::{finding, rough};
use crate::apps::live::{HUNG_AFTER, hung_actors};
use crate::cluster::protocol::{HungActor, ListHung};
use futures::future::join_all;
use leasehold_contract::{EngineResult, Finding, FindingPage, Severity};

pub(super) async fn check(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let mut page = FindingPage::default();
    // Live actors belong to no namespace.
    if scope.namespace.is_some() {
        return Ok(page);
    }

    let mut hung = hung_actors(scope.engine);
    let peers: Vec<_> = scope.engine.env.cluster.iter().flat_map(|cluster| cluster.peers()).collect();
    for response in join_all(peers.iter().map(|peer| peer.ask(&ListHung {}))).await {
        match response {
            Ok(actors) => hung.extend(actors),
            Err(_) => page.unchecked.push("The live actors of one node could not be checked.".to_owned()),
        }
    }
    page.items.extend(hung.into_iter().map(describe));
    Ok(page)
}

fn describe(actor: HungActor) -> Finding {
    let HungActor { kind, key, method, running_ms } = actor;
    let summary = format!("The live actor {kind:?} with the key {key:?} has run {method:?} for {}.", rough(running_ms));
    let detail = format!(
        "Its other messages wait behind that call. Give it a timeout below {} s, or let it reply later. Restarting the \
         actor's node cancels the call.",
        HUNG_AFTER.as_secs()
    );
    let mut found = finding("live_actor_hung", Severity::Warning, summary, detail, &[]);
    found.command = None;
    found.count = 1;
    found
}
