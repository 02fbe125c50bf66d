//! Builds findings, and formats the numbers and durations in their text.

use leasehold_contract::{Finding, Severity};
use leasehold_core::explain::command_line;

/// Builds a finding. `command` is the arguments of the `leasehold` command that it suggests.
pub(super) fn finding(code: &str, severity: Severity, summary: String, detail: String, command: &[&str]) -> Finding {
    let mut found = Finding::new(code, severity, summary);
    found.detail = detail;
    found.command = Some(command_line(command));
    found
}

/// Formats a number with the singular or plural form, such as "1 run" or "3 runs".
pub(super) fn counted(number: u64, one: &str, several: &str) -> String {
    format!("{number} {}", if number == 1 { one } else { several })
}

/// Formats a duration in its largest whole unit, such as "5 min".
pub(super) fn rough(ms: u64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min")];
    let (size, unit) = units.into_iter().find(|(size, _)| ms >= *size).unwrap_or((1000, "s"));
    format!("{} {unit}", ms / size)
}
