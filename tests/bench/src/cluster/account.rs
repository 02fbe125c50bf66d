//! Compares what the clients were promised with the records and the events in the store.

use super::time::Patience;
use super::work::{Kind, LANE};
use crate::BenchResult;
use leasehold_backend::{Backend, PAGE_MAX};
use leasehold_core::event::{Fact, LeaseFact};
use leasehold_core::ids::ExecutionId;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::{Execution, ResultRef};
use leasehold_core::state::PublicState;
use leasehold_tests::checker;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// The acknowledgements that the clients have received.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    /// Each execution with its kind and its number.
    pub acknowledged: BTreeMap<ExecutionId, (Kind, u64)>,
    /// The executions whose signal was acknowledged.
    pub signalled: BTreeSet<ExecutionId>,
    /// Refusals and wrong answers.
    pub problems: Vec<String>,
}

/// An execution as the store shows it.
struct Found {
    state: PublicState,
    result: Option<String>,
    logged: Logged,
}

/// The events of one execution.
#[derive(Clone, Copy, Default)]
struct Logged {
    claims: usize,
    ends: usize,
}

#[derive(Clone, Copy, Debug, Default)]
struct Row {
    acknowledged: usize,
    lost: usize,
    as_planned: usize,
    ended_once: usize,
    claims: usize,
}

/// The fate of every execution of a load.
#[derive(Debug, Default)]
pub(super) struct Account {
    rows: BTreeMap<Kind, Row>,
    /// Stored executions that were never acknowledged. The clients repeat each call until it is.
    unknown: usize,
    checked: checker::Report,
    problems: Vec<String>,
}

impl Account {
    /// Reads a store that no node serves, and runs the store checker on it.
    pub async fn draw_up(store: &dyn Backend, config: PartitionConfig, ledger: Ledger) -> BenchResult<Self> {
        let mut found = BTreeMap::new();
        for partition in config.flows() {
            found.extend(read(store, partition).await?);
        }
        let mut account = Self::compare(ledger, found);
        account.checked = checker::check_store(store, config.num_flow_partitions).await;
        account.problems.extend(account.checked.violations.iter().map(ToString::to_string));
        Ok(account)
    }

    fn compare(ledger: Ledger, mut found: BTreeMap<ExecutionId, Found>) -> Self {
        let Ledger { acknowledged, signalled, mut problems } = ledger;
        let mut rows = BTreeMap::<Kind, Row>::new();
        problems.extend(acknowledged.is_empty().then(|| "nothing was acknowledged".to_owned()));
        for (id, (kind, number)) in acknowledged {
            let (row, name) = (rows.entry(kind).or_default(), kind.as_str());
            row.acknowledged += 1;
            let Some(Found { state, result, logged }) = found.remove(&id) else {
                row.lost += 1;
                problems.push(format!("{name} {id} was acknowledged and is lost"));
                continue;
            };
            let (end, planned) = ((state, result), kind.end(number, signalled.contains(&id)));
            row.as_planned += usize::from(end == planned);
            row.ended_once += usize::from(logged.ends == 1);
            row.claims += logged.claims;
            if end != planned || logged.ends != 1 {
                problems.push(format!("{name} {id} is {end:?}, planned {planned:?}; its log has {} ends", logged.ends));
            }
        }
        problems.extend(found.keys().map(|id| format!("{id} is stored and was never acknowledged")));
        Self { rows, unknown: found.len(), checked: checker::Report::default(), problems }
    }

    /// Fails unless every execution has ended once and as planned, in a sound store.
    pub fn verdict(&self) -> BenchResult<()> {
        super::verdict(&self.problems)
    }
}

