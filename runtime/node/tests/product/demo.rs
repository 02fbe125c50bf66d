//! `leasehold demo`, as a program would call it.

use crate::cli::front;
use leasehold_contract::{EventFamily, EventStream, Events, ReadStats, Stats, Subscribe};
use serde_json::{Value, json};
use std::process::{Command, Stdio};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

/// Checks the report of a run whose number of orders is a multiple of 100.
fn assert_all_fulfilled(report: &Value, orders: u64) {
    assert_eq!(report["problems"], json!([]));
    let counts = ["orders", "charged", "shipped", "refunded"].map(|field| report[field].as_u64().unwrap());
    assert_eq!(counts, [orders, orders, orders - orders / 25, orders / 25]);
    // One in 20 charges times out, and the kill of the worker interrupts at least one step.
    assert!(report["repeated_calls"].as_u64().unwrap() > orders / 20, "{report}");
}

#[test]
fn every_order_is_fulfilled_once_although_the_worker_and_the_server_are_killed() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("demo.db");
    let demo = || {
        let mut demo = Command::new(env!("CARGO_BIN_EXE_leasehold"));
        demo.args(["demo", "--executions", "300", "--json", "--path"]).arg(&file);
        demo.output().unwrap()
    };
    let output = demo();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{stderr}\n{}", String::from_utf8_lossy(&output.stdout));

    assert_all_fulfilled(&serde_json::from_slice(&output.stdout).unwrap(), 300);
    let path = file.to_str().unwrap();
    for said in [path, "300 orders are placed", "the worker is killed", "shop-2 is started", "the server is killed"] {
        assert!(stderr.contains(said), "{said} in {stderr}");
    }
    assert_eq!(stderr.contains("this server is unoptimised"), cfg!(debug_assertions), "{stderr}");

    // The file is kept, and a second demo does not touch it.
    let again = demo();
    assert_eq!(again.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&again.stderr).contains("the demo needs a new file"));
}

#[tokio::test]
async fn the_commands_at_the_end_work_when_they_are_pasted_in_another_folder() {
    let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut demo = Command::new(env!("CARGO_BIN_EXE_leasehold"));
    let demo = demo.args(["demo", "--executions", "100", "--path", "it's a $demo.db"]).current_dir(&first);
    let shown = String::from_utf8(demo.output().unwrap().stdout).unwrap();
    let steps = shown.split_once("To look further").unwrap().1.lines().filter_map(|line| line.strip_prefix("  "));
    let [serve, stats, search, explain, journal] = steps.collect::<Vec<_>>()[..] else { panic!("{shown}") };
    let shell = |line: &str| {
        let mut shell = tokio::process::Command::new("/bin/sh");
        shell.args(["-c", line]).env_clear().current_dir(&second).stdout(Stdio::piped()).kill_on_drop(true);
        shell
    };
    let mut server = shell(&format!("exec env {serve} --json"));
    let mut server = server.env("LEASEHOLD_HTTP__LISTEN", "127.0.0.1:0").stderr(Stdio::null()).spawn().unwrap();
    let address = BufReader::new(server.stdout.as_mut().unwrap()).lines().next_line().await.unwrap().unwrap();
    let address: Value = serde_json::from_str(&address).unwrap();
    let url = address["url"].as_str().unwrap();
    // A server counts its store after the start, and `stats` waits only briefly for that.
    let client = leasehold_client::HttpEngine::new(leasehold_client::Client::new(url, None).unwrap());
    while !client.read_stats(ReadStats { wait_ms: Some(20_000), ..ReadStats::default() }).await.unwrap().exact {}
    let id = explain.rsplit(' ').next().unwrap();
    for (line, part) in [(stats, "shop"), (search, id), (explain, "failed"), (journal, "charge")] {
        let output = shell(line).env("LEASEHOLD_URL", url).output().await.unwrap();
        assert!(
            output.status.success() && String::from_utf8_lossy(&output.stdout).contains(part),
            "{line}: {output:?}"
        );
    }
}

