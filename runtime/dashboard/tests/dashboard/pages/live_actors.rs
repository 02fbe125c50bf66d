//! The live actors on the list of actors, the page of one key, and its stop.

use super::{MARKUP, click};
use crate::site::Site;
use axum::http::StatusCode;
use leasehold_sdk::live::{Live, LiveActor, LiveActorBuilder, LiveContext, Stored};
use leasehold_sdk::{HookError, Method};
use serde::{Deserialize, Serialize};
use std::future::{Ready, ready};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

#[derive(Default, Serialize, Deserialize)]
struct Profile {
    items: Vec<String>,
}

struct Player(Stored<Profile>);

impl LiveActor for Player {
    const NAME: &str = "player";

    async fn start(context: &mut LiveContext<Self>) -> Result<Self, HookError> {
        if context.key() == "broken" { Err(MARKUP.into()) } else { Ok(Self(context.stored().await?)) }
    }
}

const BUY: Method<Player, String> = Method::new("buy");
const HANG: Method<Player> = Method::new(MARKUP);

fn buy(me: &mut Live<Player>, item: String) -> Ready<Result<(), HookError>> {
    ready(me.0.update(|profile| profile.items.push(item)).map_err(Into::into))
}

/// Signals that it runs, and waits for the second signal.
async fn hang(me: &mut Live<Player>, (): ()) -> Result<(), HookError> {
    let signals = me.data::<Arc<[Notify; 2]>>()?;
    signals[0].notify_one();
    signals[1].notified().await;
    Ok(())
}

#[tokio::test]
async fn a_live_actor_is_listed_shown_and_stopped_and_its_key_and_method_stay_text() {
    let site = Site::new().await;
    let signals = Arc::new([Notify::new(), Notify::new()]);
    let builder = LiveActorBuilder::new(site.engine.clone()).data(signals.clone());
    builder.method(BUY, buy).method(HANG, hang).start().unwrap();
    let root = site.root().await;
    let list = root.get("/actors").await;
    list.says("player The only node : 0");
    assert!(list.attrs("nav a", "href").iter().any(|link| link.ends_with("/actors")));
    click(&root, &root.get("/actors?q=player/ann").await, "player/ann").await.says("Not running").says("No state");

    let key = format!("a/{MARKUP}");
    let player = site.client.live(Player::at(&key));
    player.ask(BUY, "green tea".to_owned()).await.unwrap();
    site.advance(Duration::from_secs(11));
    player.tell(HANG, ()).await.unwrap();
    player.tell(BUY, "cake".to_owned()).await.unwrap();
    signals[0].notified().await;

    let page = click(&root, root.get("/actors").await.says("The only node : 1").says("Live actor"), "player/a/").await;
    page.says(&key).says("Age 11").says(&format!("Running method {MARKUP}")).says("Queued 1").says("green tea");
    assert!(!page.page().contains("Pause"));

    let seen = site.role("viewer").await.get(&page.address).await;
    assert!(!seen.says("Queued 1").page().contains("green tea") && !seen.page().contains("Stop"));
    let tenant = site.confined("admin", "default").await;
    assert!(!tenant.get("/actors").await.page().contains("player"));
    assert!(!tenant.get(&page.address).await.page().contains("green tea"));
    assert_eq!(tenant.get(&format!("{}&live=true", page.address)).await.status, StatusCode::FORBIDDEN);

    signals[1].notify_one();
    player.ask(BUY, "milk".to_owned()).await.unwrap();
    let stopped = root.confirm(&click(&root, &page, "Stop").await, &[]).await;
    assert!(stopped.said().starts_with("Stopped player/a/"), "{}", stopped.said());
    stopped.says("Not running").says("milk");
}

#[tokio::test]
async fn a_failing_start_is_shown_with_its_error() {
    let site = Site::new().await;
    LiveActorBuilder::new(site.engine.clone()).method(BUY, buy).start().unwrap();
    site.client.live(Player::at("broken")).ask(BUY, "tea".to_owned()).await.unwrap_err();

    let root = site.root().await;
    let page = click(&root, &root.get("/actors?q=player/broken").await, "player/broken").await;
    page.says("Cannot start").says(&format!("Its start hook fails: {MARKUP}"));
}
