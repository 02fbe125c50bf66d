//! Logs two warnings about access when the server starts.
//!
//! * A store that was restored from a backup may contain API keys that were revoked after the backup.
//! * A *grant* (`[[access.grant]]`) gives a role to a group of dashboard users. If it has no budget or quota, the group
//!   can bypass the limits of its namespace's API keys.

use crate::config::Access;
use leasehold_contract::{ApiKeyView, Engine, EngineResult, ListApiKeys, Role};
use leasehold_core::access::Scope;

async fn live_keys(engine: &dyn Engine) -> EngineResult<Vec<ApiKeyView>> {
    let (mut keys, mut args) = (Vec::new(), ListApiKeys::default());
    args.limit = Some(1000);
    loop {
        let page = engine.list_api_keys(args.clone()).await?;
        keys.extend(page.items.into_iter().filter(|key| !key.is_expired));
        args.cursor = page.next;
        if args.cursor.is_none() {
            return Ok(keys);
        }
    }
}

/// Returns true if the role with this name may submit work.
fn submits(role: &str) -> bool {
    Role::ALL.iter().any(|one| one.name().eq_ignore_ascii_case(role.trim()) && one.scopes().contains(Scope::Submit))
}

/// Logs the warnings. It reads the keys only if the store was restored, or a grant has no limits.
pub(super) async fn review(engine: &dyn Engine, access: &Access, is_restored: bool) {
    let confined = access.grant.iter().filter(|grant| grant.namespace.is_some() && submits(&grant.role));
    let unlimited: Vec<_> = confined.filter(|one| one.budget_ids.is_empty() && one.quota_policy_id.is_none()).collect();
    if !is_restored && unlimited.is_empty() {
        return;
    }

    let keys = match live_keys(engine).await {
        Ok(keys) => keys,
        Err(error) => {
            return tracing::warn!(
                %error,
                is_restored,
                "could not check the API keys at start-up; the server starts anyway. Review them with \
                 `leasehold api-key list`"
            );
        }
    };

    if is_restored && !keys.is_empty() {
        tracing::warn!(
            keys = keys.iter().map(|key| key.name.as_str()).collect::<Vec<_>>().join(", "),
            "this store is a restored backup in which these API keys are valid; if you revoked or rotated any of them \
             after the backup, do so again"
        );
    }

    // A group without limits is suspicious only if an API key of the same namespace has some.
    for grant in unlimited {
        let mut own = keys.iter().filter(|key| key.namespace.as_ref().map(ToString::to_string) == grant.namespace);
        if let Some(key) = own.find(|key| !key.budget_ids.is_empty() || key.quota_policy_id.is_some()) {
            tracing::warn!(
                group = grant.group,
                key = key.name,
                "this group can submit work without the limits of its namespace's API key; set budget_ids or \
                 quota_policy_id in the group's grant"
            );
        }
    }
}
