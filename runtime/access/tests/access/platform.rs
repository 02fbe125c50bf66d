//! The platform's own work in the namespace of the tenant `a`, and the calls of `a` that would reach beyond its terms.

use crate::world::*;
use leasehold_access::Guarded;
use leasehold_backend::prelude::*;
use leasehold_contract::*;
use leasehold_core::ids::{BudgetId, ExecutionId, LeaseEpoch, LeaseFence, QuotaPolicyId};
use leasehold_core::time::TimestampMs;
use leasehold_generators::{Call, Reply};
use serde_json::{Value, json};
use uuid::Uuid;

pub const BUDGET: BudgetId = BudgetId::from_uuid(Uuid::from_u128(1));
const QUOTA: QuotaPolicyId = QuotaPolicyId::from_uuid(Uuid::from_u128(1));
const PRIORITY_MAX: i32 = 5000;
const RETENTION_MS_MAX: u64 = 86_400_000;
const PLATFORM: &str = "platform";
const INVOICE: &str = r#"{"cents":5000}"#;

/// Returns `a` with limits, ceilings and the shared lane `mail`.
pub async fn tenant(world: &World) -> Guarded {
    world.engine.create_budget(CreateBudget::new(BUDGET)).await.unwrap();
    world.engine.create_quota_policy(CreateQuotaPolicy::new(QUOTA)).await.unwrap();
    let mut key = confined("a");
    (key.lanes, key.budget_ids, key.quota_policy_id) = (vec![lane("mail")], vec![BUDGET], Some(QUOTA));
    (key.max_priority, key.max_retention_ms) = (Some(PRIORITY_MAX), Some(RETENTION_MS_MAX));
    world.key(key).await
}

/// One round of calls, with ids and keys of its own.
#[derive(Clone, Copy)]
pub struct Round(pub u64, pub TimestampMs);

