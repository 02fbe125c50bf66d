//! Declares the schedules of a worker at its start and each minute.
//!
//! The repeats show the engine which set the running workers have. It tells a rollback from an old worker by them.

use super::handler::Handlers;
use crate::client::{Schedule, log_warnings};
use crate::codec::Codec;
use leasehold_contract::{DeclareSchedules, EngineError, EngineResult, ScheduleOutcome, SchedulesDeclared};
use leasehold_fleet::{FleetOptions, Host};
use std::collections::BTreeMap;
use std::time::Duration;

/// The time between two declarations.
const EVERY: Duration = Duration::from_secs(60);

/// The time that a declaration has for its answer, and the pause after one that failed.
const PATIENCE: Duration = Duration::from_secs(10);

/// The schedules of a worker that is not started yet, by owner.
#[derive(Default)]
pub(crate) struct Declarations(BTreeMap<String, Vec<Schedule>>);

impl Declarations {
    /// Adds to the set of an owner. Two sets of one owner would displace each other.
    pub fn add(&mut self, owner: String, schedules: impl IntoIterator<Item = Schedule>) {
        self.0.entry(owner).or_default().extend(schedules);
    }

    /// Declares each set once, unless the worker's options are wrong. An outage is no error, since a repeat follows.
    pub async fn begin(self, host: &dyn Host, options: &FleetOptions, handlers: &Handlers) -> EngineResult<Declaring> {
        options.validate()?;
        let is_only_work = handlers.is_empty() && !self.0.is_empty();
        let sets = self.0.into_iter().map(|(owner, schedules)| Schedule::set(owner, schedules).map(|set| (set, None)));
        let mut declaring = Declaring {
            sets: sets.collect::<EngineResult<_>>()?,
            pause: EVERY,
            is_only_work,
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
    pause: Duration,
    codec: Codec,
    /// True if the worker has schedules and no handler. It then claims nothing, because it would fail each task.
    pub is_only_work: bool,
}

impl Declaring {
    /// Repeats the declarations. Returns only the refusal of a set that the engine has never accepted.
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

    async fn declare(&mut self, host: &dyn Host) -> EngineResult<()> {
        let mut result = Ok(());
        self.pause = EVERY;
        for (set, last) in &mut self.sets {
            let (mut encoded, codec) = (set.clone(), &self.codec);
            let declaring = async move {
                codec.encode_schedules(host.engine(), &mut encoded.schedules).await?;
                host.engine().declare_schedules(encoded).await
            };
            let answer = tokio::select! {
                biased;
                answer = declaring => answer,
                () = host.clock().sleep(PATIENCE) => Err(EngineError::OutcomeUnknown { op: "declare_schedules" }),
            };
            match answer {
                Ok(answer) => {
                    let is_news = last.as_ref().is_none_or(|last| last.outcome != answer.outcome);
                    if is_news && answer.outcome != ScheduleOutcome::Unchanged {
                        tracing::info!(owner = set.owner, outcome = %answer.outcome, "declared the worker's schedules");
                    }
                    let known = last.as_ref().map(|last| warnings(&set.owner, last)).unwrap_or_default();
                    log_warnings(warnings(&set.owner, &answer).iter().filter(|warning| !known.contains(warning)));
                    *last = Some(answer);
                }
                Err(error) if last.is_none() && is_refusal(&error, self.is_only_work) => {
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

/// Returns true if the set itself is refused. A worker that polls learns of a wrong token from its polls.
fn is_refusal(error: &EngineError, is_only_work: bool) -> bool {
    matches!(error.root(), EngineError::Validation { .. } | EngineError::Unavailable { .. })
        && (is_only_work || error.code() != "unauthorized")
}
