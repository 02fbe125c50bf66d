//! Changes the limits of a quota policy or of one of its keys, and stops or resumes the policy.

use super::quota::{name, read};
use super::{Load, action, amount, ask_switch, is_changed, limited, number};
use crate::fields::{missing, refused};
use crate::prelude::*;
use leasehold_contract::{
    QuotaStatus, ReadQuotaKey, ResumeQuotaPolicy, SetQuotaKey, StopQuotaPolicy, UnsetQuotaKey, UpdateQuotaPolicy,
};
use leasehold_core::ids::QuotaPolicyId;

const ACTIONS: [&str; 5] = ["update", "stop", "resume", "set-key", "unset-key"];

const UNCHANGED: &str = "No limit was changed.";

/// Renders the fields for the limits of one key: `at_once` running, and `starts` within `seconds`. 0 means no limit.
fn terms(at_once: u64, starts: u64, seconds: u64) -> Html {
    html! {
        (amount("Concurrency limit", "max_concurrent", limited(at_once), "Empty means no limit."))
        div.fields {
            (amount("Starts per window", "max_requests_per_window", limited(starts), "Empty means no limit."))
            (amount("Window in seconds", "window_seconds", Some(seconds), ""))
        }
    }
}

/// Renders the fields for the *total*: the limits on all keys of the policy together.
fn total_terms(quota: &QuotaStatus) -> Html {
    let (at_once, starts, seconds) = quota.total.as_ref().map_or((0, 0, quota.window_seconds), |total| {
        (total.max_concurrent, total.max_requests_per_window, total.window_seconds)
    });
    html! {
        (amount("Total concurrency limit", "total_max_concurrent", limited(at_once), "Across all keys. Empty means no limit."))
        div.fields {
            (amount("Total starts per window", "total_max_requests_per_window", limited(starts), "Empty means no limit."))
            (amount("Total window in seconds", "total_window_seconds", Some(seconds), ""))
        }
    }
}

fn key(cx: &Cx) -> EngineResult<&str> {
    cx.query.raw("key").or(cx.form.get("key")).ok_or_else(|| missing("key"))
}

/// Shows the form or the confirmation for the action in the path. [`change`] handles its `POST`.
pub(super) async fn question(cx: &Cx) -> Answer {
    let action = action(cx, &ACTIONS)?;
    let quota = read(cx).await?;
    let id = quota.quota_policy_id;
    let name = format!("the quota {}", name(&quota));
    let back = cx.links.quota(id);
    let own = terms(quota.max_concurrent, quota.max_requests_per_window, quota.window_seconds);

    let question = match (action, cx.query.raw("key")) {
        ("update", _) => {
            let body = html! {
                p.soft { "Running work continues. The new limits apply to all keys without custom limits." }
                (own) (total_terms(&quota))
            };
            Confirm::new(format!("Change the limits of {name}"), "Save", back, body)
        }
        ("set-key", None) => {
            let body = html! {
                p.soft { "The fields show the quota's limits. The key gets the limits that you save here." }
                (field("Key", "key", "", "")) (own)
            };
            Confirm::new(format!("Set limits for a key of {name}"), "Save", back, body)
        }
        ("set-key", Some(key)) => {
            let now = cx.engine.read_quota_key(ReadQuotaKey::new(id, key)).await?;
            let body = terms(now.max_concurrent, now.max_requests_per_window, now.window_seconds);
            Confirm::new(format!("Change the limits of the key {key}"), "Save", back, body)
        }
        ("unset-key", _) => {
            let key = key(cx)?;
            let body = html! { p { "The key will use the limits of " (name) "." } };
            let line = command(&["quota", "key", "unset", &id.to_string(), key]);
            Confirm::new(format!("Remove the custom limits of the key {key}?"), "Remove custom limits", back, body)
                .command(line)
        }
        _ => ask_switch(&name, action, Load::read(cx, &quota).await.waiting, back).command(command(&[
            "quota",
            action,
            &id.to_string(),
        ])),
    };

    question.reply(cx, Section::Limits)
}

