//! Reports the findings about failovers of the store: lost commits, lagging replicas, and *stranded* workflows, which
//! wait for a child that the store has lost.
//!
//! Other code detects these problems and stores them as `Incidents`. This check only reads that value.
//!
//! A node remembers its commits only in memory, so no loss is reported if all nodes are stopped for a restore. Each
//! loss logs `the store has lost acknowledged commits` and raises a separate `LeaseholdCommitsLost` alert, unless it is
//! within a minute of the previous loss.

use super::wording::finding;
use super::{OP, Scope};
use crate::engine::EngineHandle;
use crate::env::incidents::{Incidents, LostCommits, ReplicaLag};
use crate::services::steps::stranded::waiting_parent;
use futures::future::try_join_all;
use leasehold_backend::urgency;
use leasehold_contract::{EngineResult, Finding, FindingPage, Severity};
use leasehold_core::record::Execution;
use leasehold_core::time::{Rfc3339, TimestampMs};

/// The time for which lost commits are listed.
const LOSS_LISTED_MS: u64 = 86_400_000;

/// The time for which a lagging replica is listed after its last report.
const LAG_LISTED_MS: u64 = 600_000;

pub(super) async fn check(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let engine = scope.engine;
    let incidents = Incidents::read(&*engine.env.backend).await.map_err(engine.store_failed(OP))?;
    let parents = try_join_all(incidents.stranded.iter().map(|spawn| waiting_parent(engine, *spawn))).await?;

    let now = engine.env.time.now();
    let losses = listed(&incidents.losses, now);
    let lag = incidents.replica_lag.filter(|lag| now.since(lag.at) < LAG_LISTED_MS);
    let parents = parents.iter().flatten().filter(|parent| scope.covers(&parent.spec.namespace));

    let mut page = FindingPage::default();
    page.items.extend(losses.map(of_loss));
    page.items.extend(lag.map(|lag| of_lag(scope, &lag)));
    page.items.extend(parents.map(|parent| of_stranded(parent)));
    if incidents.is_sweep_incomplete {
        page.unchecked.push(
            "Some executions could not be checked for lost children. See the server log for the cause.".to_owned(),
        );
    }
    Ok(page)
}

fn listed(losses: &[LostCommits], now: TimestampMs) -> impl Iterator<Item = &LostCommits> {
    losses.iter().filter(move |loss| now.since(loss.noticed_at) < LOSS_LISTED_MS)
}

/// Updates the metric `commit_losses`. It keeps its series while the store fails, so that no loss alerts twice.
pub(super) async fn update_metric(engine: &EngineHandle) {
    let env = &engine.env;
    match urgency::needed(Incidents::read(&*env.backend)).await {
        Ok(incidents) => {
            let times = listed(&incidents.losses, env.time.now()).map(|loss| Rfc3339(loss.noticed_at).to_string());
            *env.meters.commit_losses.lock() = times.collect();
        }
        Err(error) => env.store_health.note(&error),
    }
}

fn of_loss(loss: &LostCommits) -> Finding {
    let summary = format!("The store has lost commits from {} to {}.", Rfc3339(loss.from), Rfc3339(loss.until));
    let mut found = Finding::new("commits_lost", Severity::Failure, summary);
    found.detail.push_str(
        "A failover or a restore rolled the store back. Submits, messages and cancels from that period may be gone, \
         so check them and send them again. Work that ran in that period may run again.",
    );
    found
}

fn of_lag(scope: Scope<'_>, lag: &ReplicaLag) -> Finding {
    let summary = "Children and messages no longer wait for a replica of the store.".to_owned();
    let detail = format!("{}. Until that is fixed, a failover can lose or repeat them.", lag.reason);
    finding("replica_lagging", Severity::Warning, summary, scope.of_server(detail), &["doctor"])
}

fn of_stranded(parent: &Execution) -> Finding {
    let id = parent.id.plain();
    let summary = format!("{} {id} waits for a child that the store has lost.", parent.spec.kind);
    let detail = "Check whether the child had any effect. Then cancel this execution and replay it.".to_owned();

    let mut found = finding("work_stranded", Severity::Failure, summary, detail, &["cancel", &id]);
    found.execution_id = Some(parent.id);
    found.kind = Some(parent.spec.kind.to_string());
    found.namespace = Some(parent.spec.namespace.clone());
    found
}