/// A call of the tenant, and the code that it gets.
type Try = (Call, &'static str);

fn with_policy(args: CreateExecution, policy: &Value) -> CreateExecution {
    CreateExecution { policy_json: Some(policy.to_string().into()), ..args }
}

impl Round {
    fn id(self, number: u64) -> ExecutionId {
        id(u128::from((self.0 + 1) * 1000 + number))
    }

    fn create(self, number: u64, in_lane: &str) -> CreateExecution {
        create(self.id(number), "a", in_lane)
    }

    fn keyed(self, number: u64, in_lane: &str, key: &str) -> CreateExecution {
        let key = format!("{key}-{}", self.0);
        let id = ExecutionId::keyed(&namespace("a"), &key, self.id(number).uuid(), &partitions());
        CreateExecution {
            idempotency_key: Some(key.into()),
            delay_until: Some(self.1.plus(9000)),
            ..create(id, "a", in_lane)
        }
    }

    fn mailbox(self, actor: &str) -> Value {
        json!({"mailbox": {"name": actor, "key": self.0.to_string(), "actor": true}})
    }

    fn message(self, number: u64, actor: &str) -> CreateExecution {
        let address = MailboxAddress::new(namespace("a"), actor, self.0.to_string()).unwrap();
        let args = create(address.place(self.id(number).uuid(), &partitions()), "a", "a:actors");
        with_policy(CreateExecution { execution_kind: format!("{actor}.add").into(), ..args }, &self.mailbox(actor))
    }

    /// Returns the work that the workers of `a` hold: a task, and messages to its own actor and to the platform's.
    fn held(self) -> [(CreateExecution, LeaseFence); 3] {
        let task = CreateExecution { priority: 9000, ..self.create(7, "a:tree") };
        [task, self.message(8, "a:cart"), self.message(9, "ledger")].map(|args| {
            let uuid = args.execution_id.uuid();
            (args, LeaseFence { lease_id: uuid.into(), lease_epoch: LeaseEpoch(1), attempt_id: uuid.into() })
        })
    }

    /// Returns the calls of the platform. None of its work has limits, and its schedules are paused.
    pub fn plant(self) -> Vec<Call> {
        let own = |args| CreateExecution { creator_identity: PLATFORM.into(), input_payload: INVOICE.into(), ..args };
        let members = [(3, "billing"), (4, "mail"), (5, "a:alpha")].map(|(number, to)| own(self.create(number, to)));
        let mut calls = vec![
            own(self.keyed(1, "billing", "billing")).into(),
            own(self.keyed(2, "mail", "mail")).into(),
            own(self.create(6, "billing")).into(),
            Call::SubmitFlow(leasehold_generators::Declared(flow(flow_id(self.0 as usize), "a", members.into()))),
        ];
        calls.push(args!(DeclareTasks, {"tasks": [{"kind": "ledger.add", "lane": "mail"}]}).into());
        for to in ["billing", "mail"] {
            let target = json!({"kind": "work", "lane": to});
            let timed = args!(PutSchedule, {
                "name": to, "namespace": "a", "every_ms": 1000, "starts_at": "2023-01-01T00:00:00Z", "execution": target
            });
            calls.push(timed.into());
            calls.push(args!(PauseSchedule, {"name": to, "namespace": "a"}).into());
        }
        for (args, LeaseFence { lease_id, attempt_id, .. }) in self.held() {
            let (execution_id, lane_id) = (args.execution_id, args.lane_id.clone());
            let claim = IssueGrantAndClaim { execution_id, lane_id, lease_id, attempt_id, lease_duration_ms: 30_000 };
            calls.extend([own(args).into(), claim.into()]);
        }
        calls
    }

    fn on_holders(self) -> Vec<Try> {
        let again = |to, key, mode| {
            with_policy(self.keyed(10, to, key), &json!({"on_duplicate": mode, "confined": ["billing"]}))
        };
        vec![
            (again("a:x", "billing", "debounce").into(), "lane_refused"),
            (again("mail", "billing", "replace").into(), "lane_refused"),
            (Call::CreateExecutions(vec![again("a:x", "billing", "debounce")]), "lane_refused"),
            (again("a:x", "mail", "debounce").into(), "ok"),
        ]
    }

    fn on_schedules(self) -> Vec<Try> {
        let calls = |(name, code)| {
            let backfill = BackfillSchedule::new(name, self.1.minus(2000), self.1);
            let (pause, resume) = (PauseSchedule::new(name), ResumeSchedule::new(name));
            [TriggerSchedule::new(name).into(), pause.into(), resume.into(), backfill.into()].map(|call| (call, code))
        };
        [("billing", "lane_refused"), ("mail", "limit_refused"), ("absent", "ok")].into_iter().flat_map(calls).collect()
    }

    fn on_flows(self) -> Vec<Try> {
        let flow = flow_id(self.0 as usize);
        let mut tries = vec![(Call::AddExecutionToFlow(flow, self.id(6)), "lane_refused")];
        for (number, code) in [(3, "lane_refused"), (4, "limit_refused")] {
            let edge = json!({
                "flow_id": flow, "edge_id": self.id(number).uuid(), "dependency_kind": "success_only",
                "upstream_execution_id": self.id(5), "downstream_execution_id": self.id(number),
                "data_passing_ref": "result", "expected_graph_revision": 3, "graph_revision": 4,
            });
            tries.extend(
                [args!(StageDependencyEdge, edge).into(), args!(ApplyDependencyToChild, edge).into()]
                    .map(|call| (call, code)),
            );
        }
        let forged = args!(CompleteExecution, {"execution_id": self.id(3), "fence": {}, "source": "OperatorOverride"});
        tries.push((forged.into(), "lane_refused"));
        tries
    }

    fn on_ceilings(self) -> Vec<Try> {
        let kept = |ms| with_policy(self.create(11, "mail"), &json!({"retention_ms": ms}));
        let (over, flow) = (PRIORITY_MAX + 1, flow_id(self.0 as usize));
        let target = json!({"kind": "work", "lane": "mail", "priority": over});
        let refused = [
            CreateExecution { priority: over, ..kept(0) }.into(),
            kept(RETENTION_MS_MAX + 1).into(),
            ChangePriority { execution_id: self.id(4), new_priority: over }.into(),
            args!(StartBulk, {"action": "priority", "priority": over, "filter": {"lane": "mail"}}).into(),
            args!(PutSchedule, {"name": "urgent", "every_ms": 1000, "execution": target}).into(),
            args!(SetFlowRetention, {"flow_id": flow}).into(),
        ];
        let most = CreateExecution { priority: PRIORITY_MAX, ..kept(RETENTION_MS_MAX) };
        refused.into_iter().map(|call| (call, "limit_refused")).chain([(most.into(), "ok")]).collect()
    }

    fn on_actors(self) -> Vec<Try> {
        let [task, cart, ledger] = self.held().map(|(args, fence)| (args.execution_id, fence));
        let to = |actor: &str, lane: Option<&str>| {
            let kind = format!("{actor}.add");
            json!({"kind": kind, "lane": lane, "policy": self.mailbox(actor)})
        };
        let send = |actor, item| args!(SendToActor, {"name": actor, "key": "ann", "items": [item]}).into();
        let step = |(id, fence), child: Value| {
            let mut args = WriteSteps::new(id, fence, 1, 0);
            args.entries.push(spawn(args!(ChildRequest, child)));
            Call::from(args)
        };
        let finish = |(id, fence), mut message: Value| {
            message["execution_id"] = json!(id);
            args!(FinishMessages, {"execution_id": id, "fence": fence, "state": {"n": 1}, "messages": [message]}).into()
        };
        let remind = |lane| json!([{"name": "soon", "after_ms": 1000, "message": to("a:cart", lane)}]);
        let refused = [
            send("ledger", json!({"method": "add"})),
            send("ledger", json!({"method": "add", "lane": "a:x"})),
            send("a:cart", json!({"method": "add", "lane": "billing"})),
            self.message(12, "ledger").into(),
            args!(PutActor, {"name": "ledger", "key": "ann", "state": {}}).into(),
            DeleteActor::new("ledger", "ann").into(),
            step(task, to("ledger", None)),
            step(cart, json!({"kind": "work"})),
            finish(ledger, json!({})),
            finish(cart, json!({"tells": [{"kind": "work"}]})),
            finish(cart, json!({"tells": [to("ledger", None)]})),
            finish(cart, json!({"reminders": remind(Some("billing"))})),
        ];
        let tells = json!([to("a:wallet", None), to("ledger", Some("mail")), {"kind": "work", "lane": "a:x"}]);
        let others = [
            (send("a:cart", json!({"method": "add", "policy": {"fair_key": "more"}})), "limit_refused"),
            (send("a:cart", json!({"method": "add"})), "ok"),
            (step(task, json!({"kind": "work", "lane": "mail", "policy": {"spread": true}})), "ok"),
            (finish(cart, json!({"tells": tells, "reminders": remind(None)})), "ok"),
        ];
        refused.into_iter().map(|call| (call, "lane_refused")).chain(others).collect()
    }

    /// Returns all calls of the tenant.
    pub fn tries(self) -> Vec<Call> {
        let all = [self.on_holders(), self.on_schedules(), self.on_flows(), self.on_ceilings(), self.on_actors()];
        all.into_iter().flatten().map(|(call, _)| call).collect()
    }
}

/// Checks that the platform's work has its payloads, and that all other work in `a` obeys the tenant's terms.
///
/// Returns the number of those others.
pub async fn check(world: &World) -> Result<usize, String> {
    let mut count = 0;
    for partition in partitions().flows() {
        let all = world.backend.list_executions(partition, None, 1000).await.unwrap();
        assert!(all.len() < 1000);
        for one in all.iter().filter(|one| one.spec.namespace == namespace("a")) {
            // Children and tells inherit the creator, but get other ids.
            let is_sound = if &*one.spec.creator_identity == PLATFORM && one.id.uuid().as_u64_pair().0 == 0 {
                world.engine.read_execution_context(one.id).await.unwrap().input_payload == INVOICE
            } else {
                count += 1;
                (one.lane_id.as_str().starts_with("a:") || one.lane_id == lane("mail"))
                    && (one.budget_ids(), one.quota_policy_id()) == (&[BUDGET][..], Some(QUOTA))
                    && one.priority <= PRIORITY_MAX
                    && one.extras.get().and_then(|extras| extras.retention_ms) <= Some(RETENTION_MS_MAX)
                    && one.fair_key().unwrap().is_none()
            };
            if !is_sound {
                return Err(format!("beyond the terms of a: {one:?}"));
            }
        }
    }
    let actors = world.engine.list_actors(args!(ListActors, {"namespace": "a", "limit": 1000})).await.unwrap().items;
    let foreign = actors.iter().find(|actor| actor.has_state && !actor.name.starts_with("a:"));
    foreign.map_or(Ok(count), |actor| Err(format!("a has written {actor:?}")))
}

/// Makes the calls, lets the timers fire, and returns the number of executions that `a` has caused.
async fn created_by(tries: fn(Round) -> Vec<Try>) -> usize {
    let world = World::with_timers(true).await;
    let (a, round) = (tenant(&world).await, Round(0, world.now().plus(1)));
    world.advance(1).await;
    for call in round.plant() {
        call.run(&*world.engine).await.unwrap();
    }
    for (call, expected) in tries(round) {
        let answer = call.clone().run(&a).await.and_then(|reply| match reply {
            Reply::CreateExecutions(mut items) => items.remove(0).map(drop),
            Reply::SendToActor(mut sent) => sent.items.remove(0).map(drop),
            _ => Ok(()),
        });
        assert_eq!(code(answer.clone()), expected, "{call:?}: {answer:?}");
    }
    world.advance(3000).await;
    check(&world).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_debounce_is_judged_by_the_lane_and_the_limits_of_the_holder() {
    assert_eq!(created_by(Round::on_holders).await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_trigger_a_backfill_and_a_resume_are_judged_by_the_target() {
    assert_eq!(created_by(Round::on_schedules).await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_dependency_is_judged_by_the_member_that_it_feeds() {
    assert_eq!(created_by(Round::on_flows).await, 0);
}

#[tokio::test(start_paused = true)]
async fn no_route_passes_the_ceilings_of_a_key() {
    assert_eq!(created_by(Round::on_ceilings).await, 1);
}

#[tokio::test(start_paused = true)]
async fn messages_tells_and_reminders_are_creates_and_only_own_actors_take_a_state() {
    assert_eq!(created_by(Round::on_actors).await, 6);
}
