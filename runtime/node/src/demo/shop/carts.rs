//! The shop's carts. They are durable actors with reminders, and a failed message pauses one of them.

use leasehold::{Child, Client, DurableActor, HandlerError, Me, Method, Node, Remind, TaskInfo};
use leasehold_contract::EngineResult;
use leasehold_core::ids::Namespace;
use leasehold_core::state::AttemptType;
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) const LANE: &str = "carts";

/// The first customers come more often than the last.
const CUSTOMERS: [&str; 12] = ["ann", "ben", "cleo", "dan", "eve", "finn", "gia", "hugo", "ida", "jon", "kim", "lea"];

/// The customer whose coupon fails.
const UNLUCKY: &str = "mia";

const GOODS: [(&str, u32); 5] =
    [("green tea", 690), ("teapot", 3400), ("candle", 1250), ("linen towel", 1800), ("six glasses", 2990)];

/// The reminder that mails a customer who has left.
const ABANDONED: &str = "abandoned";

#[derive(Default, Serialize, Deserialize)]
struct Cart {
    items: BTreeMap<String, u32>,
    cents: u32,
    coupon: Option<String>,
    orders: u32,
}

impl DurableActor for Cart {
    const NAME: &str = "cart";

    fn options(message: Child) -> Child {
        message.lane(LANE)
    }
}

const ADD: Method<Cart, String, u32> = Method::new("add");
const REDEEM: Method<Cart, String> = Method::new("redeem");
const CHECK_OUT: Method<Cart, ()> = Method::new("check_out");
const NUDGE: Method<Cart, ()> = Method::new("nudge");
const EXPIRE: Method<Cart, ()> = Method::new("expire");

fn add(me: &mut Me<Cart>, good: String) -> u32 {
    me.cents += GOODS.iter().find(|(name, _)| *name == good).map_or(1000, |(_, cents)| *cents);
    *me.items.entry(good).or_default() += 1;
    me.remind(ABANDONED, Remind::After(Duration::from_mins(10)), NUDGE, ());
    me.remind("expiry", Remind::After(Duration::from_hours(7 * 24)), EXPIRE, ());
    me.cents
}

/// Fails on its first attempt, and succeeds when an operator replays it.
fn redeem(me: &mut Me<Cart>, code: String) -> Result<(), HandlerError> {
    if me.ctx::<TaskInfo>()?.claimed.attempt_type == AttemptType::Initial {
        return Err(HandlerError::transient(format!("KeyError: the coupon {code:?} has no rate")));
    }
    me.coupon = Some(code);
    Ok(())
}

fn check_out(me: &mut Me<Cart>) {
    let order = json!({"customer": me.key(), "cents": me.cents});
    me.start(Child::json("order.confirm", &order).lane("default"));
    me.forget(ABANDONED);
    **me = Cart { orders: me.orders + 1, ..Cart::default() };
}

fn nudge(me: &mut Me<Cart>) {
    let mail = json!({"to": format!("{}@example.com", me.key()), "template": "your cart waits"});
    me.start(Child::json("mail.send", &mail).lane("mail"));
}

pub(super) async fn start(node: &Node) -> EngineResult<()> {
    let worker = node.worker("carts-1").worker_instance_id("carts-1").version("2.14.0").lanes([LANE]).slots(8);
    let worker = worker.pure_method(ADD, |me, good| Ok(add(me, good))).pure_method(REDEEM, redeem);
    let worker = worker.pure_method(CHECK_OUT, |me, ()| {
        check_out(me);
        Ok(())
    });
    let worker = worker.pure_method(NUDGE, |me, ()| {
        nudge(me);
        Ok(())
    });
    let worker = worker.pure_method(EXPIRE, |me, ()| {
        me.delete();
        Ok(())
    });
    worker.start().await.map(drop)
}

/// Plays one customer's click.
pub(super) async fn click(client: &Client, number: u64) -> EngineResult<()> {
    // A multiplicative hash gives numbers that look random, but are the same in every run.
    let dice = (number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) as usize;
    let customer = CUSTOMERS[(dice % CUSTOMERS.len()).min(dice / 16 % CUSTOMERS.len())];
    let cart = client.durable(Cart::at(customer)).namespace(Namespace::new("shop"));
    if (dice / 256).is_multiple_of(7) {
        cart.tell(CHECK_OUT, ()).await.map(drop)
    } else {
        cart.tell(ADD, GOODS[dice / 2048 % GOODS.len()].0.to_owned()).await.map(drop)
    }
}

/// Pauses one mailbox by a failed message, with two more behind it.
pub(super) async fn spoil(client: &Client) -> EngineResult<()> {
    let cart = client.durable(Cart::at(UNLUCKY)).namespace(Namespace::new("shop"));
    cart.tell(ADD, "teapot".to_owned()).await?;
    let redeem = cart.tell(REDEEM, "WINTER-25".to_owned());
    redeem.options(|message| message.policy_json(r#"{"max_retries": 0}"#)).await?;
    cart.tell(ADD, "green tea".to_owned()).await?;
    cart.tell(CHECK_OUT, ()).await.map(drop)
}
