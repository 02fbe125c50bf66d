//! Declares the schedules of a worker when it starts, and again each minute.
//!
//! An *owner* is the name under which an application declares its schedules, such as that of a service. Each
//! declaration has the whole *set* of one owner's schedules. The repeated declarations show the engine which sets the
//! running workers have. That is how it tells a rollback from an old worker that has not stopped yet.

use super::handler::Handlers;
use crate::client::{Schedule, log_warnings};
use crate::codec::Codec;
use leasehold_contract::{DeclareSchedules, EngineError, EngineResult, ScheduleOutcome, SchedulesDeclared};
use leasehold_fleet::Host;
use std::collections::BTreeMap;
use std::time::Duration;

/// The time between two declarations.
const INTERVAL: Duration = Duration::from_secs(60);

/// The timeout of a declaration, and also the pause after one that failed.
const PATIENCE: Duration = Duration::from_secs(10);

/// The schedules of a worker that is not started yet, by owner.
#[derive(Default)]
pub(crate) struct Declarations(BTreeMap<String, Vec<Schedule>>);

impl Declarations {
    /// Adds to the set of an owner. Two sets of one owner would displace each other.
    pub fn add(&mut self, owner: String, schedules: impl IntoIterator<Item = Schedule>) {
        self.0.entry(owner).or_default().extend(schedules);
    }

    /// Declares each set for the first time. An outage is not an error here, because the declaration is repeated.
    pub async fn begin(self, host: &dyn Host, handlers: &Handlers) -> EngineResult<Declaring> {
        let has_no_handler = handlers.is_empty() && !self.0.is_empty();

        let sets = self.0.into_iter().map(|(owner, schedules)| Schedule::set(owner, schedules).map(|set| (set, None)));
        let mut declaring = Declaring {
            sets: sets.collect::<EngineResult<_>>()?,
            pause: INTERVAL,
            has_no_handler,
            codec: handlers.codec.clone(),
        };
        declaring.declare(host).await?;
        Ok(declaring)
    }
}

/// The sets of a running worker.
pub(crate) struct Declaring {
    /// Each set with its last answer.
    sets: Vec<(DeclareSchedules, Option<SchedulesDeclared>)>,
    /// The time until the next declaration.
    pause: Duration,
    codec: Codec,
    /// True if the worker has schedules and no handler. It then claims nothing, because it would fail each task.
    pub has_no_handler: bool,
}

impl Declaring {
    /// Repeats the declarations for ever, unless the engine refuses a set that it has never accepted.
    pub async fn repeat(&mut self, host: &dyn Host) -> EngineError {
        if self.sets.is_empty() {
            return std::future::pending().await;
        }
        loop {
            host.clock().sleep(self.pause).await;
            if let Err(refusal) = self.declare(host).await {
                return refusal;
            }
        }
    }

    /// Repeats the declarations in a task that ends with the fleet.
    #[cfg(feature = "engine")]
    pub fn spawn(mut self, engine: leasehold_actors::EngineHandle, fleet: leasehold_fleet::FleetHandle) {
        if self.sets.is_empty() {
            return;
        }
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    biased;
                    () = fleet.stopped() => return,
                    error = self.repeat(&engine) => tracing::error!(
                        %error,
                        "the engine rejected the worker's schedules"
                    ),
                }
            }
        });
    }

    /// Declares every set once, and chooses the pause before the next round. Returns the first refusal of a set that
    /// was never accepted. Other errors are only logged.
    async fn declare(&mut self, host: &dyn Host) -> EngineResult<()> {
        let mut result = Ok(());
        self.pause = INTERVAL;
        for (set, last) in &mut self.sets {
            let mut encoded = set.clone();
            let codec = &self.codec;
            let declaring = async move {
                codec.encode_schedules(host.engine(), &mut encoded.schedules).await?;
                host.engine().declare_schedules(encoded).await
            };
            let answer = tokio::select! {
                biased;
                answer = declaring => answer,
                () = host.clock().sleep(PATIENCE) => Err(EngineError::OutcomeUnknown { op: "declare_schedules" }),
            };

            // The same response comes every minute, so only changes are logged.
            match answer {
                Ok(answer) => {
                    let has_changed = last.as_ref().is_none_or(|last| last.outcome != answer.outcome);
                    if has_changed && answer.outcome != ScheduleOutcome::Unchanged {
                        tracing::info!(owner = set.owner, outcome = %answer.outcome, "declared the worker's schedules");
                    }

                    let known = last.as_ref().map_or_default(|last| warnings(&set.owner, last));
                    log_warnings(warnings(&set.owner, &answer).iter().filter(|warning| !known.contains(warning)));
                    *last = Some(answer);
                }
                Err(error) if last.is_none() && is_refusal(&error, self.has_no_handler) => {
                    result = result.and(Err(error));
                }
                Err(error) => {
                    tracing::warn!(owner = set.owner, %error, "could not declare the worker's schedules; retrying");
                    self.pause = PATIENCE;
                }
            }
        }
        result
    }
}

/// Returns the signs of a mistake in an answer, such as two services under one owner.
fn warnings(owner: &str, answer: &SchedulesDeclared) -> Vec<String> {
    let mut warnings = answer.warnings.clone();
    if !answer.retired.is_empty() {
        warnings.push(format!(
            "the schedules of the owner {owner:?} no longer include {}, which are retired; \
             if another service declares them, give each service its own owner",
            answer.retired.join(", ")
        ));
    }
    if answer.outcome == ScheduleOutcome::Superseded {
        warnings.push(format!(
            "the schedules of the owner {owner:?} are superseded by a newer set, so this worker's are ignored; that \
             is normal during a deployment, otherwise give each service its own owner"
        ));
    }
    warnings
}

/// Returns true if the set itself is refused. A wrong token counts only for a worker without handlers, because any
/// other worker learns of it from its polls.
fn is_refusal(error: &EngineError, has_no_handler: bool) -> bool {
    matches!(error.root(), EngineError::Validation { .. } | EngineError::Unavailable { .. })
        && (has_no_handler || error.code() != "unauthorized")
}