/// Returns the number in a field, or 0 for an empty field, which means no limit.
///
/// A typed 0 is refused: the viewer may mean "allow nothing", but the engine would read it as "no limit".
fn shown(cx: &Cx, name: &str) -> EngineResult<u64> {
    match number(cx, name)? {
        None | Some(0) if name.ends_with("window_seconds") => Err(refused(name, &"enter at least 1")),
        Some(0) => Err(refused(name, &"enter at least 1, or nothing for no limit; to block all work, stop the quota")),
        number => Ok(number.unwrap_or(0)),
    }
}

/// Returns the number that a field shows, if the viewer changed it.
fn changed(cx: &Cx, name: &str) -> EngineResult<Option<u64>> {
    is_changed(cx, name)?.then(|| shown(cx, name)).transpose()
}

async fn update(cx: &Cx, id: QuotaPolicyId) -> EngineResult<&'static str> {
    let mut args = UpdateQuotaPolicy::new(id);
    args.max_concurrent = changed(cx, "max_concurrent")?;
    args.max_requests_per_window = changed(cx, "max_requests_per_window")?;
    args.window_seconds = changed(cx, "window_seconds")?;
    args.total_max_concurrent = changed(cx, "total_max_concurrent")?;
    args.total_max_requests_per_window = changed(cx, "total_max_requests_per_window")?;
    args.total_window_seconds = changed(cx, "total_window_seconds")?;

    // If the total has no window of its own, the engine uses the quota's window, which may differ from the one that the
    // form shows for the total. So save the shown window when the quota's window or the total's rate changes.
    let affects_total = args.window_seconds.or(args.total_max_requests_per_window).is_some();
    if affects_total && shown(cx, "total_max_requests_per_window")? > 0 {
        args.total_window_seconds = Some(shown(cx, "total_window_seconds")?);
    }

    let own = [args.max_concurrent, args.max_requests_per_window, args.window_seconds];
    let total = [args.total_max_concurrent, args.total_max_requests_per_window, args.total_window_seconds];
    if [own, total] == [[None; 3]; 2] {
        return Ok(UNCHANGED);
    }
    cx.engine.update_quota_policy(args).await?;
    Ok("Changed the limits of the quota.")
}

async fn set_key(cx: &Cx, id: QuotaPolicyId) -> EngineResult<&'static str> {
    let key = key(cx)?;
    let present = cx.engine.read_quota_key(ReadQuotaKey::new(id, key)).await?;
    // If the viewer typed the key, the form was prefilled with the quota's limits, and the key may have other ones. An
    // untouched field must then be saved too, if it differs from the key's present limit.
    let is_typed = cx.query.raw("key").is_none();
    let saved = |name: &str, present: u64| -> EngineResult<Option<u64>> {
        let is_saved = is_changed(cx, name)? || (is_typed && shown(cx, name)? != present);
        is_saved.then(|| shown(cx, name)).transpose()
    };

    let mut args = SetQuotaKey::new(id, key);
    args.max_concurrent = saved("max_concurrent", present.max_concurrent)?;
    args.max_requests_per_window = saved("max_requests_per_window", present.max_requests_per_window)?;
    args.window_seconds = saved("window_seconds", present.window_seconds)?;
    if [args.max_concurrent, args.max_requests_per_window, args.window_seconds] == [None; 3] {
        return Ok(UNCHANGED);
    }
    cx.engine.set_quota_key(args).await?;
    Ok("Changed the limits of the key.")
}

pub(super) async fn change(cx: &Cx) -> Answer {
    let id: QuotaPolicyId = cx.path.need("id")?;
    let done = match action(cx, &ACTIONS)? {
        "update" => update(cx, id).await?,
        "set-key" => set_key(cx, id).await?,
        "unset-key" => {
            cx.engine.unset_quota_key(UnsetQuotaKey::new(id, key(cx)?)).await?;
            "The key uses the quota's limits again."
        }
        "stop" => cx.engine.stop_quota_policy(StopQuotaPolicy::new(id)).await.map(|_| "Stopped the quota.")?,
        _ => cx.engine.resume_quota_policy(ResumeQuotaPolicy::new(id)).await.map(|_| "Resumed the quota.")?,
    };
    Reply::done(cx.back(cx.links.quota(id)), done)
}
