//! `leasehold serve` with `weight = 0` as the way to the live actors of embedded nodes.

use super::{Member, balanced, postgres};
use crate::cli::live_actors::{ADD, Player, register};
use leasehold::embed::EngineOptions;
use leasehold::{Client, LiveActor, Node, PostgresOptions, cluster};
use leasehold_core::partition::PartitionConfig;
use serde_json::{Value, json};
use std::time::Duration;

const KEYS: u64 = 16;

#[tokio::test(flavor = "multi_thread")]
async fn a_server_without_actors_calls_shows_and_stops_those_of_its_peers() {
    let (server, store) = postgres();
    let mut nodes = Vec::new();
    for label in ["ash", "birch"] {
        let mut member = cluster::listen("127.0.0.1:0".parse().unwrap(), None).await.unwrap();
        member.label = label.to_owned();
        member.settle = Duration::ZERO;
        let partitions = PartitionConfig { num_flow_partitions: 4, num_budget_partitions: 2, num_quota_partitions: 1 };
        let builder = Node::builder().postgres(PostgresOptions::new(server.url())).cluster(member);
        let node = builder.options(EngineOptions { partitions, ..EngineOptions::default() }).open().await.unwrap();
        register(&node);
        nodes.push(node);
    }
    let gateway = Member::start(&store.with("CLUSTER__WEIGHT", "0"), "gateway").await;
    balanced(&store, 3).await;

    let url = gateway.client.url();
    let actor = async |words: &[&str]| -> Value {
        serde_json::from_str(&store.done(&[&["actor"], words, &["--json", "--url", url]].concat()).await).unwrap()
    };
    let client = Client::new(url, None).unwrap();
    for key in 0..KEYS {
        assert_eq!(client.live(Player::at(key.to_string())).ask(ADD, 1).await, Ok(1));
    }
    assert_eq!(actor(&["ask", "player/7", "add", "2"]).await["result"], 3);

    let counts = async || {
        let items = actor(&["list"]).await["live"]["items"].take();
        assert_eq!(json!([items[0]["node"], items[1]["node"], items[2]]), json!(["ash", "birch", null]));
        [0, 1].map(|place| items[place]["instances"].as_u64().unwrap())
    };
    let mut expected = counts().await;
    assert_eq!(expected.iter().sum::<u64>(), KEYS);

    let shown = actor(&["show", "player/7"]).await;
    assert_eq!(json!([shown["instance"]["queued"], shown["stored"]["state"]]), json!([0, {"points": 3}]));
    let node = shown["node"].as_str().unwrap();
    let page = gateway.client.get("/ui/actor?in=default&name=player&key=7").await.unwrap().bytes;
    let page = String::from_utf8(page).unwrap();
    assert!(page.contains(&format!(">{node}</a>")) && page.contains("Running"), "{page}");

    assert_eq!(actor(&["stop", "player/7"]).await["outcome"], "stopped");
    expected[usize::from(node == "birch")] -= 1;
    assert_eq!(counts().await, expected);
    futures::future::join_all(nodes.iter().map(Node::shutdown)).await;
}