#[test]
fn too_few_executions_are_wrong_usage() {
    let output = Command::new(env!("CARGO_BIN_EXE_leasehold")).args(["demo", "--executions", "99"]).output().unwrap();
    assert_eq!(output.status.code(), Some(2));
}

#[tokio::test]
async fn the_whole_workload_runs_over_http_with_tls_in_front() {
    let dir = tempfile::tempdir().unwrap();
    let authority = leasehold_services::Authority::new().unwrap();
    let (front, url) = front::Front::bind().await;
    let mut demo = tokio::process::Command::new(env!("CARGO_BIN_EXE_leasehold"));
    demo.args(["demo", "--executions", "600", "--json", "--via", &url, "--ca-file"]).arg(authority.certificate());
    demo.arg("--path").arg(dir.path().join("demo.db"));
    let mut demo = demo.stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(demo.stderr.take().unwrap()).lines();
    let (mut front, mut notes) = (Some(front), Vec::new());
    while let Some(line) = lines.next_line().await.unwrap() {
        if let Some(address) = line.strip_prefix("The API listens on http://") {
            front.take().unwrap().forward(&authority, address.parse().unwrap());
        }
        notes.push(line);
    }
    let output = demo.wait_with_output().await.unwrap();
    assert!(output.status.success(), "{notes:#?}\n{}", String::from_utf8_lossy(&output.stdout));
    assert_all_fulfilled(&serde_json::from_slice(&output.stdout).unwrap(), 600);
}

#[test]
fn an_open_demo_is_refused_beyond_loopback_before_it_makes_a_file() {
    let dir = tempfile::tempdir().unwrap();
    let mut demo = Command::new(env!("CARGO_BIN_EXE_leasehold"));
    let output =
        demo.args(["demo", "--open", "--listen", "0.0.0.0:0", "--path", "demo.db"]).current_dir(&dir).output().unwrap();
    assert!(String::from_utf8_lossy(&output.stderr).contains("use a loopback address"), "{output:?}");
    assert_eq!((output.status.code(), dir.path().read_dir().unwrap().count()), (Some(1), 0));
}

#[tokio::test]
async fn an_open_demo_serves_a_shop_with_new_orders_until_it_is_interrupted() {
    let dir = tempfile::tempdir().unwrap();
    let mut demo = tokio::process::Command::new(env!("CARGO_BIN_EXE_leasehold"));
    demo.args(["demo", "--open", "--json", "--executions", "100", "--path", "demo.db"]).current_dir(&dir);
    let mut demo = demo.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(demo.stdout.take().unwrap()).lines();
    let report: Value = serde_json::from_str(&lines.next_line().await.unwrap().unwrap()).unwrap();
    assert_all_fulfilled(&report, 100);
    let told: Value = serde_json::from_str(&lines.next_line().await.unwrap().unwrap()).unwrap();
    let url = told["url"].as_str().unwrap();
    let get = async |path: &str| {
        let mut stream = tokio::net::TcpStream::connect(url.strip_prefix("http://").unwrap()).await.unwrap();
        stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n").as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    };
    let steps = format!("/v1/executions/{}/steps", report["refunded_order"].as_str().unwrap());
    for (path, parts) in [
        ("/ui/executions?state=failed", &["order", "CarrierError"][..]),
        (&steps, &["charge", "CarrierError", r#""undoes""#]),
    ] {
        let answer = get(path).await;
        assert!(parts.iter().all(|part| answer.contains(part)), "{path}: {answer}");
    }

    let client = leasehold_client::HttpEngine::new(leasehold_client::Client::new(url, None).unwrap());
    let new = Subscribe { family: Some(EventFamily::Completion), ..Subscribe::default() };
    let mut ends = EventStream::new(client.subscribe_events(new).await.unwrap()).await.unwrap();
    // The first new order waits for a review, while later ones complete.
    loop {
        ends.next().await.unwrap().unwrap();
        if get("/v1/approvals").await.contains("Order 101 looks unusual") {
            break;
        }
    }

    let pid = rustix::process::Pid::from_raw(demo.id().unwrap() as i32).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::INT).unwrap();
    assert_eq!(demo.wait().await.unwrap().code(), Some(0));
}
