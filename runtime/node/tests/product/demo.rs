//! `leasehold demo`, as a program would call it.

use crate::cli::front;
use leasehold_contract::{EventFamily, EventStream, Events, ReadStats, ReadThroughput, Stats, Subscribe};
use serde_json::Value;
use std::process::{Command, Stdio};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

fn sum(report: &Value, field: &str) -> u64 {
    report["rows"].as_array().unwrap().iter().map(|row| row[field].as_u64().unwrap()).sum()
}

#[test]
fn every_execution_is_accounted_for() {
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
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();

    assert_eq!(report["every_execution_accounted_for"], true);
    assert_eq!(report["problems"].as_array().unwrap().len(), 0);
    assert_eq!(report["acknowledged"], 300);
    assert_eq!(sum(&report, "submitted"), 300);
    let ended = ["completed", "failed", "expired", "cancelled"];
    assert_eq!(ended.iter().map(|field| sum(&report, field)).sum::<u64>(), 300);
    for field in ended.iter().chain(&["attempts", "retries", "reclaims", "replays"]) {
        assert!(sum(&report, field) > 0, "{field}");
        assert_eq!(report["total"][field], sum(&report, field), "{field}");
    }
    assert_eq!(sum(&report, "open"), 0);
    assert_eq!(sum(&report, "completions"), 300 + sum(&report, "replays"));
    assert!(report["lost_with_killed_worker"].as_u64().unwrap() > 0);
    for kind in ["order", "pack"] {
        let row = report["rows"].as_array().unwrap().iter().find(|row| row["kind"] == kind).unwrap();
        assert_eq!([&row["submitted"], &row["completed"]], [1, 1], "{kind}");
    }
    assert_eq!(report["wallets"], serde_json::json!([247, 247, 258, 248]));
    let transfers = report["rows"].as_array().unwrap().iter().find(|row| row["kind"] == "wallet.send").unwrap();
    assert!(transfers["reclaims"].as_u64().unwrap() > 0);
    let path = file.to_str().unwrap();
    for said in [path, "render-1 is started", "is killed", "as render-2", "approves it", "submitted 300"] {
        assert!(stderr.contains(said), "{said} in {stderr}");
    }

    assert_eq!(stderr.contains("this server is unoptimised"), cfg!(debug_assertions), "{stderr}");
    let (_, after_the_work) = stderr.split_once("the audit reads").unwrap();
    assert!(!after_the_work.contains("submitted"), "{stderr}");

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
    for (line, part) in [(stats, "render"), (search, id), (explain, "failed"), (journal, "cool-off")] {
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
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["every_execution_accounted_for"], true);
    assert_eq!((sum(&report, "submitted"), sum(&report, "open")), (600, 0));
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
async fn an_open_demo_serves_a_shop_with_a_past_and_new_work_until_it_is_interrupted() {
    let dir = tempfile::tempdir().unwrap();
    let mut demo = tokio::process::Command::new(env!("CARGO_BIN_EXE_leasehold"));
    demo.args(["demo", "--open", "--json", "--executions", "100", "--path", "demo.db"]).current_dir(&dir);
    let mut demo = demo.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let mut lines = BufReader::new(demo.stdout.take().unwrap()).lines();
    let told: Value = loop {
        let line = lines.next_line().await.unwrap().expect("it prints its address");
        if line.starts_with(r#"{"dashboard":"#) {
            break serde_json::from_str(&line).unwrap();
        }
    };
    let url = told["url"].as_str().unwrap();
    let get = async |path: &str| {
        let mut stream = tokio::net::TcpStream::connect(url.strip_prefix("http://").unwrap()).await.unwrap();
        stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: localhost\r\n\r\n").as_bytes()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    };
    let of = |name: &str, read: &str| format!("/v1/executions/{}/{read}", told[name].as_str().unwrap());
    for (path, parts) in [
        ("/ui".to_owned(), &["media", "SmtpError: connection refused"][..]),
        (of("refund", "steps"), &["GatewayTimeout", "check-fraud", "void-label/parcel-3", "cool-off"]),
        (of("refund", "explain"), &["approval_missing", r#""missing":1"#, "for the order A-20417"]),
        (of("failed_refund", "steps"), &["CarrierError", r#""undoes""#]),
        (of("unserved", "explain"), &["no_worker"]),
        (format!("/v1/search?flow_id={}&limit=99", told["flow"].as_str().unwrap()), &["DecodeError", "skipped"]),
        ("/v1/schedules?namespace=shop".to_owned(), &["stock-sync", "nightly-report"]),
        ("/v1/budgets".to_owned(), &["3100000"]),
        ("/v1/quotas".to_owned(), &["quota_policy_id"]),
        ("/v1/bulk".to_owned(), &[r#""matched":40"#]),
        ("/v1/workers".to_owned(), &["pay-2"]),
        ("/ui/actors".to_owned(), &["cart/ann", "abandoned", "Paused by a failure"]),
        ("/ui/actor?name=cart&key=mia&in=shop".to_owned(), &["WINTER-25", "Queued", "cart.add"]),
    ] {
        let answer = get(&path).await;
        assert!(parts.iter().all(|part| answer.contains(part)), "{path}: {answer}");
    }
    let client = leasehold_client::HttpEngine::new(leasehold_client::Client::new(url, None).unwrap());
    let series = client.read_throughput(ReadThroughput::default()).await.unwrap();
    assert!(series.total[..58].iter().all(|minute| minute.completed > 0), "{series:?}");
    let new = Subscribe { family: Some(EventFamily::Completion), ..Subscribe::default() };
    let mut ends = EventStream::new(client.subscribe_events(new).await.unwrap()).await.unwrap();
    ends.next().await.unwrap().unwrap();

    let pid = rustix::process::Pid::from_raw(demo.id().unwrap() as i32).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::INT).unwrap();
    assert_eq!(demo.wait().await.unwrap().code(), Some(0));
}
