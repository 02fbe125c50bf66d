//! Spending under a lease, and repeats.

use crate::cli::Server;
use crate::cli::http::HttpClient;
use serde_json::json;

const BUDGET: &str = "6f1b2c3d-4e5f-4a6b-8c7d-9e0f1a2b3c4d";

async fn budget(server: &Server, verb: &str, args: &[&str]) -> crate::cli::Ended {
    server.run(&[&["budget", verb, BUDGET, "--dimensions", "tokens=1"], args].concat()).await
}

async fn start() -> Server {
    let server = Server::start().await;
    server.json(&["budget", "create", "--budget", BUDGET, "--hard-limits", "tokens=50"]).await;
    server
}

#[tokio::test(flavor = "multi_thread")]
async fn the_old_and_the_new_name_of_a_key_mean_the_same() {
    let server = start().await;
    for (verb, old) in [("report", "--dedup-key"), ("reserve", "--key"), ("settle", "--key")] {
        for flag in [old, "--idempotency-key"] {
            budget(&server, verb, &[flag, old.trim_start_matches('-')]).await.says(0, "");
        }
    }
    assert_eq!(server.json(&["budget", "show", BUDGET]).await["usage"], json!({"tokens": 2}));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handle_stands_for_the_execution_and_its_lease() {
    let server = start().await;
    let id = server.submit(&["mail", "--budget", BUDGET]).await;
    let poll = json!({"worker_instance_id": "w-1", "lanes": ["default"], "credits": 1, "lease_ttl_ms": 60_000});
    let answer = HttpClient::new(&server.url(), None).unwrap().post("/v1/workers/w/poll-tasks", &poll).await;
    let answer = answer.unwrap().json().unwrap();
    let handle = answer["tasks"][0]["handle"].as_str().unwrap();
    for verb in ["spend", "reserve", "settle"] {
        let key = if verb == "spend" { "first" } else { "second" };
        budget(&server, verb, &["--handle", handle, "--idempotency-key", key]).await.says(0, "");
    }
    budget(&server, "spend", &[]).await.says(2, "--execution");
    budget(&server, "spend", &["--handle", "?"]).await.says(1, "handle: not base64");
    assert_eq!(server.json(&["budget", "show", BUDGET]).await["usage"], json!({"tokens": 2}));
    server.json(&["budget", "release", BUDGET, "--execution", &id]).await;
    assert!(server.json(&["budget", "show", BUDGET]).await["usage"]["tokens"].as_u64().unwrap_or(0) < 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_limits_nothing_is_named_and_a_breach_is_a_failure() {
    const UNKNOWN: &str = "00000000-0000-4000-8000-000000000001";
    let server = start().await;
    let submitted = server.run(&["submit", "k", "--quota", UNKNOWN, "--budget", BUDGET]).await;
    submitted.says(1, &format!("create the quota {UNKNOWN}"));
    server.run(&["quota", "create", "--name", "q", "--max-concurrent", "0"]).await.says(2, "at least 1");
    server.run(&["quota", "show", UNKNOWN]).await.says(1, "quota");
    for (words, part) in [
        (&["budget", "report", BUDGET, "--dimensions", "token=500"][..], "has no limit on token"),
        (&["lane", "pause", "mial"], "lane mial is new"),
    ] {
        let shown = server.run(words).await;
        assert!(shown.code == Some(0) && shown.data.contains(part), "{shown:?}");
    }
    server.submit(&["k"]).await;
    assert_eq!(server.json(&["lane", "pause", "default"]).await["warnings"], json!(null));
    for verb in ["report", "reserve"] {
        let words = ["budget", verb, BUDGET, "--dimensions", "tokens=51", "--idempotency-key", "a"];
        let refused = server.run(&words).await;
        refused.says(1, "would exceed the budget's hard limit");
        assert!(refused.data.contains("hard_breach"));
    }
    let stopped = server.json(&["budget", "stop", BUDGET]).await;
    assert_eq!([&stopped["stopped"], &stopped["refused"]], [&json!(true), &json!({"tokens": 51})]);
}

#[tokio::test(flavor = "multi_thread")]
async fn limits_are_created_attached_shown_and_found_by_name() {
    let server = Server::start().await;
    server.json(&["budget", "create", "--budget", "tokens/ann"]).await;
    server.json(&["quota", "create", "--name", "mail", "--max-concurrent", "1"]).await;
    let limits = ["--budget", "tokens/ann", "--quota", "mail", "--quota-key", "k"];
    let id = server.submit(&[&["job", "--singleton", "ann", "--after-failure", "alert"][..], &limits].concat()).await;
    for (word, name) in [("budget", "tokens/ann"), ("quota", "mail")] {
        assert_eq!(server.json(&[word, "stop", name]).await["name"], name);
        assert!(server.run(&[word, "list"]).await.data.contains(name));
        assert!(server.run(&["explain", &id]).await.data.contains(&format!("{word} {name} is stopped")));
        assert_eq!(server.json(&["search", &format!("--{word}"), name]).await["items"][0]["kind"], "job");
    }
    assert_eq!(server.json(&["inspect", &id]).await["terms"]["policy"]["after_failure"]["execution_kind"], "alert");
    server.json(&["stats"]).await;
    assert!(server.run(&["findings"]).await.data.contains("The budget tokens/ann is stopped"));
    server.run(&["find", "ann"]).await.says(1, "KIND:KEY");
    server.run(&["submit", "job", "--budget", "tokns"]).await.says(1, "correct its name");
    server
        .run(&["submit", "job", "--after-failure", "alrt"])
        .await
        .says(0, "no worker has declared the after_failure task");
}