impl fmt::Display for Account {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "  kind       acknowledged   lost  ended as planned  ended once   claims")?;
        let sum = |of: fn(&Row) -> usize| self.rows.values().map(of).sum();
        let all = Row {
            acknowledged: sum(|row| row.acknowledged),
            lost: sum(|row| row.lost),
            as_planned: sum(|row| row.as_planned),
            ended_once: sum(|row| row.ended_once),
            claims: sum(|row| row.claims),
        };
        for (name, row) in self.rows.iter().map(|(kind, row)| (kind.as_str(), *row)).chain([("all", all)]) {
            let Row { acknowledged, lost, as_planned, ended_once, claims } = row;
            writeln!(f, "  {name:<10} {acknowledged:>12} {lost:>6} {as_planned:>17} {ended_once:>11} {claims:>8}")?;
        }
        writeln!(f, "  stored and never acknowledged: {}", self.unknown)?;
        let checker::Report { executions, events, violations } = &self.checked;
        write!(f, "  store checker: {executions} executions, {events} events, {} violations", violations.len())
    }
}

/// Waits until the store shows every execution of the load as ended.
pub(super) async fn all_ended(store: &dyn Backend, config: PartitionConfig) -> BenchResult<()> {
    let patience = Patience::new();
    for partition in config.flows() {
        while let Some(open) = list(store, partition).await?.into_iter().find(|one| !one.vector().is_terminal()) {
            patience.wait_for(&format!("the end of {}", open.id)).await?;
        }
    }
    Ok(())
}

/// Lists the executions of the load in a partition.
async fn list(store: &dyn Backend, partition: Partition) -> BenchResult<Vec<Arc<Execution>>> {
    let (mut all, mut after) = (Vec::new(), None);
    loop {
        let page = store.list_executions(partition, after, PAGE_MAX).await?;
        let Some(last) = page.last() else { return Ok(all) };
        after = Some(last.id.uuid());
        all.extend(page.into_iter().filter(|execution| execution.lane_id.as_str().split('/').next() == Some(LANE)));
    }
}

async fn read(store: &dyn Backend, partition: Partition) -> BenchResult<Vec<(ExecutionId, Found)>> {
    let log = read_log(store, partition).await?;
    let found = |execution: Arc<Execution>| {
        // The results of the load are short enough for the record.
        let result = execution.result.as_ref().map(|result| match result {
            ResultRef::Inline(bytes) => String::from_utf8_lossy(bytes).into_owned(),
            ResultRef::Stored(bytes) => format!("a blob of {bytes} bytes"),
        });
        let logged = log.get(&execution.id).copied().unwrap_or_default();
        (execution.id, Found { state: execution.vector().public_state(), result, logged })
    };
    Ok(list(store, partition).await?.into_iter().map(found).collect())
}

async fn read_log(store: &dyn Backend, partition: Partition) -> BenchResult<BTreeMap<ExecutionId, Logged>> {
    let (mut log, mut after) = (BTreeMap::<_, Logged>::new(), None);
    loop {
        let page = store.read_events(partition, after, PAGE_MAX).await?;
        let Some(last) = page.last() else { return Ok(log) };
        after = Some(last.id);
        for event in page.into_iter().map(|logged| logged.event.event) {
            let logged = log.entry(event.execution_id).or_default();
            for fact in event.facts {
                logged.claims += usize::from(matches!(fact, Fact::Lease { what: LeaseFact::Acquired { .. }, .. }));
                logged.ends += usize::from(matches!(fact, Fact::Completed { .. }));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use uuid::Uuid;

    #[test]
    fn each_wrong_fate_is_a_problem() {
        let id = |number| ExecutionId::from_parts(0, Uuid::from_u128(number));
        let problems = |stored: &[(u128, &str, usize)]| {
            let ledger = Ledger { acknowledged: BTreeMap::from([(id(1), (Kind::Plain, 7))]), ..Ledger::default() };
            let found = stored.iter().map(|&(number, result, ends)| {
                let logged = Logged { claims: 1, ends };
                (id(number), Found { state: PublicState::Completed, result: Some(result.to_owned()), logged })
            });
            Account::compare(ledger, found.collect()).problems.len()
        };
        assert_eq!(problems(&[(1, "7", 1)]), 0);
        for wrong in [&[][..], &[(1, "8", 1)], &[(1, "7", 0)], &[(1, "7", 2)], &[(1, "7", 1), (2, "7", 1)]] {
            assert_eq!(problems(wrong), 1, "{wrong:?}");
        }
    }
}
