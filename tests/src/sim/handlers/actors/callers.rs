//! The clients, the operator and the watchers of the wallets.

use super::Bank;
use super::wallets::{Fate, KEYS, NO_RETRIES, Order, Wallet};
use crate::harness::act::cancellation;
use crate::sim::handlers::{CALM, Call, call, unless_ended};
use leasehold_actors::EngineHandle;
use leasehold_contract::{
    ActorMessage, EngineError, EngineResult, Executions, JsonText, PauseMailbox, PoisonChoice, PutActor, ReadActor,
    ReplayKeepingSteps, ResumeMailbox, Retention, SendToActor, Streams, TrimRetention, WatchActor,
};
use leasehold_core::ids::ExecutionId;
use leasehold_core::state::PublicState;
use leasehold_generators::Dice;
use leasehold_sdk::DurableActor;
use std::sync::Arc;

const CLIENTS: u64 = 3;

/// The requests of each client. Each has up to three messages.
const REQUESTS: u64 = 2;

/// The wallet whose poison the operator skips. No undo fails there, because its money would be lost.
pub const SKIPPING: u64 = 0;

fn json(value: &impl serde::Serialize) -> JsonText {
    JsonText::new(serde_json::to_vec(value).expect(CALM)).expect(CALM)
}

fn with_bank<F>(bank: &Arc<Bank>, send: impl Fn(Arc<Bank>, EngineHandle) -> F + Send + Sync + 'static) -> Call
where
    F: Future<Output = EngineResult<()>> + Send + 'static,
{
    let bank = bank.clone();
    call(move |engine| send(bank.clone(), engine))
}

fn draw(dice: &Dice, (client, from, number): (u64, u64, u64), asks_in_order: bool) -> (Order, ActorMessage) {
    let to = if dice.one_in(8) { from } else { (from + 1 + dice.below(KEYS - 1)) % KEYS };
    let methods = ["send", "plan", "plan", "send", "pay", "pay", "pay", "visit"];
    let method = dice.pick(if asks_in_order && to <= from { &methods[..4] } else { &methods[..] });
    let fate = match dice.below(7) {
        0 => Fate::Rejects,
        1 => Fate::FailsOnce,
        2 if to != SKIPPING => Fate::UndoFails,
        _ => Fate::Completes,
    };
    let (amount, after_ms) = (dice.pick(&[3, 7, 20]), dice.pick(&[0, 1, 300, 1500]));
    let (order, mut message) = (Order { number, client, from, to, amount, after_ms, fate }, ActorMessage::new(method));
    (message.payload, message.ask) = (Some(json(&order)), dice.one_in(3));
    (message.idempotency_key, message.policy) = (Some(number.to_string()), JsonText::new(NO_RETRIES));
    (order, message)
}

/// Sends messages, and then reads the state. It must show each of them that was answered as completed.
async fn send(bank: Arc<Bank>, engine: EngineHandle, key: u64, drawn: Vec<(Order, ActorMessage)>) -> EngineResult<()> {
    bank.ledger.work(2000).await;
    let (mut request, mut completed) = (SendToActor::new(Wallet::NAME, key.to_string()), Vec::new());
    (request.items, request.wait_ms) = (drawn.iter().map(|(_, message)| message.clone()).collect(), Some(300));
    for (sent, (order, _)) in engine.send_to_actor(request).await?.items.into_iter().zip(drawn) {
        completed.extend((sent?.public_state == Some(PublicState::Completed)).then_some(order.number));
    }
    let shown = engine.read_actor(ReadActor::new(Wallet::NAME, key.to_string())).await?;
    bank.history().shows(key, &shown, &completed);
    Ok(())
}

/// Cancels an open message of a client, or an ask.
async fn cancel(bank: Arc<Bank>, engine: EngineHandle) -> EngineResult<()> {
    bank.ledger.work(2000).await;
    let Some(id) = bank.history().any_open() else { return Ok(()) };
    unless_ended(engine.cancel_execution(cancellation(id)).await).map(drop)
}

/// Replays a client's message that has ended without success. After a refusal it chooses again.
async fn replay(bank: Arc<Bank>, engine: EngineHandle) -> EngineResult<()> {
    bank.ledger.work(600).await;
    let Some(id) = bank.history().any_lost() else { return Ok(()) };
    engine.replay_keeping_steps(forced(id)).await.map(drop)
}

/// Returns a replay that also repeats undone work, because the ledger must balance after that too.
const fn forced(id: ExecutionId) -> ReplayKeepingSteps {
    let mut replay = ReplayKeepingSteps::new(id);
    replay.force = true;
    replay
}

/// Adds a number to the edits of a wallet, under the hands of its worker.
async fn edit(bank: Arc<Bank>, engine: EngineHandle, key: u64, number: u64) -> EngineResult<()> {
    bank.ledger.work(2500).await;
    let shown = engine.read_actor(ReadActor::new(Wallet::NAME, key.to_string())).await?;
    let mut wallet = super::history::wallet(shown.state.as_ref());
    if !wallet.edits.contains(&number) {
        wallet.edits.push(number);
        let mut put = PutActor::new(Wallet::NAME, key.to_string(), json(&wallet));
        (put.if_version, put.force) = (shown.version, true);
        engine.put_actor(put).await?;
    }
    bank.history().edited(key, number);
    Ok(())
}

async fn pause(bank: Arc<Bank>, engine: EngineHandle) -> EngineResult<()> {
    engine.pause_mailbox(PauseMailbox::new(Wallet::NAME, bank.ledger.below(KEYS).to_string())).await.map(drop)
}

/// Returns the calls of those callers that come to an end.
pub fn clients(dice: &Dice, bank: &Arc<Bank>, asks_in_order: bool) -> Vec<Vec<Call>> {
    let request = |client| {
        let key = dice.below(KEYS);
        let drawn = (0..=dice.below(3)).map(|_| draw(dice, (client, key, bank.ledger.next_number()), asks_in_order));
        let drawn: Vec<_> = drawn.collect();
        with_bank(bank, move |bank, engine| send(bank, engine, key, drawn.clone()))
    };
    let mut all: Vec<_> = (0..CLIENTS).map(|client| (0..REQUESTS).map(|_| request(client)).collect()).collect();
    let edit = |number| {
        let key = dice.below(KEYS);
        with_bank(bank, move |bank, engine| edit(bank, engine, key, number))
    };
    all.push(vec![edit(1), with_bank(bank, pause), edit(2), edit(3)]);
    all.push((0..3).flat_map(|_| [with_bank(bank, cancel), with_bank(bank, replay)]).collect());
    all
}

/// Resumes paused mailboxes, until a call fails.
async fn operate(bank: Arc<Bank>, engine: EngineHandle) -> EngineResult<()> {
    loop {
        bank.ledger.work(1500).await;
        let paused = bank.history().paused();
        for (key, poison) in paused {
            if let Some(id) = poison.filter(|id| key != SKIPPING && !bank.history().asks_itself(*id)) {
                engine.replay_keeping_steps(forced(id)).await?;
            } else {
                let mut resume = ResumeMailbox::new(Wallet::NAME, key.to_string());
                resume.poison = poison.map(|_| PoisonChoice::Skip);
                engine.resume_mailbox(resume).await?;
            }
        }
    }
}

/// Applies retention more often than its duty does.
async fn sweep(bank: Arc<Bank>, engine: EngineHandle) -> EngineResult<()> {
    loop {
        bank.ledger.work(4000).await;
        engine.trim_retention(TrimRetention::default()).await?;
    }
}

async fn watch(bank: Arc<Bank>, engine: EngineHandle, key: u64) -> EngineResult<()> {
    let (mut feed, mut last) = (engine.watch_actor(WatchActor::new(Wallet::NAME, key.to_string())).await?, 0);
    while let Some(shown) = feed.next().await {
        last = bank.history().watched(key, &shown?, last);
    }
    Err(EngineError::OutcomeUnknown { op: "watch_actor" })
}

/// Returns the calls that never succeed, and are thus repeated to the end.
pub fn standing(bank: &Arc<Bank>) -> impl Iterator<Item = Call> {
    let watchers = (0..KEYS).map(|key| with_bank(bank, move |bank, engine| watch(bank, engine, key)));
    watchers.chain([with_bank(bank, operate), with_bank(bank, sweep)])
}
