//! The cases that need real time: a process that dies or is blocked, and limits that a worker measures by itself.

use super::cell::Work;
use super::rig::Rig;
use super::work::Job;
use crate::driver::KIND;
use crate::runner::process::Language;
use crate::runner::proxy::Faults;
use crate::runner::{Options, Verdict};
use serde_json::{Value, json};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// Shorter than the lease, so that it passes while a dead worker still holds its tasks.
const TIMEOUT_MS: u64 = 5_000;
const LEASE_MS: u64 = 6_000;

/// A lease that neither expires nor needs a renewal during a case.
const LONG_LEASE_MS: u64 = 600_000;

/// The reclaim limit of a poison task and of its neighbours. Workers isolate tasks after their second reclaim.
const RECLAIMS_MAX: usize = 4;

#[derive(Clone, Copy)]
pub enum Case {
    Poison { has_timeout: bool },
    LatePoison,
    Throttled,
    ThrottledHang,
    Crash,
    Block,
    Backlog,
    Hang { blocks: bool },
    GroupStop,
}

/// The longest come first.
pub const CASES: &[(&str, Case)] = &[
    ("real_time/poison_fails_alone/none", Case::Poison { has_timeout: false }),
    ("real_time/poison_fails_alone/timeout", Case::Poison { has_timeout: true }),
    ("real_time/blocking_backlog", Case::Backlog),
    ("real_time/hang_times_out/throttled", Case::ThrottledHang),
    ("real_time/poison_fails_alone/late", Case::LatePoison),
    ("real_time/throttled_past_the_timeout", Case::Throttled),
    ("real_time/neighbour_crashes", Case::Crash),
    ("real_time/neighbour_blocks", Case::Block),
    ("real_time/hang_times_out/waiting", Case::Hang { blocks: false }),
    ("real_time/hang_times_out/blocking", Case::Hang { blocks: true }),
    ("real_time/stop_process_group", Case::GroupStop),
];

impl Case {
    /// The Rust SDK leaves signals to the application, so it cannot know that one has caused a failure.
    pub const fn applies_to(self, language: Language) -> bool {
        !matches!((self, language), (Self::GroupStop, Language::Rust))
    }

    pub async fn run(self, language: Language, options: &Options) -> Verdict {
        let mut rig = Rig::new(language, options).await?;
        let verdict = match self {
            Self::Poison { has_timeout } => poison(&mut rig, has_timeout).await,
            Self::LatePoison => late_poison(&mut rig).await,
            Self::Throttled => throttled(&mut rig).await,
            Self::ThrottledHang => throttled_hang(&mut rig).await,
            Self::Crash => crash(&mut rig).await,
            Self::Block => block(&mut rig).await,
            Self::Backlog => backlog(&mut rig).await,
            Self::Hang { blocks } => hang(&mut rig, blocks).await,
            Self::GroupStop => group_stop(&mut rig).await,
        };
        verdict.map_err(|failure| rig.report(&failure))
    }
}

fn task(line: &Value) -> Value {
    json!({"kind": "plain", "payload": [line]})
}

fn with_timeout(mut submission: Value) -> Value {
    submission["policy"]["timeout_policy"]["attempt_timeout_ms"] = TIMEOUT_MS.into();
    submission
}

