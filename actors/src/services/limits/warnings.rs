//! Builds the warnings for requests that create a budget or a quota policy, and do less than they seem to.
//!
//! * A quota limit of 0 means no limit, although it looks as if it allowed nothing.
//! * Creating a limit that already exists keeps the stored settings, and ignores the given ones.
//!
//! Some warnings concern a policy's [total](leasehold_core::record::limits).

use leasehold_core::record::limits::{BudgetTerms, OwnTerms, QuotaTerms, ResetCalendar};
use serde_json::{Value, json};

/// Returns a warning for each limit of 0. `rate` limits the starts in a window, and `cap` the concurrent executions.
pub(super) fn quota_zeros(rate: Option<u64>, cap: Option<u64>) -> Vec<String> {
    let limits = [("max_requests_per_window", rate), ("max_concurrent", cap)].into_iter();
    let zeros = limits.filter(|(_, limit)| *limit == Some(0));
    zeros.map(|(field, _)| format!("{field}: 0 means no limit; `leasehold quota stop` stops all work")).collect()
}

/// Returns a warning for each given field that differs from the stored one. `word` names the kind of limit.
fn differences(word: &str, stored: &Value, given: &Value) -> Vec<String> {
    let fields = given.as_object().into_iter().flatten().filter(|(field, given)| stored[field] != **given);
    let warn = |(field, given)| format!("{field}: the {word} exists and keeps {}, not {given}", stored[field]);
    fields.map(warn).collect()
}

/// Compares the stored definition of a budget with a second one.
pub(super) fn budget_differences(stored: &BudgetTerms, mut given: BudgetTerms) -> Vec<String> {
    given.soft_limits.retain(|_, limit| *limit > 0);
    differences("budget", &json!(stored), &json!(given))
}

/// Compares the stored calendar of a budget with a second one.
pub(super) fn calendar_differences(stored: Option<&ResetCalendar>, given: Option<&ResetCalendar>) -> Vec<String> {
    let fields = |calendar: Option<&ResetCalendar>| {
        let (cron, time_zone) = calendar.map(|calendar| (&calendar.cron, &calendar.time_zone)).unzip();
        json!({"reset_cron": cron, "reset_time_zone": time_zone})
    };
    differences("budget", &fields(stored), &fields(given))
}

/// Compares the stored option `finish_started` of a budget with a second one.
pub(super) fn finishing_differences(stored: bool, given: bool) -> Vec<String> {
    differences("budget", &json!({"finish_started": stored}), &json!({"finish_started": given}))
}

/// Compares the stored definition of a quota policy with a second one.
pub(super) fn quota_differences(stored: QuotaTerms, given: QuotaTerms) -> Vec<String> {
    let fields = |terms: QuotaTerms| {
        json!({
            "window_seconds": terms.window_seconds,
            "max_requests_per_window": terms.rate,
            "max_concurrent": terms.cap,
            "jitter_ms": terms.jitter_ms,
        })
    };
    differences("quota policy", &fields(stored), &fields(given))
}

/// Returns a warning for each limit of 0 over all keys.
pub(super) fn total_zeros(given: OwnTerms) -> Vec<String> {
    quota_zeros(given.rate, given.cap).iter().map(|warning| format!("total_{warning}")).collect()
}

/// Compares the stored total of a quota policy with a second one.
pub(super) fn total_differences(stored: QuotaTerms, given: OwnTerms) -> Vec<String> {
    let given = QuotaTerms {
        window_seconds: given.window_seconds.unwrap_or(0),
        rate: given.rate.unwrap_or(0),
        cap: given.cap.unwrap_or(0),
        jitter_ms: 0,
    };
    quota_differences(stored, given).iter().map(|warning| format!("total_{warning}")).collect()
}
