//! `bench stored`: the durable updates of a live actor, beside asks of a durable actor with the same state.
//!
//! Each call adds 1 to a count in a state of 1 KiB, and returns once that is on the disk. Caller, worker and actor run
//! in a node that is opened as an application opens it.

use crate::crew::Crew;
use crate::options::Common;
use crate::peers::calls::{CALLS_FOR, WARM_CALLS_FOR, calls};
use crate::peers::{self, Language};
use crate::rig::{PAYLOAD_BYTES, Rig};
use crate::stores::{self, Place};
use crate::summary::median;
use crate::{BenchResult, machine};
use leasehold::{DurableActor, HookError, Live, LiveActor, LiveContext, Me, Method, Stored};
use leasehold_contract::{ReadActor, Streams};
use serde_json::json;
use std::future::{Ready, ready};
use std::num::NonZeroUsize;

const KEY: &str = "one";
const MANY_CALLERS: usize = 64;

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    common: Common,
    /// Alternating rounds of the loads, each on a new store. The figures are their medians.
    #[arg(long, default_value = "5")]
    rounds: NonZeroUsize,
    /// Also install and measure Restate's virtual objects, with its SDK for `rust` or `node`.
    #[arg(long, value_enum, value_name = "LANGUAGE")]
    restate: Option<Language>,
}

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Profile {
    count: usize,
    text: String,
}

impl Profile {
    /// Counts a call. The first one also stores its text.
    fn add(&mut self, text: Option<String>) {
        self.count += 1;
        if let Some(text) = text {
            self.text = text;
        }
    }
}

impl DurableActor for Profile {
    const NAME: &str = "profile";
}

struct Player {
    profile: Stored<Profile>,
}

impl LiveActor for Player {
    const NAME: &str = "player";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        Ok(Self { profile: context.stored().await? })
    }
}

const ASK: Method<Profile, Option<String>> = Method::new("add");
const UPDATE: Method<Player, Option<String>> = Method::new("add");

fn update(me: &mut Live<Player>, text: Option<String>) -> Ready<Result<(), HookError>> {
    ready(me.profile.update(|profile| profile.add(text)).map_err(Into::into))
}

/// Runs the bench. Fails unless the store has counted each call once.
pub(crate) async fn run(args: &Args) -> BenchResult<()> {
    let place = stores::open(&args.common)?;
    let mut report = args.common.report("stored");
    report.note(&place.settings().await?);

    let (mut asks, mut alone, mut together) = (Vec::new(), Vec::new(), Vec::new());
    for _ in 0..args.rounds.get() {
        asks.push(durable(&*place).await?);
        alone.push(live(&*place, 1).await?);
        together.push(live(&*place, MANY_CALLERS).await?);
    }
    let (asks, alone, together) = (median(&asks), median(&alone), median(&together));
    report.add("durable_asks_per_s", asks, "1/s", &[]);
    report.add("updates_per_s", alone, "1/s", &[]);
    report.add("updates_of_64_per_s", together, "1/s", &[]);
    report.add("updates_by_asks", alone / asks, "ratio", &[("aim", json!(2))]);
    report.add("updates_of_64_by_one", together / alone, "ratio", &[("aim", json!(10))]);

    if let Some(language) = args.restate {
        let [one, many] = peers::stored::restate(&args.common, language, args.rounds.get()).await?;
        report.add("restate_per_s", one, "1/s", &[]);
        report.add("restate_of_64_per_s", many, "1/s", &[]);
        report.add("updates_by_restate", alone / one, "ratio", &[("aim", json!(5))]);
        report.add("updates_of_64_by_restate", together / many, "ratio", &[("aim", json!(100))]);
    }
    report.note(&format!("load {}", machine::load()));
    report.print();
    Ok(())
}

/// Returns the rate of one caller's asks. The method is pure, which is a durable actor's fastest setting.
async fn durable(place: &dyn Place) -> BenchResult<f64> {
    let rig = Rig::embedded(place.fresh().await?).await?;
    let worker = rig.node.worker("bench").pure_method(ASK, |me: &mut Me<Profile>, text| {
        me.add(text);
        Ok(())
    });
    let actor = rig.node.client().durable(Profile::at(KEY));
    let ask = |text| async { Ok(actor.ask(ASK, text).await?) };
    let rate = Crew::Local(worker.start().await?).during(measure(&rig, Profile::NAME, 1, ask)).await?;
    rig.remove().await?;
    Ok(rate)
}

/// Returns the rate of updates from so many callers of one key.
async fn live(place: &dyn Place, callers: usize) -> BenchResult<f64> {
    let rig = Rig::embedded(place.fresh().await?).await?;
    rig.node.live_actor().method(UPDATE, update).start()?;
    let actor = rig.node.client().live(Player::at(KEY));
    let rate = measure(&rig, Player::NAME, callers, |text| async { Ok(actor.ask(UPDATE, text).await?) }).await?;
    rig.remove().await?;
    Ok(rate)
}

/// Fills the state, measures calls after a second of the same, and checks the stored state.
async fn measure<F>(rig: &Rig, name: &str, callers: usize, call: impl Fn(Option<String>) -> F) -> BenchResult<f64>
where
    F: Future<Output = BenchResult<()>>,
{
    // Random text, so that no store can compress it much.
    let letter = || char::from(b'a' + (rig.entropy.next_u64() % 26) as u8);
    call(Some(std::iter::repeat_with(letter).take(PAYLOAD_BYTES).collect())).await?;
    let (warm, _) = calls(rig, usize::MAX, WARM_CALLS_FOR, callers, &|| call(None)).await?;
    let (measured, rate) = calls(rig, usize::MAX, CALLS_FOR, callers, &|| call(None)).await?;

    let state = rig.node.engine().read_actor(ReadActor::new(name, KEY)).await?.state.ok_or("no state is stored")?;
    let Profile { count, text } = serde_json::from_slice(state.bytes())?;
    let sent = 1 + warm + measured;
    if count != sent || text.len() != PAYLOAD_BYTES {
        return Err(format!("{name} has stored {count} of {sent} calls, and {} bytes of text", text.len()).into());
    }
    Ok(rate)
}
