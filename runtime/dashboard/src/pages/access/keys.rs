//! Creates, changes, rotates and revokes API keys.
//!
//! A new secret appears only in the response to its `POST`, never in a URL, a cookie or the cache.
//!
//! Each action has two handlers: `ask_create`, for example, renders the form, and `create` handles its `POST`.

use super::{SOON_MS, last_use, reach, role};
use crate::fields::refused;
use crate::parts::figures::tags;
use crate::prelude::*;
use leasehold_contract::{
    ApiKeyIssued, ApiKeyView, CreateApiKey, GetApiKey, KeyTerm, RevokeApiKey, Role, RotateApiKey, UpdateApiKey,
};
use leasehold_core::ids::{BudgetId, Namespace, QuotaPolicyId};
use std::fmt::Display;
use std::str::FromStr;

/// Returns true if the caller has logged in with this key.
pub(super) fn is_own(cx: &Cx, key: &ApiKeyView) -> bool {
    cx.caller.key_id() == Some(&key.key_id.to_string())
}

/// Reads a form field with a duration such as `90d`, in milliseconds.
fn time(cx: &Cx, name: &str) -> EngineResult<Option<u64>> {
    let time = cx.form.get(name).map(leasehold_input::duration).transpose().map_err(|error| refused(name, &error))?;
    Ok(time.map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX)))
}

/// Reads a field whose values are separated by commas.
fn several<T: FromStr<Err: Display>>(cx: &Cx, name: &str) -> EngineResult<Vec<T>> {
    let values = cx.form.get(name).unwrap_or_default().split(',').map(str::trim).filter(|value| !value.is_empty());
    values.map(|value| value.parse().map_err(|error| refused(name, &error))).collect()
}

fn budgets(cx: &Cx) -> EngineResult<Vec<BudgetId>> {
    let given = several::<String>(cx, "budgets")?;
    given.iter().map(|text| BudgetId::resolve(text).map_err(|error| refused("budgets", &error))).collect()
}

fn joined(values: impl IntoIterator<Item: Display>) -> String {
    values.into_iter().map(|value| value.to_string()).collect::<Vec<_>>().join(", ")
}

/// Formats a duration without rounding, so that saving the form does not change it.
pub(super) fn exact(ms: u64) -> String {
    let unit =
        [(86_400_000, "d"), (3_600_000, "h"), (1000, "s")].into_iter().find(|(size, _)| ms.is_multiple_of(*size));
    unit.map_or_else(|| format!("{ms}ms"), |(size, name)| format!("{}{name}", ms / size))
}

/// Renders the fields that decide how a key may vote on approvals. `key` is `None` for a new key.
fn person_fields(key: Option<&ApiKeyView>) -> Html {
    let groups = joined(key.iter().flat_map(|key| &key.groups));
    let holders = html! {
        option value="program" { "A program" }
        option value="person" selected[key.is_some_and(|key| key.personal)] { "One person" }
    };
    html! {
        div.fields {
            (select("Used by", "holder", holders, "A program may vote under any name."))
            (field("Groups", "groups", &groups, "Approver groups that this person may vote for."))
        }
    }
}

/// Renders the fields that limit a key which is confined to one namespace. `key` is `None` for a new key.
fn tenant_fields(key: Option<&ApiKeyView>) -> Html {
    let [lanes, budgets, quota, priority, retention] = key.map_or_else(Default::default, |key| {
        let retention = joined(key.max_retention_ms.map(exact));
        [joined(&key.lanes), joined(&key.budget_ids), joined(key.quota_policy_id), joined(key.max_priority), retention]
    });
    html! {
        (field("Shared lanes", "lanes", &lanes, "Extra lanes that this key may submit to, separated by commas."))
        (field("Budgets", "budgets", &budgets, "Names or ids of budgets that apply to all work from this key."))
        (field("Quota", "quota", &quota, "Name or id of the quota that applies to all work from this key."))
        div.fields {
            (field("Highest priority", "priority", &priority, "Empty means 9000."))
            (field("Longest retention", "retention", &retention, "Such as 30d. Empty means no limit."))
        }
    }
}

