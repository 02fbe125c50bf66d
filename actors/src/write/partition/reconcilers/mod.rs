//! Carries out what commits leave to do: intents, the alarms of limits, stored timers and the rest of flows.

pub(super) mod agenda;
pub(super) mod flows;
pub(super) mod flows_left;
pub(super) mod generated_keys;
pub(super) mod outbound;
pub(super) mod outbox;
pub(super) mod retention;
