//! The work that the shop submits.

use super::{AGENTS, REFUNDS, TOKENS};
use leasehold::{Client, Flow, OnSatisfied, Submission};
use serde_json::{Value, json};

const RETRIES: &str = r#"{"retry_policy":{"max_retries":3,"backoff":{"type":"fixed","delay_ms":1000}}}"#;

const CUSTOMERS: [&str; 3] = ["acme", "globex", "initech"];

pub(super) fn job(client: &Client, kind: &str, lane: &str, payload: &Value) -> Submission {
    client.submit_json(kind, payload).lane(lane).namespace("shop").creator("checkout")
}

/// The conditions under which routine work runs.
#[derive(Clone, Copy)]
pub(super) struct Period {
    /// False while the shop's past is simulated. Work then takes no real time.
    pub is_live: bool,
    /// True if sending mail fails.
    pub is_mail_down: bool,
}

/// Returns the work of one second.
pub(super) fn routine(client: &Client, second: u64, period: Period) -> Vec<Submission> {
    let Period { is_live, is_mail_down } = period;
    // A multiplicative hash gives numbers that look random, but are the same in every run.
    let dice = second.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
    let order = format!("A-{}", 20_500 + second);
    let mut payload = json!({"order": order, "takes_ms": if is_live { 1500 + dice % 6000 } else { 0 }});

    let (kind, lane) = match dice % 20 {
        // The load rises and falls over twenty minutes.
        0..6 if dice % 20 >= (second / 100 % 12).abs_diff(6) => return Vec::new(),
        0..9 => ("order.confirm", "default"),
        9..17 => {
            payload["to"] = format!("customer{}@example.com", dice % 9000).into();
            if is_mail_down {
                payload["fails"] = format!("SmtpError: connection refused by 10.0.4.{}:587", 10 + dice % 3).into();
            }
            ("mail.send", "mail")
        }
        _ => {
            if dice.is_multiple_of(41) {
                payload["fails"] = format!("CardDeclined: the card of order {order} has expired").into();
            }
            ("payment.capture", "payments")
        }
    };

    let region = if dice.is_multiple_of(3) { "us" } else { "eu" };
    let mut all = vec![job(client, kind, lane, &payload).tag("shop.order", order).tag("shop.region", region)];
    if second.is_multiple_of(if is_live { 15 } else { 60 }) {
        all.push(ticket(client, second, is_live));
    }
    all
}

/// Returns a ticket for the agent. A live one streams until after the next has arrived, so one is always streaming.
fn ticket(client: &Client, second: u64, is_live: bool) -> Submission {
    let mut payload = json!({"ticket": 7000 + second / 15, "word_ms": if is_live { 600 } else { 0 }});
    if second % 660 == 300 && second < 2700 {
        payload["fails"] = format!("ContextTooLong: {} tokens, at most 128000", 130_000 + second).into();
    }
    let customer = CUSTOMERS[(second / 15 % 3) as usize];
    job(client, "ticket.summarise", "agents", &payload).budget(TOKENS).quota(AGENTS).quota_key(customer)
}

/// Its first attempt fails between two steps. If a parcel has `shipped`, its label cannot be voided.
pub(super) fn refund(client: &Client, order: &str, cool_off_ms: u64, shipped: Option<u8>) -> Submission {
    let payload = json!({
        "order": order, "cents": 184_900, "currency": "EUR", "reason": "damaged", "cool_off_ms": cool_off_ms,
        "shipped": shipped, "fails_once": "LedgerBusy: the daily closing is running",
    });
    let refund = job(client, "order.refund", "payments", &payload).policy_json(RETRIES).budget(REFUNDS);
    refund.idempotency_key(format!("refund-{order}")).tag("shop.order", order).tag("shop.region", "eu")
}

/// Resizes many images, of which most must succeed. If it `fails`, two of them and the translation do.
pub(super) fn catalog(client: &Client, images: u32, takes_ms: u32, fails: bool) -> Flow {
    let member = |kind: &str, reason: Option<String>| {
        job(client, kind, "default", &json!({"takes_ms": takes_ms, "fails": reason.filter(|_| fails)}))
    };
    let names: Vec<_> = (1..=images).map(|number| format!("resize-{number}")).collect();
    let mut flow = client.flow("catalog.publish").namespace("shop").node("fetch", member("catalog.fetch", None));
    for (number, name) in (1..).zip(&names) {
        let reason = [7, 31].contains(&number).then(|| format!("DecodeError: \"item-{number}.heic\" is cut short"));
        flow = flow.node(name, member("image.resize", reason)).after(["fetch"]);
    }
    flow.node("gallery", member("catalog.build", None))
        .after(&names)
        .quorum(images * 9 / 10, OnSatisfied::LetRun)
        .node("translate", member("text.translate", Some("UnknownLocale: \"gsw-CH\"".to_owned())))
        .after(["fetch"])
        .node("proofread", member("text.translate", None))
        .after(["translate"])
        .node("publish", member("catalog.build", None))
        .after(["gallery", "proofread"])
}
