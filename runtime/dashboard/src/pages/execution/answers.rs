//! Describes the signals that ended a wait.

use crate::parts::figures::listed;
use crate::parts::number::plural;
use leasehold_contract::SuspensionView;
use leasehold_core::suspension::TIMEOUT_SIGNAL_NAME;

/// If a wait has more signals than this, only their number is shown.
const SIGNALS_MAX: usize = 10;

/// Says how a wait was answered: `approved by ann and ben`.
pub(super) fn answers(wait: &SuspensionView) -> Vec<String> {
    if wait.signals.len() > SIGNALS_MAX {
        return vec![plural(wait.signals.len() as u64, "signal")];
    }

    // Consecutive signals with the same name share one phrase.
    let alike = wait.signals.chunk_by(|one, next| one.signal.signal_name == next.signal.signal_name);
    let said = alike.map(|all| {
        let senders = all.iter().map(|it| it.signal.source_identity.clone()).filter(|name| !name.is_empty());
        match (all[0].signal.signal_name.as_str(), listed(&senders.collect::<Vec<_>>(), "and")) {
            (TIMEOUT_SIGNAL_NAME, _) => "timed out".to_owned(),
            (name, senders) if senders.is_empty() => name.to_owned(),
            (name, senders) => format!("{name} by {senders}"),
        }
    });
    said.collect()
}
