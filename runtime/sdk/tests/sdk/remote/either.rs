//! Application code that takes a client and a worker, of an embedded node or of a server.

use super::{PATIENCE, Rig};
use leasehold_sdk::live::{LiveActor, LiveContext, LiveError};
use leasehold_sdk::{Client, HookError, RemoteError, TaskDef, WorkerBuilder};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

const DOUBLE: TaskDef<u64, u64> = TaskDef::new("double");

/// Returns an embedded pair and a remote one, each with the handler of [`DOUBLE`].
fn pairs(rig: &Rig) -> [(Client, WorkerBuilder); 2] {
    let embedded = (rig.client.clone(), WorkerBuilder::embedded(rig.engine.clone()));
    let remote = (Client::new(&rig.url, None).unwrap(), rig.worker());
    [embedded, remote].map(|(client, worker)| (client, worker.task(DOUBLE, async |number: u64| number * 2)))
}

async fn double(client: &Client) -> u64 {
    client.submit_task(DOUBLE, &21).await.unwrap().result(PATIENCE).await.unwrap()
}

#[tokio::test]
async fn either_worker_starts_and_drains() {
    let rig = Rig::start().await;
    for (client, worker) in pairs(&rig) {
        let worker = worker.start().await.unwrap();
        assert_eq!(double(&client).await, 42);
        assert_eq!(worker.drain(PATIENCE).await.stuck, 0);
        worker.stopped().await;
    }
}

#[tokio::test]
async fn either_worker_runs_until_it_is_stopped() {
    let rig = Rig::start().await;
    for (client, worker) in pairs(&rig) {
        let stop = CancellationToken::new();
        let running = tokio::spawn(worker.run(stop.clone()));
        assert_eq!(double(&client).await, 42);
        stop.cancel();
        running.await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn a_started_worker_stops_if_the_server_refuses_it() {
    let rig = Rig::start().await;
    let (url, _) = super::proxy::listen(&rig, "\"credits\"", "HTTP/1.1 401 No\r\ncontent-length: 0\r\n\r\n");
    let worker = WorkerBuilder::new(&url, None).unwrap().on("work", || async {}).start().await.unwrap();
    tokio::time::timeout(PATIENCE, worker.stopped()).await.unwrap();
}

#[tokio::test]
async fn what_needs_a_node_fails_with_a_server() {
    struct Room;

    impl LiveActor for Room {
        const NAME: &str = "room";

        async fn start(_: &mut LiveContext<Self>) -> Result<Self, HookError> {
            Ok(Self)
        }
    }

    let rig = Rig::start().await;
    let [_, (client, worker)] = pairs(&rig);
    let room = client.live(Room::at("lobby"));
    assert_eq!(room.address().key(), "lobby");
    let Err(LiveError::NotRun(refusal)) = room.subscribe(leasehold_sdk::live::Topic::<Room, u32>::new("lines")).await
    else {
        panic!()
    };

    for error in [refusal, client.fleets().list().await.unwrap_err(), worker.single().start().await.unwrap_err()] {
        assert!(error.to_string().contains("embedded node"), "{error}");
    }
}

#[tokio::test]
async fn what_needs_a_server_fails_on_a_node() {
    let rig = Rig::start().await;
    let [(client, worker), _] = pairs(&rig);
    let id = client.submit("work", "").await.unwrap().execution_id;
    let error = client.read_token(id, Some(Duration::from_mins(1))).await.unwrap_err();
    assert!(error.to_string().contains("only a server"), "{error}");

    assert!(matches!(client.or(&rig.url), Err(RemoteError::Address(_))));
    assert!(matches!(worker.or(&rig.url), Err(RemoteError::Address(_))));
}