/// A task kills every worker that runs it. Its neighbours have the same policy, and complete.
async fn poison(rig: &mut Rig<'_>, has_timeout: bool) -> Verdict {
    let with_policy = |mut submission: Value| {
        submission["policy"]["max_reclaim_count"] = RECLAIMS_MAX.into();
        if has_timeout { with_timeout(submission) } else { submission }
    };
    let poison = rig.submit(with_policy(task(&json!({"crash": "poison", "times": u32::MAX})))).await?;
    let jobs = ["a", "b", "c", "d"].map(|name| Job { name, work: Work::Plain });
    let mut ids = Vec::new();
    for job in jobs {
        ids.push(rig.submit(with_policy(job.submission())).await?);
    }

    rig.start_worker(LEASE_MS)?;
    let crashes = RECLAIMS_MAX + 1;
    for crash in 1..=crashes {
        rig.crash().await?;
        // The neighbours cannot finish until they look as suspect as the poison task.
        if crash == RECLAIMS_MAX / 2 {
            for job in jobs {
                rig.open(job.name).await?;
            }
        }
        rig.start_worker(LEASE_MS)?;
    }

    rig.expect_end(&poison, "failed", Some("max_reclaims_exceeded")).await?;
    for (job, id) in jobs.iter().zip(&ids) {
        rig.expect_result(id, &job.result()).await?;
    }
    // A crash can interrupt a neighbour anywhere, also between its last effect and its report.
    let effects = jobs.iter().flat_map(|job| ["start", "end"].map(|what| (job.effect(what), [1, crashes])));
    rig.expect_effects(effects.chain([("poison".to_owned(), [crashes, crashes])]).collect(), 0)
}

/// A poison task runs for a while, and then blocks and kills its worker. A healthy task becomes ready during the block.
///
/// Both have used their only reclaim by then, so the healthy task fails if that worker has a poll open.
async fn late_poison(rig: &mut Rig<'_>) -> Verdict {
    let policy = json!({"max_reclaim_count": 1});
    let job = Job { name: "healthy", work: Work::Plain };
    let mut submission = job.submission();
    submission["policy"] = policy.clone();
    let healthy = rig.submit(submission).await?;
    rig.start_worker(LONG_LEASE_MS)?;
    rig.reach(job.name).await?;

    let payload = json!([{"crash": "poison", "times": 1}, {"gate": "poison"}, {"block": "block"}]);
    let poison = rig.submit(json!({"kind": "plain", "payload": payload, "policy": policy})).await?;
    rig.crash().await?;
    rig.revoke_lease(&poison).await?;
    rig.start_worker(LEASE_MS)?;
    rig.reach("poison").await?;

    // A correct worker sends nothing to wait for. These pauses let a faulty one open a poll, block, and claim the task.
    pass(1_500).await;
    rig.open("poison").await?;
    rig.reach("block").await?;
    pass(200).await;
    rig.revoke_lease(&healthy).await?;
    pass(500).await;
    // The line `crash` would first yield to the event loop, and so let the worker give the healthy task back.
    rig.kill_worker().await?;

    rig.open(job.name).await?;
    rig.start_worker(LEASE_MS)?;
    rig.expect_result(&healthy, &job.result()).await?;
    rig.expect_end(&poison, "failed", Some("max_reclaims_exceeded")).await?;
    rig.expect_effects([job.effects(1), vec![("poison".to_owned(), [2, 2])]].concat(), 0)
}

/// A burst of 429s holds back a saga's step write, and the reports of a task and an actor, until after their timeouts.
async fn throttled(rig: &mut Rig<'_>) -> Verdict {
    let is_overloaded = Arc::new(AtomicBool::new(false));
    let proxy = rig.start_proxy(Faults::Overload(is_overloaded.clone())).await?;
    // The first regular renewal is due during the burst, and the lease is longer than the case.
    rig.start_worker_with(&json!({"url": proxy.url, "lease_ms": 3 * TIMEOUT_MS, "actors": true}))?;

    let saga = Job { name: "saga", work: Work::Workflow };
    let jobs = [saga, Job { name: "task", work: Work::Plain }, Job { name: "actor", work: Work::Actor }];
    let mut ids = Vec::new();
    for job in jobs {
        let mut submission = with_timeout(job.submission());
        if job.work == Work::Workflow {
            submission["payload"].as_array_mut().expect("a list of lines").push(json!({"gate": "after the burst"}));
        }
        ids.push(rig.submit(submission).await?);
        rig.reach(job.name).await?;
    }

    burst(rig, &is_overloaded, &jobs.map(|job| job.name)).await?;

    // The saga still has time left. It uses some, so that a retried renewal would arrive before its report.
    let work = async {
        rig.reach("after the burst").await?;
        pass(1_200).await;
        rig.open("after the burst").await
    };
    let results = async {
        for (job, id) in jobs.iter().zip(&ids) {
            rig.expect_result(id, &job.result()).await?;
        }
        Ok(())
    };
    futures::future::try_join(work, results).await?;
    rig.expect_effects(jobs.iter().flat_map(|job| job.effects(0)).collect(), saga.steps())
}

