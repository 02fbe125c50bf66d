//! A store with every feature, to which ended executions are added without a node.

use super::counted::Counted;
use super::timed;
use crate::site::{START, Site};
use crate::world;
use leasehold_actors::{EngineHandle, EngineOptions, Env};
use leasehold_backend::prelude::*;
use leasehold_backend::{Batch, Clock, Entropy, Expected, ManualClock, Part, PartOutcome, SeededEntropy};
use leasehold_contract::{Flows, Operator, ReadStats, RegisterWorker, Stats, Workers};
use leasehold_core::decision::{Change, ChangeSet};
use leasehold_core::ids::{ExecutionId, FlowId, LaneId, Namespace, NodeId, WorkerId, WorkerInstanceId};
use leasehold_core::log::LogEntry;
use leasehold_core::partition::{Partition, PartitionConfig};
use leasehold_core::record::flow::{Flow, FlowKey, FlowRecord, FlowSummary};
use leasehold_core::record::{Execution, Record, RecordKey};
use leasehold_core::time::TimestampMs;
use leasehold_memory::{MemoryBackend, MemoryStore};
use std::sync::Arc;

/// The lane of the copies.
pub const LANE: &str = "history";

const PARTITIONS: u16 = 4;

pub struct Store {
    store: MemoryStore,
    clock: Arc<ManualClock>,
    entropy: SeededEntropy,
    options: EngineOptions,
    /// A completed and a failed execution, each with its last event.
    models: Vec<(Arc<Execution>, LogEntry)>,
    /// The header and the summary of a flow.
    flow: (Flow, FlowSummary),
    /// The pages to which the links from the overview lead.
    pub addresses: Vec<String>,
}

impl Store {
    pub async fn new() -> Self {
        let (store, clock) = (MemoryStore::new(), Arc::new(ManualClock::new(START)));
        let backend = Arc::new(MemoryBackend::new(store.clone(), clock.clone()));
        let site = Site::on(backend.clone(), clock.clone(), |_| {}).await;
        let mut models = Vec::new();
        for fails in [false, true] {
            let id = site.submit(site.client.submit("archive", "").lane(LANE)).await;
            if fails {
                site.fail(LANE, "it broke").await;
            } else {
                site.complete(LANE, "done").await;
            }
            let loaded = backend.load(id.home(), &[RecordKey::Execution(id.uuid())], &[]).await.unwrap();
            let event = backend.read_events(id.home(), None, 100).await.unwrap().pop().unwrap().event;
            models.push((loaded.records[0].as_ref().and_then(Record::as_execution).unwrap().clone(), event));
        }
        let id = FlowId::from(uuid::Uuid::from_u128(1));
        site.engine.create_flow(id, "archive".to_owned(), Namespace::new("default")).await.unwrap();
        let home = Partition::flow(site.engine.env().options.partitions.of_flow(id));
        let loaded = backend.load(home, &[FlowKey::Flow(id).into(), FlowKey::Summary(id).into()], &[]).await.unwrap();
        let [Some(Record::Flow(FlowRecord::Flow(header))), Some(Record::Flow(FlowRecord::Summary(summary)))] =
            &loaded.records[..]
        else {
            panic!("{loaded:?}")
        };
        let flow = ((**header).clone(), (**summary).clone());
        let _world = world::fill(&site, "shop", "plain").await;
        let addresses = site
            .root()
            .await
            .crawl(2)
            .await
            .into_iter()
            .map(|seen| {
                // The worker of this node ends with it.
                if seen.address.contains("/worker?") {
                    "/worker?instance=archivist-1&in=default".to_owned()
                } else {
                    seen.address
                }
            })
            .collect();
        site.engine.shutdown().await;
        let options = site.engine.env().options.clone();
        Self { store, clock, entropy: SeededEntropy::new(11), options, models, flow, addresses }
    }

