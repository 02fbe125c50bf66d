//! Formats the result of a call as text that does not name the store.

use leasehold_contract::{ApiKeyView, EngineError, EngineResult, Prepared, SuspendOutcome, Task, TaskSteps};
use leasehold_core::error::ValidationKind;
use leasehold_core::handle::BackendTag;
use leasehold_generators::{Held, Reply};

/// Returns the whole result as text.
pub fn describe(result: &EngineResult<Reply>, tag: BackendTag) -> String {
    match result {
        Err(error) => refused(error),
        Ok(Reply::CreateExecutions(all)) => {
            format!("{:?}", all.iter().map(|one| one.as_ref().map_err(refused)).collect::<Vec<_>>())
        }
        Ok(Reply::Suspend(outcome) | Reply::SuspendByTriple(outcome)) => match outcome {
            SuspendOutcome::Suspended { handle, .. } => {
                format!("suspended {:?} {:?}", outcome.details(), Held::read(handle.clone(), tag))
            }
            SuspendOutcome::AlreadySatisfied { .. } => format!("{outcome:?}"),
        },
        Ok(Reply::Prepare(Prepared::Applied { .. })) => "applied".to_owned(),
        Ok(Reply::Capabilities(all)) => {
            format!("{} {:?} {:?}", all.identity.family == tag.as_str(), all.identity.version, all.supports)
        }
        Ok(Reply::BackendLabel(label)) => (*label == tag.as_str()).to_string(),
        // Its count and its cursor depend on the layout of the store.
        Ok(Reply::ReconcileIndex(checked)) => format!("flaws {:?}", checked.flaws),
        Ok(Reply::DescribeCluster(all)) => format!("{} {} {}", all.store == tag.as_str(), all.format, all.partitions),
        // The running tasks depend on the store.
        Ok(Reply::DescribeSupervision(tree)) => {
            format!("{:?}", tree.items.iter().map(|row| (&row.kind, row.restarts)).collect::<Vec<_>>())
        }
        Ok(Reply::CreateApiKey(new) | Reply::RotateApiKey(new)) => {
            format!("{} {:?} {:?}", api_key(&new.key), new.private_lanes, new.warnings)
        }
        Ok(Reply::GetApiKey(key) | Reply::UpdateApiKey(key) | Reply::RevokeApiKey(key)) => api_key(key),
        Ok(Reply::ListApiKeys(page)) => {
            format!("{:?} {:?}", page.items.iter().map(api_key).collect::<Vec<_>>(), page.next)
        }
        // Executions that fail at one instant in several partitions are named in the order of their commits.
        Ok(Reply::ListErrors(page)) => {
            let mut page = page.clone();
            let named: Vec<_> = page.items.iter().map(|group| group.execution_ids.len()).collect();
            for group in &mut page.items {
                group.execution_ids.sort_unstable();
                // Beyond five failures, that order also decides which ones are named.
                if group.failed + group.retried > 5 {
                    group.execution_ids.clear();
                }
            }
            format!("{page:?} {named:?}")
        }
        // The samples of groups depend on that order too.
        Ok(Reply::ListFindings(page)) => {
            format!("{:?}", page.items.iter().map(|found| (&found.summary, found.count)).collect::<Vec<_>>())
        }
        // The entries that come with these two depend on the engine's cache.
        Ok(Reply::PollTasks(tasks)) => {
            let bounds = |steps: &TaskSteps| (steps.floor, steps.length);
            let shown = |one: &Task| (Task { steps: None, ..one.clone() }, one.steps.as_ref().map(bounds));
            format!("{:?}", tasks.iter().map(shown).collect::<Vec<_>>())
        }
        Ok(Reply::WriteSteps(written)) => format!("{:?} {}", written.outcome, written.length),
        Ok(reply) => match &reply.leases(tag)[..] {
            [] => format!("{reply:?}"),
            leases => format!("{leases:?}"),
        },
    }
}

/// Returns a key without its random id.
fn api_key(key: &ApiKeyView) -> String {
    format!("{key:?}").replace(&key.key_id.to_string(), "")
}

/// An error: what it is, what to do about it, and its details. Where it names
/// the store, the name is left out.
fn refused(error: &EngineError) -> String {
    let details = match error.root() {
        EngineError::Transport { kind, message, .. } => format!("{kind:?} {message}"),
        EngineError::Validation { kind: kind @ ValidationKind::HandleFromOtherBackend, .. } => format!("{kind:?}"),
        root => format!("{root:?}"),
    };
    format!("refused: {} {:?} {details}", error.code(), error.class())
}
