//! The shop's workers. They only pretend to work: a payload says how long that takes and how it fails.

use leasehold::policy::Backoff;
use leasehold::{
    Child, Frame, Frames, HandlerError, Json, Node, Payload, Spend, Steps, TaskInfo, TimeoutBehavior, Wait,
};
use leasehold_backend::{Clock, SystemClock};
use leasehold_contract::EngineResult;
use leasehold_core::state::AttemptType;
use serde_json::{Value, json};
use std::time::Duration;

type Done = Result<Json<Value>, HandlerError>;

/// The lanes whose ready work a worker takes.
pub(super) const SERVED: [&str; 5] = ["default", "mail", "payments", "agents", super::carts::LANE];

const SUMMARY: &str = "The parcel arrived with a cracked lid, and two of the six glasses were broken. \
    The customer has sent photos and asks for a refund rather than a replacement. \
    The carrier has confirmed the damage. Suggested answer: apologise, refund in full, and waive the return.";

pub(super) async fn start(node: &Node) -> EngineResult<()> {
    let worker = |name: &str, lane: &str, slots, kinds: &[&str]| {
        let worker = node.worker(name).worker_instance_id(name).version("2.14.0").lanes([lane]).slots(slots);
        kinds.iter().fold(worker, |worker, kind| worker.on(*kind, work))
    };
    let general = ["order.confirm", "stock.sync", "catalog.fetch", "image.resize", "text.translate", "catalog.build"];
    let payments = |name| {
        let worker = worker(name, "payments", 8, &["payment.capture", "fraud.score", "funds.release", "stock.restore"]);
        worker.on("order.refund", refund).on("label.void", void_label)
    };
    for worker in [
        worker("general-1", "default", 16, &general).on("release.deploy", ask).on("account.erase", ask),
        worker("mailer-1", "mail", 8, &["mail.send", "newsletter.send"]),
        worker("agent-1", "agents", 4, &[]).on("ticket.summarise", summarise),
        worker("reporter-1", "reports", 2, &["report.build"]),
        payments("pay-1"),
        payments("pay-2"),
    ] {
        worker.start().await?;
    }
    Ok(())
}

fn ms(payload: &Value, name: &str) -> Duration {
    Duration::from_millis(payload[name].as_u64().unwrap_or(0))
}

/// Fails as the payload says. A replay finds the cause mended.
fn fault(payload: &Value, info: &TaskInfo) -> Result<(), HandlerError> {
    let is_first = info.claimed.attempt_type == AttemptType::Initial;
    match (payload["fails"].as_str(), payload["fails_once"].as_str()) {
        (Some(reason), _) if is_first => Err(HandlerError::permanent(reason)),
        (_, Some(reason)) if is_first => Err(HandlerError::transient(reason)),
        _ => Ok(()),
    }
}

async fn work(Payload(payload): Payload<Value>, info: TaskInfo) -> Done {
    SystemClock::default().sleep(ms(&payload, "takes_ms")).await;
    fault(&payload, &info)?;
    Ok(Json(json!({"ok": true})))
}

/// The body of every step, so that steps are compiled once.
async fn body(takes_ms: u64, outcome: Result<Value, HandlerError>) -> Result<Value, HandlerError> {
    SystemClock::default().sleep(Duration::from_millis(takes_ms)).await;
    outcome
}

async fn refund(Payload(order): Payload<Value>, steps: Steps, info: TaskInfo) -> Done {
    let cents = &order["cents"];
    let loaded = steps.run("load-order", |_| body(84, Ok(json!({"order": order["order"], "parcels": 3}))));
    loaded.undo(|order| Child::json("stock.restore", order)).await?;
    steps.call::<Value>("check-fraud", Child::json("fraud.score", &json!({"cents": cents, "takes_ms": 190}))).await?;
    let reserve = steps.run("reserve-funds", |step| {
        let timeout = HandlerError::transient("GatewayTimeout: no answer in 3 s").with_category("gateway");
        let hold = json!({"hold": "hold_5f2c91", "cents": cents});
        body(240, if step.retry_count() == 0 { Err(timeout) } else { Ok(hold) })
    });
    reserve.backoff(Backoff::Fixed { delay_ms: 1000 }).undo(|hold| Child::json("funds.release", hold)).await?;
    fault(&order, &info)?;
    let labels = (1..=3_u64).map(|parcel| {
        let label = json!({"parcel": parcel, "takes_ms": parcel * 110, "shipped": order["shipped"] == parcel});
        steps.spawn(format!("void-label/parcel-{parcel}"), Child::json("label.void", &label))
    });
    steps.all::<Value>(labels).await?;
    steps.sleep("cool-off", ms(&order, "cool_off_ms")).await?;
    let subject = format!("Refund {cents} cents for the order {}", order["order"].as_str().unwrap_or_default());
    let vote = Wait::quorum(2, ["support", "finance", "risk"]).subject(subject);
    if !steps.wait("sign-off", vote.timeout(Duration::from_hours(4), TimeoutBehavior::Escalate)).await?.is_approved() {
        return Err(HandlerError::permanent("the refund was rejected"));
    }
    Ok(Json(steps.run("pay-out", |_| body(320, Ok(json!({"refunded": cents})))).await?))
}

async fn void_label(Payload(label): Payload<Value>, steps: Steps, info: TaskInfo) -> Done {
    let is_shipped = label["shipped"] == true && info.claimed.attempt_type == AttemptType::Initial;
    let call = steps.run("call-carrier", |_| {
        let refusal = HandlerError::permanent(format!("CarrierError: parcel {} has left the depot", label["parcel"]));
        body(label["takes_ms"].as_u64().unwrap_or(0), if is_shipped { Err(refusal) } else { Ok(json!("void")) })
    });
    Ok(Json(call.await?))
}

/// Waits for the approver that the payload names.
async fn ask(Payload(request): Payload<Value>, steps: Steps) -> Done {
    let vote = Wait::approval().timeout(ms(&request, "within_ms"), TimeoutBehavior::Escalate);
    let vote = vote.subject(request["subject"].as_str().unwrap_or_default());
    let vote = steps.wait(request["approver"].as_str().unwrap_or("operator"), vote).await?;
    Ok(Json(json!({"approved": vote.is_approved()})))
}

/// Writes its answer word by word, as a language model does.
async fn summarise(Payload(ticket): Payload<Value>, frames: Frames, spend: Spend, info: TaskInfo) -> Done {
    fault(&ticket, &info)?;
    let pause = ms(&ticket, "word_ms");
    if pause.is_zero() {
        frames.send(SUMMARY).await?;
    } else {
        for word in SUMMARY.split_inclusive(' ') {
            frames.send(word).await?;
            SystemClock::default().sleep(pause).await;
        }
    }
    frames.send(Frame::summary(&json!({"tokens": 1850}))).await?;
    spend.report(super::TOKENS, &[("tokens", 1850)]).await?;
    Ok(Json(json!({"summary": SUMMARY})))
}