/// A task hangs during a burst of 429s, and a workflow hangs after it has held back a step write. Both time out.
async fn throttled_hang(rig: &mut Rig<'_>) -> Verdict {
    let is_overloaded = Arc::new(AtomicBool::new(false));
    let proxy = rig.start_proxy(Faults::Overload(is_overloaded.clone())).await?;
    rig.start_worker_with(&json!({"url": proxy.url, "lease_ms": LONG_LEASE_MS}))?;

    let never = json!({"gate": "never", "ignores_cancel": true});
    let plain = rig.submit(with_timeout(json!({"kind": "plain", "payload": [{"effect": "task"}, never]}))).await?;
    rig.reach("never").await?;
    let payload = json!([{"run": "first", "gate": "first"}, {"run": "second", "inner": [never]}]);
    let workflow = rig.submit(with_timeout(json!({"kind": KIND, "payload": payload}))).await?;
    rig.reach("first").await?;

    burst(rig, &is_overloaded, &["first"]).await?;

    for id in [plain, workflow] {
        rig.expect_end(&id, "expired", Some("attempt_timeout")).await?;
    }
    rig.expect_effects(["task", "first", "second"].map(|effect| (effect.to_owned(), [1, 1])).into(), 2)
}

/// Refuses all of the worker's requests for longer than the timeout, and opens these gates at the start.
async fn burst(rig: &Rig<'_>, is_overloaded: &AtomicBool, gates: &[&str]) -> Verdict {
    is_overloaded.store(true, Ordering::Relaxed);
    for gate in gates {
        rig.open(gate).await?;
    }
    pass(TIMEOUT_MS + 1_000).await;
    is_overloaded.store(false, Ordering::Relaxed);
    Ok(())
}

/// A task kills its worker once, beside a saga and a task that have timeouts.
async fn crash(rig: &mut Rig<'_>) -> Verdict {
    rig.start_worker(LEASE_MS)?;
    let payload = json!([{"gate": "neighbour"}, {"crash": "neighbour", "times": 1}]);
    let neighbour = rig.submit(json!({"kind": "plain", "payload": payload})).await?;
    rig.reach("neighbour").await?;
    let jobs = [Job { name: "saga", work: Work::Workflow }, Job { name: "task", work: Work::Plain }];
    let mut ids = Vec::new();
    for job in jobs {
        ids.push(rig.submit(with_timeout(job.submission())).await?);
        rig.reach(job.name).await?;
    }

    rig.open("neighbour").await?;
    rig.crash().await?;
    for job in jobs {
        rig.open(job.name).await?;
    }
    rig.start_worker(LEASE_MS)?;

    for (job, id) in jobs.iter().zip(&ids) {
        rig.expect_result(id, &job.result()).await?;
    }
    rig.expect_result(&neighbour, &json!([])).await?;
    let effects = jobs.iter().flat_map(|job| job.effects(1));
    rig.expect_effects(effects.chain([("neighbour".to_owned(), [2, 2])]).collect(), jobs[0].steps())
}

