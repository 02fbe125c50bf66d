//! `bench forward` and `bench elsewhere`: the cost of the way between two node processes.
//!
//! One call runs at a time on an otherwise idle cluster, and the two sides alternate. The bench fails if a partition
//! has moved meanwhile.

use super::figures::{self, Bounds, figure, spread};
use super::options::Hops;
use crate::BenchResult;
use crate::report::Report;
use crate::rig::ms;
use crate::summary::median;
use leasehold::RemoteWorker;
use leasehold_backend::SystemEntropy;
use leasehold_client::HttpEngine;
use leasehold_contract::{CreateExecution, Executions, SetExecutionTag, Work};
use leasehold_core::partition::PartitionFamily;
use leasehold_faults::rig::load::id_in;
use leasehold_faults::rig::nodes::{self, BRISK, Nodes};
use leasehold_faults::rig::owners::Owners;
use leasehold_faults::rig::site::Site;
use leasehold_faults::rig::time;
use leasehold_faults::rig::work::{self, Kind, LANE};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// Calls of each side before the clock counts.
const WARM_UP: usize = 50;

/// Far more than an execution takes.
const MOST: Duration = Duration::from_secs(30);

/// Lets the worker's next poll arrive before the next submission.
const REST: Duration = Duration::from_millis(2);

/// A balanced cluster, of which the seats 0 and 1 are used.
struct Pair {
    nodes: Nodes,
    engines: [HttpEngine; 2],
    owners: Owners,
    entropy: SystemEntropy,
    /// Ends after the nodes.
    _site: Site,
}

impl Pair {
    async fn start(args: &Hops) -> BenchResult<Self> {
        let shape = &args.bench.shape;
        let (site, program) =
            (Site::start(args.bench.backend, shape.nodes)?, nodes::program(shape.program.as_deref())?);
        let nodes = Nodes::start(&site.store("hops"), shape, &program, BRISK).await?;
        let (engines, owners) = ([nodes.seats[0].engine()?, nodes.seats[1].engine()?], nodes.balanced().await?);
        Ok(Self { nodes, engines, owners, entropy: SystemEntropy::default(), _site: site })
    }

    /// Returns a new execution in a partition that this seat owns.
    fn execution_at(&self, seat: usize, number: usize) -> BenchResult<CreateExecution> {
        let owned: Vec<_> = self.owners.of_seat(seat).filter(|at| at.family == PartitionFamily::Flow).collect();
        let partition = owned[number.checked_rem(owned.len()).ok_or("a node owns no partition")?];
        Ok(work::create(Kind::Plain, number as u64, id_in(partition.index, self.nodes.config, &self.entropy)))
    }

    async fn finish(mut self) -> BenchResult<()> {
        let after = Owners::read(&*self.nodes.store).await?;
        if self.nodes.config.flows().any(|at| after.seat_of(at) != self.owners.seat_of(at)) {
            return self.nodes.explain(Err("partitions have moved during the measurement".into()));
        }
        self.nodes.stop().await
    }
}

/// Returns the two sides, each first in turn.
const fn sides(number: usize) -> [usize; 2] {
    [number % 2, 1 - number % 2]
}

fn compare(report: &mut Report, name: &str, sides: [(&str, &[f64]); 2], bounds: Bounds<'_>) {
    let [near, far] = sides.map(|(side, times)| {
        spread(report, &format!("{name}_{side}"), &times[WARM_UP..], [&[]; 3]);
        median(&times[WARM_UP..])
    });
    figure(report, &format!("{name}_extra_p50_ms"), far - near, "ms", bounds);
}

/// Sends commands for the partitions of seat 0, to that seat and to seat 1.
///
/// `create` needs a commit. `tag` repeats a tag, which the owner answers from memory.
pub(super) async fn forward(args: &Hops) -> BenchResult<()> {
    let mut report = figures::report("forward", &args.bench);
    let pair = Pair::start(args).await?;
    let (mut creates, mut tags) = ([Vec::new(), Vec::new()], [Vec::new(), Vec::new()]);
    for number in 0..WARM_UP + args.samples.get() {
        for side in sides(number) {
            let mut create = pair.execution_at(0, number)?;
            let (key, value) = ("test.hop".to_owned(), "1".to_owned());
            create.tags.insert(key.clone(), value.clone());
            let tag = SetExecutionTag { execution_id: create.execution_id, key, value };
            let began = time::now();
            pair.engines[side].create_execution(create).await?;
            let created = time::now();
            pair.engines[side].set_execution_tag(tag).await?;
            tags[side].push(ms(time::since(created)));
            creates[side].push(ms(created.saturating_sub(began)));
        }
    }
    pair.finish().await?;
    for (name, [local, forwarded]) in [("create", creates), ("tag", tags)] {
        compare(&mut report, name, [("local", &local), ("forwarded", &forwarded)], &[("at_most", 1.0), ("aim", 0.15)]);
    }
    report.print();
    Ok(())
}

/// Submits to the seats 0 and 1, each in its own partitions. The only worker polls seat 0.
pub(super) async fn elsewhere(args: &Hops) -> BenchResult<()> {
    let mut report = figures::report("elsewhere", &args.bench);
    let pair = Pair::start(args).await?;
    let (sender, mut started) = mpsc::unbounded_channel();
    let handler = move || std::future::ready(sender.send(time::now()));
    let worker = RemoteWorker::new(&pair.nodes.seats[0].url(), None)?.lanes([LANE]).on(Kind::Plain.as_str(), handler);
    let stop = CancellationToken::new();
    let (worker, stop) = (tokio::spawn(worker.run(stop.clone())), stop.drop_guard());
    let mut starts = [Vec::new(), Vec::new()];
    for number in 0..WARM_UP + args.samples.get() {
        for side in sides(number) {
            let create = pair.execution_at(side, number)?;
            let (id, began) = (create.execution_id, time::now());
            pair.engines[side].create_execution(create).await?;
            // A standing wait would compete with the claim.
            let start = tokio::time::timeout(MOST, started.recv()).await?.ok_or("the worker has ended")?;
            starts[side].push(ms(start.saturating_sub(began)));
            pair.engines[side].wait_terminal(id, MOST).await?.ok_or("an execution has not ended")?;
            time::pause(REST).await;
        }
    }
    drop(stop);
    worker.await??;
    pair.finish().await?;
    compare(&mut report, "start", [("home", &starts[0]), ("elsewhere", &starts[1])], &[("at_most", 5.0), ("aim", 0.3)]);
    report.print();
    Ok(())
}