pub(super) fn ask_create(cx: &Cx) -> Answer {
    let roles = html! { @for role in Role::ALL { option value=(role.name()) { (role.name()) ": " (role.scopes()) } } };
    let body = html! {
        (field("Name", "name", "", "Shown in the audit log and on votes."))
        (select("Role", "role", roles, ""))
        div.fields {
            @let chosen = cx.namespace.as_ref().map_or("", Namespace::as_str);
            (field("Namespace", "confined", chosen, "Empty means all namespaces."))
            (field("Expires after", "expires", "90d", "Empty means never."))
        }
        (person_fields(None))
        details.further { summary { "Options for a namespace-scoped key" } (tenant_fields(None)) }
    };
    Confirm::new("Create an API key", "Create", cx.links.access(), body).reply(cx, Section::Access)
}

pub(super) async fn create(cx: &Cx) -> Answer {
    let word = cx.form.get("role").unwrap_or_default();
    let names: Vec<_> = Role::ALL.iter().map(|role| role.name()).collect();
    let role = Role::ALL
        .iter()
        .find(|role| role.name() == word)
        .ok_or_else(|| leasehold_input::unknown("role", word, &names))?;
    let mut args = CreateApiKey::new(cx.form.need::<String>("name")?, *role);
    args.namespace = cx.form.parse("confined")?;
    args.expires_in_ms = time(cx, "expires")?;
    args.lanes = several(cx, "lanes")?;
    args.budget_ids = budgets(cx)?;
    args.groups = several(cx, "groups")?;
    args.quota_policy_id = cx.form.read("quota", QuotaPolicyId::resolve)?;
    args.personal = cx.form.get("holder") == Some("person");
    args.max_priority = cx.form.parse("priority")?;
    args.max_retention_ms = time(cx, "retention")?;
    issued(cx, &cx.engine.create_api_key(args).await?)
}

fn facts(cx: &Cx, key: &ApiKeyView) -> Html {
    html! {
        dl.facts {
            dt { "Role" } dd { (role(key)) span.faint { " · " (key.scopes) } }
            dt { "Access to" } dd { (reach(cx, key)) }
            dt { "Last used" } dd { (last_use(cx, key)) }
            dt { "Expires" }
            dd { @match key.expires_at { Some(at) => (cx.minute(at.0)), None => span.faint { "never" }, } }
        }
    }
}

/// Renders the page that shows a new secret, after a key was created or rotated.
fn issued(cx: &Cx, issued: &ApiKeyIssued) -> Answer {
    let key = &issued.key;
    let secret = issued.secret.reveal();
    let lanes: Vec<_> = issued.private_lanes.iter().map(ToString::to_string).collect();
    let body = html! {
        (title(&format!("The secret of {}", key.name), html! {}, html! {
            "Copy the secret now. It is not stored and cannot be shown again."
        }))
        section.card.issued {
            div.secret {
                code #secret { (secret) }
                button.button.main.scripted type="button" data-copy=(secret) { (icon("copy")) "Copy the secret" }
            }
            (facts(cx, key))
            @if let Some(at) = key.old_secret_expires_at {
                (notice(Tone::Idle, html! { "The old secret works until " (cx.minute(at.0)) "." }))
            }
            @if !lanes.is_empty() {
                (notice(Tone::Idle, html! { "This key can access all work in these lanes: " (tags(&lanes, 100)) }))
            }
            @for warning in &issued.warnings { (notice(Tone::Late, html! { (warning) })) }
            div.foot {
                small { "The CLI, Python and TypeScript read it from " code { "LEASEHOLD_TOKEN" } ". People log in with it." }
                a.button.end href=(cx.links.access()) { "Done" }
            }
        }
    };
    Page::new(Section::Access, &key.name, body).reply()
}

async fn read(cx: &Cx) -> EngineResult<ApiKeyView> {
    cx.engine.get_api_key(GetApiKey::new(cx.path.need::<String>("key")?)).await
}