/// A task blocks its worker for longer than a lease. The worker's open poll claims a task with a timeout meanwhile.
async fn block(rig: &mut Rig<'_>) -> Verdict {
    rig.start_worker(LEASE_MS)?;
    let saga = Job { name: "saga", work: Work::Workflow };
    let running = rig.submit(saga.submission()).await?;
    rig.reach(saga.name).await?;
    let neighbour = rig.submit(json!({"kind": "plain", "payload": [{"gate": "ready"}, {"block": "block"}]})).await?;
    rig.reach("ready").await?;
    // The worker needs a moment to open its next poll, and then another to enter the blocking call.
    pass(500).await;
    rig.open("ready").await?;
    rig.reach("block").await?;
    pass(1_000).await;

    let waiting = rig.submit(with_timeout(task(&json!({"effect": "waiting"})))).await?;
    pass(LEASE_MS + 1_000).await;
    rig.open("block").await?;
    rig.open(saga.name).await?;

    rig.expect_result(&running, &saga.result()).await?;
    rig.expect_result(&waiting, &json!([])).await?;
    rig.expect_result(&neighbour, &json!([])).await?;
    rig.expect_effects([saga.effects(0), vec![("waiting".to_owned(), [1, 1])]].concat(), saga.steps())
}

/// Each task blocks its thread for a fifth of its timeout, and one poll can claim them all.
async fn backlog(rig: &mut Rig<'_>) -> Verdict {
    let names: Vec<_> = (0..16).map(|number| format!("task {number}")).collect();
    let mut ids = Vec::new();
    for name in &names {
        ids.push(rig.submit(with_timeout(task(&json!({"stall": name, "ms": TIMEOUT_MS / 5})))).await?);
    }

    rig.start_worker(LEASE_MS)?;
    for id in &ids {
        rig.expect_result(id, &json!([])).await?;
    }
    rig.expect_effects(names.into_iter().map(|name| (name, [1, 1])).collect(), 0)
}

/// A handler never returns. It times out long before its lease would expire.
async fn hang(rig: &mut Rig<'_>, blocks: bool) -> Verdict {
    let line = if blocks { json!({"block": "never"}) } else { json!({"gate": "never", "ignores_cancel": true}) };
    let id = rig.submit(with_timeout(json!({"kind": "plain", "payload": [{"effect": "start"}, line]}))).await?;

    rig.start_worker(LONG_LEASE_MS)?;
    rig.expect_end(&id, "expired", Some("attempt_timeout")).await?;
    rig.expect_effects(vec![("start".to_owned(), [1, 1])], 0)
}

/// SIGTERM reaches a worker and the subprocesses of its handlers. No task has a retry, and none fails.
async fn group_stop(rig: &mut Rig<'_>) -> Verdict {
    let lines = |name| json!([{"subprocess": name}]);
    let timeout = json!({"timeout_policy": {"attempt_timeout_ms": LONG_LEASE_MS}});
    let pay = json!({"run": "pay", "undo": [{"effect": "refund"}]});
    let in_step = json!({"run": "convert", "inner": [{"subprocess": "step"}]});
    let submissions = [
        ("plain", json!({"kind": "plain", "payload": lines("plain")})),
        ("timeout", json!({"kind": "plain", "payload": lines("timeout"), "policy": timeout})),
        ("ordered", json!({"kind": "plain", "payload": lines("ordered"), "ordered_by": "key"})),
        ("actor", json!({"actor": "a", "payload": lines("actor")})),
        ("workflow", json!({"kind": KIND, "payload": [pay, {"subprocess": "workflow"}]})),
        ("step", json!({"kind": KIND, "payload": [in_step]})),
    ];

    let settings = json!({"lease_ms": LONG_LEASE_MS, "actors": true, "handles_signals": true});
    rig.start_worker_with(&settings)?;
    let mut ids = Vec::new();
    for (name, submission) in &submissions {
        rig.open(name).await?;
        ids.push(rig.submit(submission.clone()).await?);
        rig.reach(name).await?;
    }
    rig.stop_process_group().await?;
    rig.start_worker_with(&settings)?;

    for id in &ids {
        rig.expect_end(id, "completed", None).await?;
    }
    let repeated = submissions.iter().map(|(name, _)| *name).chain(["convert"]).map(|name| (name.to_owned(), [2, 2]));
    rig.expect_effects(repeated.chain([("pay".to_owned(), [1, 1])]).collect(), 2)
}

/// Lets real time pass.
async fn pass(ms: u64) {
    sleep_until(Instant::now() + Duration::from_millis(ms)).await;
}
