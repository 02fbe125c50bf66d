//! Brings about each cause of `explain` that needs a person, and finds it in the overview and the metrics.

use super::{args, codes, gauge};
use crate::site::{Site, eventually};
use leasehold_contract::{AdmissionBlock, BlockExecution, Engine, ExplainExecution, Looking};
use leasehold_core::explain::Cause;
use leasehold_core::ids::ExecutionId;
use leasehold_core::record::SuspensionReason;
use leasehold_sdk::{Child, HandlerError, Steps, Wait, Worker};
use serde_json::{Value, json};
use std::time::Duration;

const BUDGET: &str = "00000000-0000-4000-8000-0000000000ab";

enum Setup {
    /// A worker runs this kind.
    Run(&'static str),
    /// A worker registers with this field, and never polls.
    Register(&'static str, Value),
    Lane(&'static str),
    Nothing,
    Hold,
    Block,
    Spend,
    Stop,
    Poison,
}

/// Returns nothing for a cause that needs nobody.
fn setup(cause: Cause) -> Option<Setup> {
    use Cause as C;
    Some(match cause {
        C::NoWorker => Setup::Nothing,
        C::CapabilityMissing => Setup::Register("capabilities", json!([])),
        C::NoWorkerForKind => Setup::Register("kinds", json!(["other"])),
        C::WorkersDraining => Setup::Register("resting", json!(true)),
        C::HandlerMissing => Setup::Run("unknown"),
        C::StepMisused => Setup::Run("twice"),
        C::StepUnstored => Setup::Run("unstorable"),
        C::CodecFailing => Setup::Run("release"),
        C::UndoFailed => Setup::Run("book"),
        C::DescendantUnreversed => Setup::Run("trip"),
        C::ApprovalMissing | C::NeedsReview | C::Paused | C::StoppedByBudget => Setup::Run("wait"),
        C::LanePaused => Setup::Lane("paused"),
        C::LaneDisabled => Setup::Lane("disabled"),
        C::Held => Setup::Hold,
        C::Blocked => Setup::Block,
        C::BudgetSpent => Setup::Spend,
        C::LimitStopped => Setup::Stop,
        C::MailboxPaused => Setup::Poison,
        C::Queued
        | C::Delayed
        | C::RetryBackoff
        | C::Granted
        | C::LeaseExpired
        | C::LeaseRevoked
        | C::SignalMissing
        | C::Sleeping
        | C::WaitsForMessage
        | C::WaitsForChildren
        | C::WaitsForPredecessor
        | C::StepBackoff
        | C::BehindInMailbox
        | C::ChildInTransit
        | C::WorkersBusy
        | C::BudgetReserved
        | C::ConcurrencyLimit
        | C::RateLimit
        | C::LimitQueue
        | C::DependencyOpen
        | C::DependencyFailed
        | C::FlowIncomplete
        | C::FlowCancelled
        | C::Failed
        | C::Expired
        | C::Cancelled
        | C::Skipped
        | C::ReplaysExhausted
        | C::Unwinding
        | C::LeaseLingers
        | C::DescendantOpen
        | C::EffectLeft
        | C::MessagesUntaken
        | C::JournalUnchecked
        | C::StepRefused
        | C::CancelMetHandler
        | C::ReplaySkipsSteps => return None,
    })
}

async fn worker(site: &Site, cause: Cause) -> Worker {
    async fn twice(steps: Steps) -> Result<(), HandlerError> {
        for _ in 0..2 {
            steps.run("same", |_| async { Ok::<_, HandlerError>(1) }).await?;
        }
        Ok(())
    }
    async fn unstorable(steps: Steps) -> Result<(), HandlerError> {
        steps.run("rate", |_| async { Ok::<_, HandlerError>(f64::INFINITY) }).await?;
        Ok(())
    }
    async fn book(steps: Steps) -> Result<(), HandlerError> {
        steps.run("seat", |_| async { Ok::<_, HandlerError>(1) }).undo(|_| Child::new("release", "")).await?;
        Err(HandlerError::permanent("sold out"))
    }
    async fn trip(steps: Steps) -> Result<(), HandlerError> {
        steps.call::<()>("book", Child::new("book", "").spread()).await?;
        Ok(())
    }
    let wait = move |steps: Steps| async move {
        let wait = match cause {
            Cause::ApprovalMissing => Wait::approval(),
            Cause::Paused => Wait::operator().because(SuspensionReason::PausedByPolicy),
            Cause::StoppedByBudget => Wait::operator().because(SuspensionReason::PausedByBudget),
            _ => Wait::operator(),
        };
        steps.wait("look", wait).await?;
        Ok::<_, HandlerError>(())
    };
    let worker = site.worker("w").on("twice", twice).on("book", book).on("trip", trip).on("wait", wait);
    let worker = worker.on("unstorable", unstorable).wait_for_handlers(Duration::from_mins(10));
    worker.on("release", async || Err::<(), _>(HandlerError::permanent("no such seat"))).start().await.unwrap()
}

async fn bring_about(site: &Site, setup: Setup) -> ExecutionId {
    let engine: &dyn Engine = &site.engine;
    let new = |kind| site.client.submit(kind, "").namespace("shop");
    let submission = match setup {
        Setup::Run("release") => {
            let mut create =
                site.client.flow("f").node("a", new("release")).into_spec().unwrap().nodes.remove(0).execution;
            create.input_payload = r#"{"$leasehold":{"codec":"unknown","data":""}}"#.into();
            let id = create.execution_id;
            engine.create_execution(create).await.unwrap();
            return id;
        }
        Setup::Run(kind) => new(kind),
        Setup::Register(..) => {
            new("job").policy_json(r#"{"routing_requirements": {"required_capabilities": ["gpu"]}}"#)
        }
        Setup::Poison => new("job").ordered_by("ann"),
        _ => new("job").budget(BUDGET.parse().unwrap()),
    };
    engine.create_budget(args(json!({"budget_id": BUDGET, "hard_limits": {"tokens": 1}}))).await.unwrap();
    let id = site.submit(submission).await;
    match setup {
        Setup::Run(_) | Setup::Nothing => {}
        Setup::Register(field, value) => {
            let mut worker =
                json!({"worker_id": "w", "worker_instance_id": "w-1", "lanes": ["default"], "capabilities": ["gpu"]});
            worker[field] = value;
            engine.register_worker(args(worker)).await.unwrap();
        }
        Setup::Lane(state) => {
            _ = engine.set_lane_state(args(json!({"lane_id": "default", "state": state}))).await.unwrap();
        }
        Setup::Hold => _ = engine.hold_execution(args(json!({"execution_id": id}))).await.unwrap(),
        Setup::Block => {
            let block = BlockExecution { execution_id: id, reason: AdmissionBlock::WaitingForQuota, detail: None };
            engine.block_execution_for_admission(block).await.unwrap();
        }
        Setup::Spend => {
            engine.report_usage_admin(args(json!({"budget_id": BUDGET, "dimensions": {"tokens": 1}}))).await.unwrap();
        }
        Setup::Stop => _ = engine.stop_budget(args(json!({"budget_id": BUDGET}))).await.unwrap(),
        Setup::Poison => site.fail("default", "no").await,
    }
    id
}

#[tokio::test]
async fn the_overview_is_not_well_for_any_cause_that_needs_a_person() {
    for &cause in Cause::ALL {
        assert_eq!(setup(cause).is_some(), cause.needs_person(), "{cause:?}");
        let Some(setup) = setup(cause) else { continue };
        let site = Site::new().await;
        let _worker = if matches!(setup, Setup::Run(_)) { Some(worker(&site, cause).await) } else { None };
        let id = bring_about(&site, setup).await;
        eventually(cause.as_str(), async || {
            let explained = site.engine.explain_execution(ExplainExecution::new(id)).await.unwrap();
            explained.blockers.iter().chain(&explained.warnings).any(|blocker| blocker.cause == cause.as_str())
        })
        .await;
        let code = if cause == Cause::DescendantUnreversed { Cause::UndoFailed } else { cause }.as_str();
        for visitor in [site.root().await, site.confined("viewer", "shop").await] {
            let page = visitor.get("").await;
            assert_eq!(codes(&page).first().map(String::as_str), Some(code), "{}", page.page());
            assert!(!page.page().contains("All is well") && !page.page().contains("Nothing is stuck"), "{code}");
            for remedy in page.attrs(".findings .button", "href") {
                assert!(visitor.get(&remedy).await.status.is_success(), "{remedy}");
            }
        }
        assert_eq!(site.confined("viewer", "bank").await.get("").await.text("h1"), "All is well", "{code}");
    }
}

#[tokio::test]
async fn the_waiters_of_a_spent_budget_are_a_finding_and_a_metric_until_its_reset() {
    let site = Site::new().await;
    bring_about(&site, Setup::Spend).await;
    let _worker = site.worker("w").on("job", async || ()).start().await.unwrap();
    for _ in 1..200 {
        site.submit(site.client.submit("job", "").budget(BUDGET.parse().unwrap())).await;
    }
    let root = site.root().await;
    let page = root.get("").await;
    assert!(
        !page
            .says("One thing needs attention")
            .says("is spent. 200 executions are waiting")
            .page()
            .contains("keeping up")
    );
    gauge(&site, r#"{code="budget_spent",level="warning"} 200"#).await;
    (&site.engine as &dyn Engine).reset_budget(args(json!({"budget_id": BUDGET}))).await.unwrap();
    site.advance(Duration::from_secs(5));
    assert!(!root.get("").await.page().contains("is spent"));
}

#[tokio::test]
async fn a_message_names_its_front_which_is_a_finding_after_five_minutes() {
    let site = Site::new().await;
    let submit = async || site.submit(site.client.submit("hook", "").ordered_by("a/b")).await;
    let (front, next) = (submit().await, submit().await);
    (&site.engine as &dyn Engine).hold_execution(args(json!({"execution_id": next}))).await.unwrap();
    let blockers = site.engine.explain_execution(ExplainExecution::new(next)).await.unwrap().blockers;
    assert_eq!([&blockers[0].cause, &blockers[1].cause], ["behind_in_mailbox", "held"]);
    let place = format!(
        "number 2 of 2 messages in mailbox ordered/a/b, behind the first message {} (no_worker)",
        front.plain()
    );
    assert!(blockers[0].detail.ends_with(&place), "{blockers:?}");
    site.claim("default").await;
    let root = site.root().await;
    assert_eq!(codes(&root.get("").await), ["held"]);
    site.advance(Duration::from_mins(5));
    gauge(&site, r#"{code="mailbox_stuck",level="warning",kind="hook"} 1"#).await;
    root.get(
        &root.get("").await.says("It holds 2 messages. The first message is hook (active).").link("Open the mailbox"),
    )
    .await
    .says("a/b");
}

#[tokio::test]
async fn a_parent_names_its_ask_and_a_cycle_of_asks_is_counted() {
    async fn ask(steps: Steps) -> Result<(), HandlerError> {
        steps.call::<()>("ask", Child::new("far", "").lane("far").ordered_by("ann")).await?;
        Ok(())
    }
    let site = Site::new().await;
    let _worker = site.worker("w").on("ask", ask).start().await.unwrap();
    site.submit(site.client.submit("ask", "").ordered_by("ann")).await;
    let has = async |line| site.engine.metrics().await.contains(line);
    eventually("the deadlock is broken", async || has("leasehold_deadlocks_total{lane=\"far\"} 1\n").await).await;
    let parent = site.submit(site.client.submit("ask", "")).await;
    eventually("the ask is named", async || {
        let explained = site.engine.explain_execution(ExplainExecution::new(parent)).await.unwrap();
        explained
            .blockers
            .iter()
            .any(|blocker| blocker.detail.ends_with("; it is waiting for a reply from ordered/ann"))
    })
    .await;
    assert!(has("leasehold_deadlocks_total{lane=\"default\"} 0\n").await);
}
