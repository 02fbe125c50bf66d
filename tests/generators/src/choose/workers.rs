//! Chooses calls of the worker registry, of the catalogue and of lane states.

use super::Chooser;
use crate::call::Call;
use leasehold_contract::{
    DeclareTasks, HeartbeatWorker, JsonText, ListTasks, ListWorkers, MarkWorkerDead, RegisterWorker, SetLaneState,
    TaskDeclaration,
};
use leasehold_core::ids::Namespace;
use leasehold_core::state::LaneState;

impl Chooser<'_> {
    /// Chooses a state. Most calls resume, so that lanes are open most of the time.
    pub(super) fn lane_state(&self) -> Call {
        let state = if self.dice.one_in(3) { self.dice.pick(LaneState::ALL) } else { LaneState::Active };
        SetLaneState { lane_id: self.lane(), state, reason: self.maybe_text() }.into()
    }

    pub(super) fn catalogue(&self) -> Call {
        let namespace = self.dice.one_in(4).then(|| Namespace::new(self.dice.pick(&["Default", "défaut"])));
        let kind = || self.dice.pick(&["work", "größe", "a b"]);
        if self.dice.one_in(2) {
            let mut args = ListTasks::default();
            (args.namespace, args.limit) = (namespace, self.dice.one_in(2).then_some(1));
            args.execution_kind = self.dice.one_in(2).then(|| kind().to_owned());
            return args.into();
        }
        let task = |_| {
            let mut task = TaskDeclaration::new(kind(), self.lane());
            (task.description, task.policy) = (self.maybe_text(), JsonText::new(self.dice.pick(&["", "{}", "[]"])));
            task
        };
        let mut args = DeclareTasks::new((0..self.dice.below(4)).map(task).collect());
        args.namespace = namespace;
        args.into()
    }

    pub(super) fn registry(&self) -> Call {
        let (worker_id, worker_instance_id, capabilities) = self.worker();
        let namespace = self.dice.one_in(4).then(|| Namespace::new(self.dice.pick(&["Default", "défaut"])));
        match self.dice.below(5) {
            0 => HeartbeatWorker { worker_instance_id, namespace }.into(),
            1 => MarkWorkerDead { worker_instance_id, namespace, reason: self.maybe_text() }.into(),
            2 => ListWorkers { namespace, limit: self.dice.one_in(2).then_some(1), ..ListWorkers::default() }.into(),
            _ => Call::from(RegisterWorker {
                namespace,
                capabilities: capabilities.iter().map(str::to_owned).collect(),
                version: self.maybe_text(),
                liveness_ttl_ms: Some(self.ttl_ms() * 10),
                ..RegisterWorker::new(worker_id, worker_instance_id, vec![self.lane()])
            }),
        }
    }
}
