//! Validates the time for which finished work is kept. A number in the wrong unit would delete data almost at once.

use crate::error::EngineError;

/// One day.
pub const DAY_MS: u64 = 86_400_000;

/// Refuses a time below one second. Such a number was probably meant as days, or as "no limit".
pub fn check_age(field: &str, age_ms: Option<u64>) -> Result<(), EngineError> {
    match age_ms {
        Some(ms @ ..1000) => Err(EngineError::invalid_input(format!(
            "{field}: {ms} ms is below the minimum of 1 s; the unit is milliseconds, so one day is {DAY_MS}"
        ))),
        _ => Ok(()),
    }
}
