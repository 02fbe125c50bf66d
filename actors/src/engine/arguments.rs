//! Checks the limits of arguments before a command reaches an actor, so that an invalid call costs no work there.

use leasehold_contract::{EngineResult, LEASE_TTL_MS_MAX};
use leasehold_core::capability::CapabilitySet;
use leasehold_core::error::EngineError;

/// The most names one read of fields may ask for.
pub(crate) const FIELD_NAMES_MAX: usize = 64;

/// Rejects a lease duration that is 0 or longer than 24 days.
pub(crate) fn lease_ttl(field: &str, ms: u64) -> EngineResult<()> {
    if (1..=LEASE_TTL_MS_MAX).contains(&ms) {
        return Ok(());
    }
    Err(EngineError::invalid_input(format!("{field}: must be from 1 to {LEASE_TTL_MS_MAX}, but is {ms}")))
}

/// Rejects a grant duration of 0.
pub(crate) fn grant_ttl(ms: u64) -> EngineResult<()> {
    if ms > 0 {
        return Ok(());
    }
    Err(EngineError::invalid_input("grant_ttl_ms: must be at least 1, but is 0"))
}

/// Validates a worker's capabilities. They have the same type as a task's requirements, but a stricter syntax.
pub(crate) fn offered(capabilities: &CapabilitySet) -> EngineResult<()> {
    CapabilitySet::parse_offered(capabilities.iter()).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_lasts_from_a_millisecond_to_24_days() {
        for (ms, fine) in [(0, false), (1, true), (2_073_600_000, true), (2_073_600_001, false), (u64::MAX, false)] {
            assert_eq!(lease_ttl("lease_ttl_ms", ms).is_ok(), fine, "{ms}");
        }
        let error = lease_ttl("lease_duration_ms", 0).unwrap_err();
        assert_eq!(error.code(), "invalid_input");
        assert!(error.to_string().contains("lease_duration_ms: must be from 1 to 2073600000, but is 0"));
    }

    #[test]
    fn a_grant_lasts_at_least_a_millisecond() {
        assert_eq!(grant_ttl(0).unwrap_err().code(), "invalid_input");
        assert_eq!(grant_ttl(1), Ok(()));
    }

    #[test]
    fn a_worker_offers_no_exotic_whitespace() {
        let requirement = CapabilitySet::parse_required(["a\u{a0}b"]).unwrap();
        assert_eq!(offered(&requirement).unwrap_err().code(), "invalid_input");
        assert_eq!(offered(&CapabilitySet::EMPTY), Ok(()));
    }
}
