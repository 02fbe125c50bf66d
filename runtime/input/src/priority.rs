//! Rejects a priority that is out of range. The engine would clamp it, and so change the order of work silently.

use crate::InputError;
use leasehold_core::command::PRIORITY_MAX;

/// Returns the priority if it is within the engine's range.
pub fn priority(given: i64) -> Result<i32, InputError> {
    i32::try_from(given).ok().filter(|priority| (0..=PRIORITY_MAX).contains(priority)).ok_or_else(|| {
        InputError(format!("{given} is out of range; give 0 to {PRIORITY_MAX} (higher runs first, the default is 0)"))
    })
}

#[cfg(test)]
mod tests {
    use super::priority;

    #[test]
    fn only_the_range_is_accepted() {
        assert_eq!((priority(0), priority(9000)), (Ok(0), Ok(9000)));
        for given in [-10, 9001, 1 << 32] {
            assert!(priority(given).unwrap_err().0.contains("0 to 9000"));
        }
    }
}
