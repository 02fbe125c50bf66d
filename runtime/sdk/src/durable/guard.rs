//! Detects the mistakes in an actor's method whose effect would not commit with its state: changing the actor inside
//! the body of a step, and sending through a client outside a step.

use crate::steps::{Shared, is_in_body, misused};
use leasehold_contract::{EngineError, EngineResult};
use leasehold_core::ids::Namespace;
use leasehold_fleet::HandlerOutcome;
use std::panic::Location;
use std::sync::{Arc, OnceLock};

tokio::task_local! {
    /// Set while a method is polled.
    pub(super) static METHOD: Arc<Guard>;
}

/// Identifies the actor whose method is running, and records the first mistake of that run. The mistake fails the
/// message even if the method ignores the error.
pub(super) struct Guard {
    pub namespace: Namespace,
    pub name: String,
    pub key: String,
    /// The state of the run, if the method runs with steps. A mistake stops that run at once.
    pub run: Option<Arc<Shared>>,
    /// The first mistake.
    pub failure: OnceLock<HandlerOutcome>,
}

impl Guard {
    /// Records a mistake, and fails the run with the first one.
    pub fn fail(&self, outcome: HandlerOutcome) {
        let first = self.failure.get_or_init(|| outcome);
        if let Some(run) = &self.run {
            run.fail(first.clone());
        }
    }

    /// Fails the message if the caller changes the actor inside the body of a step.
    #[track_caller]
    pub fn check_change(&self) {
        if is_in_body() {
            let mistake = "the body of a step changed the actor, and a later run would skip that change; \
                           return the value from the step, and assign it outside";
            self.fail(misused(Location::caller(), mistake));
        }
    }
}

/// Refuses a client's send if it comes from a method that must not make it. For an ask, `asked` is the namespace, name
/// and key of the asked actor.
pub(crate) fn check_send(line: &Location<'_>, asked: Option<(Option<&Namespace>, &str, &str)>) -> EngineResult<()> {
    let Ok(guard) = METHOD.try_with(Arc::clone) else { return Ok(()) };
    let is_own = asked.is_some_and(|(namespace, name, key)| {
        namespace.is_none_or(|namespace| *namespace == guard.namespace) && name == guard.name && key == guard.key
    });
    // Any other send is allowed inside the body of a step, because later runs skip that body.
    let mistake = if is_own {
        "a method cannot ask its own actor, because that would deadlock; call the function directly"
    } else if is_in_body() {
        return Ok(());
    } else {
        "a method cannot send through a client, because every run would send again; use Me::tell or Steps::ask"
    };
    guard.fail(misused(line, mistake));
    Err(EngineError::invalid_input(format!("actor_misused: {mistake}")))
}