    /// Adds ended executions that are newer than all others, each with an event. One in ten has failed.
    ///
    /// For every ten it also adds a flow without members.
    pub async fn add_ended(&self, count: u64) {
        let (backend, node) = (MemoryBackend::new(self.store.clone(), self.clock.clone()), self.entropy.uuid());
        let (node, homes): (NodeId, Vec<_>) = (node.into(), (0..PARTITIONS).map(Partition::flow).collect());
        backend.register_node(node, 60_000).await.unwrap();
        for (seq, taken) in (1..).zip(backend.take_partitions(node, 1, &homes, 0).await.unwrap()) {
            let mut changes = ChangeSet::default();
            for number in 0..count / u64::from(PARTITIONS) {
                let (model, event) = &self.models[usize::from(number % 10 == 0)];
                let (mut copy, mut event) = ((**model).clone(), event.clone());
                let at = self.clock.now().plus(1 + number / 16);
                copy.id = ExecutionId::from_parts(taken.partition.index, self.entropy.ordered_uuid(at.0));
                (copy.completed_at, copy.last_transition_at, copy.last_mutation_at) = (Some(at), at, at);
                (event.event.execution_id, event.event.at) = (copy.id, at);
                let (key, new) = (RecordKey::Execution(copy.id.uuid()), Some(Record::Execution(copy.into())));
                changes.changes.push(Change { key, old: None, new });
                changes.events.push(event);
                if number % 10 == 0 {
                    changes.changes.extend(self.flow_at(taken.partition, at));
                }
            }
            let expected = Expected { partition: taken.partition, epoch: taken.epoch, nonce: 1, seq: 0 };
            let parts = vec![Part { expected, time: self.clock.now(), first_event: 1, changes }];
            assert_eq!(backend.commit(&Batch { node, seq, parts }).await.unwrap(), [PartOutcome::Applied]);
        }
        backend.bury_node(node, true).await.unwrap();
        self.clock.advance(60_000);
    }

    fn flow_at(&self, home: Partition, at: TimestampMs) -> [Change; 2] {
        let config = PartitionConfig { num_flow_partitions: PARTITIONS, ..PartitionConfig::default() };
        let mut ids = std::iter::repeat_with(|| FlowId::from(self.entropy.uuid()));
        let (id, (mut header, mut summary)) =
            (ids.find(|id| config.of_flow(*id) == home.index).unwrap(), self.flow.clone());
        (header.flow_id, header.partition, header.created_at, summary.flow_id) = (id, home.index, at, id);
        let records = [FlowRecord::Flow(header.into()), FlowRecord::Summary(summary.into())].map(Record::Flow);
        records.map(|record| Change { key: record.key(), old: None, new: Some(record) })
    }

    /// Starts a node, and waits until it has counted the store. Returns the number of copies too.
    pub async fn serve(&self) -> (Site, Arc<Counted>, u64) {
        let counted = Arc::new(Counted::new(MemoryBackend::new(self.store.clone(), self.clock.clone())));
        // Each node needs an identity of its own.
        let entropy = Arc::new(SeededEntropy::new(self.entropy.next_u64()));
        let env = Env::new(counted.clone(), self.clock.clone(), entropy, self.options.clone());
        let site = Site::over(EngineHandle::start(env).await.unwrap(), self.clock.clone(), |_| {});
        let lane = LaneId::new(LANE);
        let args = ReadStats { lane_id: Some(lane.clone()), wait_ms: Some(20_000), ..ReadStats::default() };
        let stats = timed(&self.clock, site.engine.read_stats(args)).await.unwrap();
        assert!(stats.exact, "{stats:?}");
        // The first list of flows is a part of the census.
        site.engine.list_recent_flows(None, 1).await.unwrap();
        let mut worker =
            RegisterWorker::new(WorkerId::new("archivist"), WorkerInstanceId::new("archivist-1"), vec![lane]);
        worker.liveness_ttl_ms = Some(3_600_000);
        site.engine.register_worker(worker).await.unwrap();
        (site, counted, stats.total.states.values().sum::<u64>() - self.models.len() as u64)
    }
}
