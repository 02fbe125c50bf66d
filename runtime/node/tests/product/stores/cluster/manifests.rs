//! Holds the files of `deploy` against the program.

use super::{Member, postgres};
use crate::stores::Configured;

const COMPOSE: &str = include_str!("../../../../../../deploy/compose.yaml");
const KUBERNETES: &str = include_str!("../../../../../../deploy/kubernetes.yaml");
const DEFAULTS: &str = include_str!("../../../../../../cluster.toml");

/// The seconds that handing over and the last requests take at most.
const HANDOVER_S: i64 = 10;
const REQUESTS_S: i64 = 10;

/// The seconds that PostgreSQL gets for an index of an upgrade.
const INDEX_S: i64 = 6 * 3600;

/// Returns the text after each occurrence of a key, up to the end of its value.
fn values<'a>(file: &'a str, key: &str) -> Vec<&'a str> {
    let value = |rest: &'a str| rest.split([',', '}', '\n']).next().unwrap().trim().trim_matches('"');
    file.split(key).skip(1).map(value).collect()
}

/// Returns a file's variables without their prefix. One that comes from a secret has no value.
fn variables(file: &str) -> Vec<(&str, Option<&str>)> {
    let lines = file.lines().filter_map(|line| line.split_once("LEASEHOLD_")?.1.split_once([':', ',']));
    lines.map(|(name, rest)| (name, rest.split('"').nth(1).filter(|value| !value.contains("${")))).collect()
}

#[tokio::test]
async fn the_manifests_start_a_node_and_fit_its_ports_probes_and_times() {
    let (server, _) = postgres();
    let defaults: toml::Table = DEFAULTS.parse().unwrap();
    let seconds = |section: &str, key: &str| defaults[section][key].as_integer().unwrap() / 1000;
    let stop_s = seconds("cluster", "linger_ms").max(HANDOVER_S) + REQUESTS_S + seconds("node", "shutdown_ms");
    // `cargo xtask nightly deployment` runs the worker.
    let (nodes, _) = KUBERNETES.split_once("\n  name: leasehold-worker\n").unwrap();
    for (file, grace) in [(COMPOSE, "stop_grace_period:"), (nodes, "terminationGracePeriodSeconds:")] {
        assert!(values(file, grace)[0].trim_end_matches('s').parse::<i64>().unwrap() > stop_s);
        let (mut store, mut ports) = (Configured { variables: Vec::new() }, Vec::new());
        for (name, value) in variables(file) {
            let value = match (name, value) {
                ("STORE__POSTGRES__URL", _) => server.url(),
                ("HTTP__LISTEN" | "CLUSTER__LISTEN", Some(address)) => {
                    ports.push(address.strip_prefix("0.0.0.0:").unwrap());
                    "127.0.0.1:0".to_owned()
                }
                (_, value) => value.unwrap_or("hunter2").to_owned(),
            };
            store = store.with(name, &value);
        }
        let store = store.with("CLUSTER__LINGER_MS", "0").with("PARTITIONS__FLOW", "4");
        let mut member = Member::start(&store, "a").await;
        assert_eq!(member.status("/v1/ping").await, 401);
        if file == COMPOSE {
            let published = values(file, "ports: [");
            assert!(!published.is_empty() && published.iter().all(|it| it.ends_with(&format!(":{}\"]", ports[0]))));
        } else {
            assert_eq!(values(file, "containerPort:"), ports);
            assert_eq!(values(file, "- {name: http, containerPort:"), ports[..1]);
            assert_eq!(values(file, "path:"), ["/livez", "/livez", "/readyz"]);
            assert_eq!(values(file, "targetPort:"), ["http", "http"]);
            assert_eq!(values(file, "[{port:"), ports);
            assert_eq!(file.matches("z, port: http}").count(), 3);
            let start_s: i64 = values(file, "failureThreshold:")[0].parse().unwrap();
            assert!(start_s > seconds("store", "wait_ms") + INDEX_S && values(file, "periodSeconds:")[0] == "1");
            for path in values(file, "path:") {
                assert_eq!(member.status(path).await, 200, "{path}");
            }
        }
        // The next node then waits for no lease.
        crate::stores::fixtures::terminate(&mut member.child).await;
    }
}
