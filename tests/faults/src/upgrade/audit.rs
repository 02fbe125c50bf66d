//! Compares the submissions and effects of the older SDKs with the executions and journals in the store.
//!
//! The nth try of a step returns `NAME#n`. So a step has run again after its result was stored if the journal has the
//! value of any try but the last. If the store had lost a result, the journal would have the last value again. But then
//! the effects show a try after the step had returned.

use super::drivers::Effects;
use super::work::{self, CHILD_STEP, MIDDLE, Pause, STEPS, Work};
use crate::Fallible;
use crate::rig::contents;
use crate::rig::nodes::Nodes;
use crate::rig::time::Patience;
use crate::rig::work::LANE;
use leasehold::RemoteClient;
use leasehold_contract::EntryKind;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::ResultRef;
use leasehold_core::state::PublicState;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

/// An execution as the store shows it.
#[derive(Clone, Debug, Default)]
pub(super) struct Found {
    is_completed: bool,
    /// Its result, or the reason of its failure.
    outcome: String,
    /// The name and the value of each step result in its journal.
    results: Vec<(String, String)>,
    children: Vec<ExecutionId>,
}

/// Waits until all submissions have ended, and returns every execution that does not belong to the rig's load.
pub(super) async fn read(
    nodes: &Nodes,
    submitted: &BTreeMap<ExecutionId, Work>,
) -> Fallible<BTreeMap<ExecutionId, Found>> {
    let client = RemoteClient::new(&nodes.seats[0].url(), None)?;
    for (id, work) in submitted {
        let patience = Patience::default();
        while let Err(error) = client.wait(*id, Duration::from_secs(5)).await {
            patience.wait_for(&format!("the end of {id}, {work:?}: {error}")).await?;
        }
    }

    let mut all = BTreeMap::new();
    let stored = contents::executions(&*nodes.store, nodes.config.num_flow_partitions).await?;
    for execution in stored.iter().filter(|execution| execution.lane_id.as_str() != LANE) {
        let is_completed = execution.vector().public_state() == PublicState::Completed;
        let outcome = match &execution.result {
            Some(ResultRef::Inline(bytes)) => String::from_utf8_lossy(bytes).into_owned(),
            _ => execution.failure_reason.clone().unwrap_or_default(),
        };
        let mut found = Found { is_completed, outcome, ..Found::default() };
        for entry in client.steps(execution.id).await? {
            match entry.kind {
                EntryKind::Result => {
                    let value = String::from_utf8_lossy(entry.bytes().map_or(&[], |bytes| bytes)).into_owned();
                    found.results.push((entry.name.unwrap_or_default(), value));
                }
                EntryKind::Spawn => found.children.extend(entry.child_id),
                _ => {}
            }
        }
        all.insert(execution.id, found);
    }
    Ok(all)
}

/// The counts for one source of submissions. Children count only through their steps.
#[derive(Debug, Default)]
struct Row {
    jobs: usize,
    workflows: usize,
    completed: usize,
    results: usize,
    tries: usize,
    /// Steps that have run again although their result was stored.
    repeated: usize,
}

/// The fate of all submissions.
#[derive(Debug, Default)]
pub(super) struct Audit {
    rows: BTreeMap<&'static str, Row>,
    pub problems: Vec<String>,
}

impl Audit {
    pub fn compare(
        submitted: &BTreeMap<ExecutionId, Work>,
        stored: &BTreeMap<ExecutionId, Found>,
        effects: &Effects,
    ) -> Self {
        let mut audit = Self::default();
        let mut unexplained: BTreeSet<_> = stored.keys().collect();
        let mut take = |id: &ExecutionId| {
            unexplained.remove(id);
            let found = stored.get(id).cloned().unwrap_or_default();
            Run { id: *id, found, effects: effects.get(id).cloned().unwrap_or_default() }
        };

        for (id, work) in submitted {
            let run = take(id);
            let children: Vec<_> = run.found.children.iter().map(&mut take).collect();
            audit.check_submission(*work, &run, &children);
        }
        audit.problems.extend(unexplained.iter().map(|id| format!("{id} exists, but no submit of it has committed")));
        audit
    }

    fn check_submission(&mut self, work: Work, run: &Run, children: &[Run]) {
        let row = self.rows.entry(work.source).or_default();
        row.jobs += usize::from(!work.is_workflow);
        row.workflows += usize::from(work.is_workflow);
        row.completed += usize::from(run.found.is_completed);
        if !run.found.is_completed || children.len() != usize::from(work.is_workflow) {
            return self.problems.push(format!("{work:?} is lost, unfinished, or has the wrong children: {run:?}"));
        }

        let tries = run.tries(MIDDLE);
        let is_as_planned = match work.pause {
            Some(Pause::UntilStop | Pause::UntilStart) => tries == 1,
            Some(Pause::UntilExpiry) => tries > 1,
            Some(Pause::ForMessage) | None => tries > 0,
        };
        if !is_as_planned {
            self.problems.push(format!("{work:?} has run `{MIDDLE}` {tries} times: {run:?}"));
        }

        for child in children {
            self.check_step(work, child, CHILD_STEP);
            for step in STEPS {
                self.check_step(work, run, step);
            }
        }
    }

