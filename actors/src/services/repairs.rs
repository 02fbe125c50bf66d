//! Reports the inconsistencies that the index checks find, such as those of `leasehold doctor --deep`.

use leasehold_contract::{IndexFlaw, IndexReconciled};

/// Adds an inconsistency to the outcome of a check, and logs it if the check has repaired it.
pub(super) fn report(outcome: &mut IndexReconciled, flaw: IndexFlaw) {
    if flaw.mended {
        tracing::warn!(
            kind = ?flaw.kind,
            place = flaw.place.as_str(),
            execution = flaw.execution_id.map(tracing::field::display),
            "repaired an index inconsistency"
        );
    }
    outcome.flaws.push(flaw);
}