pub(super) async fn ask_update(cx: &Cx) -> Answer {
    let key = read(cx).await?;
    let body = html! {
        p.soft { "The secret and the role do not change. Existing work and schedules keep their limits." }
        (person_fields(Some(&key)))
        @if key.namespace.is_some() { (tenant_fields(Some(&key))) }
        (field("Expires after", "expires", "", "Leave empty to keep the expiry."))
    };
    Confirm::new(format!("Change the key {}", key.name), "Save", cx.links.access(), body).reply(cx, Section::Access)
}

pub(super) async fn update(cx: &Cx) -> Answer {
    let mut args = UpdateApiKey::new(cx.path.need::<String>("key")?);
    // The form contains every setting of the key, so an empty field removes that setting. `unset` removes only those
    // that get no value below.
    args.unset = vec![KeyTerm::QuotaPolicyId, KeyTerm::MaxPriority, KeyTerm::MaxRetentionMs];
    args.personal = Some(cx.form.need::<String>("holder")? == "person");
    args.groups = Some(several(cx, "groups")?);
    args.lanes = Some(several(cx, "lanes")?);
    args.budget_ids = Some(budgets(cx)?);
    args.quota_policy_id = cx.form.read("quota", QuotaPolicyId::resolve)?;
    args.expires_in_ms = time(cx, "expires")?;
    args.max_priority = cx.form.parse("priority")?;
    args.max_retention_ms = time(cx, "retention")?;
    let key = cx.engine.update_api_key(args).await?;
    Reply::done(cx.back(cx.links.access()), format!("Changed the key {}.", key.name))
}

pub(super) async fn ask_rotate(cx: &Cx) -> Answer {
    let key = read(cx).await?;
    let ends_soon = key.expires_at.is_some_and(|at| at.0.since(cx.now) < SOON_MS);
    let graces = html! {
        option value="1d" { "In one day" }
        option value="1h" { "In one hour" }
        option value="0" { "Immediately (if it has leaked)" }
    };
    let body = html! {
        p.soft { "The key gets a new secret, and keeps its name and permissions." }
        (facts(cx, &key))
        @if key.old_secret_expires_at.is_some() {
            (notice(Tone::Late, html! { "The secret from before the last rotation stops working immediately." }))
        }
        @if is_own(cx, &key) { (notice(Tone::Late, html! { "Your login ends when the current secret expires." })) }
        div.fields {
            (select("The current secret expires", "grace", graces, ""))
            (field("Expires after", "expires", if ends_soon { "90d" } else { "" }, "Leave empty to keep the expiry."))
        }
    };
    let question = Confirm::new(format!("Rotate the key {}?", key.name), "Rotate", cx.links.access(), body);
    question.command(command(&["api-key", "rotate", &key.name])).reply(cx, Section::Access)
}

pub(super) async fn rotate(cx: &Cx) -> Answer {
    let mut args = RotateApiKey::new(cx.path.need::<String>("key")?);
    args.grace_ms = time(cx, "grace")?;
    args.expires_in_ms = time(cx, "expires")?;
    issued(cx, &cx.engine.rotate_api_key(args).await?)
}

pub(super) async fn ask_revoke(cx: &Cx) -> Answer {
    let key = read(cx).await?;
    let body = html! {
        p {
            "The key stops working on every node within five seconds. This cannot be undone. "
            span.soft { "Executions and schedules created with this key keep running." }
        }
        (facts(cx, &key))
        @if is_own(cx, &key) { (notice(Tone::Late, html! { "You are logged in with this key." })) }
    };
    let question =
        Confirm::new(format!("Revoke the key {}?", key.name), format!("Revoke {}", key.name), cx.links.access(), body);
    question.destroys().command(command(&["api-key", "revoke", &key.name])).reply(cx, Section::Access)
}

pub(super) async fn revoke(cx: &Cx) -> Answer {
    let key = cx.engine.revoke_api_key(RevokeApiKey::new(cx.path.need::<String>("key")?)).await?;
    Reply::done(cx.back(cx.links.access()), format!("Revoked the key {}.", key.name))
}