    fn check_step(&mut self, work: Work, run: &Run, step: &str) {
        let results = run.found.results.iter().filter(|(name, _)| name == step);
        let values: Vec<_> = results.map(|(_, value)| value).collect();
        let last_try = format!("\"{step}#{}\"", run.tries(step));
        let returned = work::returned(step);
        let mut after_return = run.effects.iter().skip_while(|effect| **effect != returned);
        let is_repeated = values.iter().any(|value| **value != last_try) || after_return.any(|effect| effect == step);

        let row = self.rows.entry(work.source).or_default();
        row.results += values.len();
        row.tries += run.tries(step);
        row.repeated += usize::from(is_repeated);
        if is_repeated {
            self.problems.push(format!("`{step}` of {} has run again after its result was stored: {run:?}", run.id));
        } else if values.len() != 1 || !run.found.outcome.contains(&last_try) {
            self.problems.push(format!("`{step}` of {} must have one result, and return it: {run:?}", run.id));
        }
    }
}

/// An execution with its effects. A lost execution is not completed.
#[derive(Debug)]
struct Run {
    id: ExecutionId,
    found: Found,
    effects: Vec<String>,
}

impl Run {
    fn tries(&self, step: &str) -> usize {
        self.effects.iter().filter(|effect| *effect == step).count()
    }
}

impl fmt::Display for Audit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "  older SDK    jobs  workflows  completed  step results  tries  repeated")?;
        for (source, Row { jobs, workflows, completed, results, tries, repeated }) in &self.rows {
            write!(f, "\n  {source:<10} {jobs:>6} {workflows:>10} {completed:>10}")?;
            write!(f, " {results:>13} {tries:>6} {repeated:>9}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u128) -> ExecutionId {
        ExecutionId::from_parts(0, uuid::Uuid::from_u128(number))
    }

    /// A workflow and its child.
    struct Case {
        pause: Option<Pause>,
        runs: Vec<Run>,
    }

    impl Case {
        /// Every step has run once.
        fn sound() -> Self {
            let run = |number, steps: &[&str], children| {
                let results: Vec<_> = steps.iter().map(|step| ((*step).to_owned(), format!("\"{step}#1\""))).collect();
                let outcome = results.iter().map(|(_, value)| value.as_str()).collect();
                let effects = steps.iter().flat_map(|step| [(*step).to_owned(), work::returned(step)]).collect();
                Run { id: id(number), found: Found { is_completed: true, outcome, results, children }, effects }
            };
            Self { pause: None, runs: vec![run(0, &STEPS, vec![id(1)]), run(1, &[CHILD_STEP], Vec::new())] }
        }

        /// Adds a try of the middle step at this place among the effects, and stores its value instead.
        fn try_again(&mut self, place: usize) {
            let Run { found, effects, .. } = &mut self.runs[0];
            effects.insert(place, MIDDLE.to_owned());
            found.results[1].1 = "\"middle#2\"".to_owned();
            found.outcome = found.outcome.replace("middle#1", "middle#2");
        }

        fn problems(&self) -> Vec<String> {
            let submitted = [(id(0), Work { source: "rust", is_workflow: true, pause: self.pause })].into();
            let stored = self.runs.iter().map(|run| (run.id, run.found.clone())).collect();
            let effects = self.runs.iter().map(|run| (run.id, run.effects.clone())).collect();
            Audit::compare(&submitted, &stored, &effects).problems
        }
    }

    #[test]
    fn a_step_may_run_again_before_its_result_is_stored_unless_its_lease_lasts() {
        let mut case = Case::sound();
        assert!(case.problems().is_empty());

        case.try_again(3);
        for (pause, problems) in [(None, 0), (Some(Pause::UntilExpiry), 0), (Some(Pause::UntilStart), 1)] {
            case.pause = pause;
            assert_eq!(case.problems().len(), problems, "{pause:?}");
        }
    }

    #[test]
    fn each_violation_is_a_problem() {
        type Violation = fn(&mut Case);
        let violations: [(&str, Violation); 11] = [
            // The journal has the first try's result.
            ("has run again", |case| case.runs[0].effects.insert(1, "first".to_owned())),
            ("has run again", |case| case.runs[1].effects.push(CHILD_STEP.to_owned())),
            // The store has lost the first try's result.
            ("has run again", |case| case.try_again(4)),
            ("must have one result", |case| case.runs[0].found.results.truncate(2)),
            ("must have one result", |case| case.runs[0].found.results.extend_from_within(2..)),
            ("must have one result", |case| case.runs[1].found.outcome.clear()),
            ("is lost", |case| case.runs.clear()),
            ("unfinished", |case| case.runs[0].found.is_completed = false),
            ("wrong children", |case| case.runs[0].found.children.push(id(2))),
            ("no submit", |case| case.runs.push(Run { id: id(2), found: Found::default(), effects: Vec::new() })),
            ("1 times", |case| case.pause = Some(Pause::UntilExpiry)),
        ];
        for (expected, violate) in violations {
            let mut case = Case::sound();
            violate(&mut case);
            let problems = case.problems();
            assert!(matches!(&problems[..], [only] if only.contains(expected)), "{expected}: {problems:?}");
        }
    }
}
