//! `api-key`, `whoami`, `audit` and `read-token`, and the other commands under a key.

use crate::cli::{Ended, ROOT, Server, run};
use leasehold::RemoteClient;
use leasehold::contract::EngineError;
use serde_json::{Value, json};

/// Runs a line of words with a token.
async fn by(server: &Server, token: &str, line: &str) -> Ended {
    let mut command = server.command(&line.split(' ').collect::<Vec<_>>());
    command.env("LEASEHOLD_TOKEN", token);
    run(command).await
}

/// Runs a command that prints a secret.
async fn secret(server: &Server, line: &str) -> String {
    let issued = by(server, ROOT, line).await;
    issued.says(0, "not shown again");
    let secret = issued.data.strip_suffix('\n').unwrap();
    assert!(secret.starts_with("lh_") && !secret.contains(char::is_whitespace) && !issued.notes.contains(secret));
    secret.to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_is_created_used_rotated_and_revoked_and_the_audit_has_it() {
    const BUDGET: &str = "6f1b2c3d-4e5f-4a6b-8c7d-9e0f1a2b3c4d";
    let server = Server::with_keys().await;
    let create = format!("api-key create checkout --role Producer --namespace shop --lane mail --limit {BUDGET}");
    by(&server, ROOT, &create).await.says(1, "there is no budget or quota policy");
    by(&server, ROOT, &format!("budget create --budget {BUDGET} --json")).await.json();
    let key = secret(&server, &format!("{create} --expires 90d")).await;
    by(&server, ROOT, "api-key create other --role boss").await.says(2, "viewer");

    let caller = by(&server, &key, "whoami --json").await.json();
    let facts = ["name", "namespace", "lanes", "limits"].map(|fact| &caller[fact]);
    assert_eq!(json!(facts), json!(["checkout", "shop", ["mail"], [BUDGET]]));
    let id = by(&server, &key, "submit greet --lane mail").await.data;
    assert!(by(&server, &key, &format!("read-token {} --ttl 1m", id.trim())).await.data.starts_with("lhr_"));
    by(&server, &key, "submit greet --lane mail --namespace default").await.says(1, "namespace_refused");
    by(&server, &key, "api-key list").await.says(1, "scope_missing");
    assert_eq!(by(&server, &key, "lane pause shop:mail --json").await.refusal()["code"], "scope_missing");

    let next = secret(&server, "api-key rotate checkout").await;
    assert_ne!(next, key);
    for secret in [&next, &key] {
        assert!(by(&server, secret, "whoami").await.data.contains("checkout"));
    }
    let wrong = format!("{}{}", &key[..20], "0".repeat(64));
    by(&server, &wrong, "whoami").await.says(1, "the API key is wrong, revoked or expired");
    by(&server, &key, &format!("read-token {} --ttl 2d", id.trim())).await.says(2, "between 1s and 1d");
    let cancelled = by(&server, &key, &format!("cancel {} --json", id.trim())).await.json();
    let of_id = format!("audit --target {} --json", cancelled["execution_id"].as_str().unwrap());
    assert_eq!(by(&server, ROOT, &of_id).await.json()["items"][0]["call"]["operation"], "cancel_execution");
    by(&server, ROOT, "audit --operation cancel").await.says(0, "such as cancel_execution");
    for line in ["api-key list", "api-key show checkout", "api-key list -o ids"] {
        let shown = by(&server, ROOT, line).await.data;
        assert!(shown.contains("checkout") && !shown.contains(&next[24..]), "{shown}");
    }
    assert_eq!(by(&server, ROOT, "api-key revoke checkout").await.data, "checkout  revoked\n");
    by(&server, ROOT, "api-key list").await.says(0, "no API keys");
    let audit = by(&server, ROOT, "audit --operation revoke_api_key").await.data;
    let words: Vec<_> = audit.lines().skip(1).flat_map(str::split_whitespace).skip(2).collect();
    assert_eq!(words, ["root", "127.0.0.1", "revoke_api_key", "checkout", "ok"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_viewer_inspects_without_the_result_and_the_doctor_names_its_end() {
    let (server, folder) = (Server::with_keys().await, tempfile::tempdir().unwrap());
    let key = secret(&server, "api-key create watcher --scope read --expires 3d").await;
    secret(&server, "api-key create lasting --role worker").await;
    let id = by(&server, ROOT, "submit greet").await.data;
    assert_eq!(by(&server, &key, &format!("inspect {} --json", id.trim())).await.json()["result"], Value::Null);
    by(&server, &key, &format!("cancel {}", id.trim())).await.says(1, "submit");
    for token in [ROOT, &key] {
        let mut doctor = server.command(&["doctor", "--json", "--token", token]);
        doctor.current_dir(&folder);
        let told = run(doctor).await.json();
        let found = told["findings"].as_array().unwrap().iter().find(|found| found["check"] == "api keys").unwrap();
        assert_eq!([&found["verdict"], &found["detail"]], ["warning", "watcher expires in 2d"]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rust_client_works_in_the_namespace_of_its_key_and_learns_what_that_lacks() {
    let server = Server::with_keys().await;
    let key = secret(&server, "api-key create checkout --role producer --namespace shop").await;
    let client = RemoteClient::new(&server.url(), Some(&key)).unwrap();
    let work = || client.submit("greet", "").lane("shop:mail");
    let id = work().await.unwrap().execution_id;
    assert_eq!(client.inspect(id).await.unwrap().unwrap().namespace.as_str(), "shop");
    let flow = client.flow("greetings").node("first", work()).await.unwrap().flow_id;
    assert_eq!(client.engine().describe_flow(flow).await.unwrap().unwrap().namespace.as_str(), "shop");
    assert!(client.read_token(id, None).await.unwrap().token.starts_with("lhr_"));

    let refused = client.replay(id, "again").await.unwrap_err();
    assert!(matches!(&refused, EngineError::Contextual { context, .. } if context == "scope_missing"), "{refused:?}");
    assert!(refused.to_string().contains("operate") && !refused.is_retryable(), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_update_replaces_and_removes_only_what_it_names() {
    let server = Server::with_keys().await;
    let key = secret(&server, "api-key create ann --role operator --namespace shop --lane mail --max-priority 5").await;
    by(&server, ROOT, "api-key update ann --group risk --max-retention 1s --unset max-priority --json").await.json();
    let caller = by(&server, &key, "whoami --json").await.json();
    let facts = ["lanes", "groups", "max_priority", "max_retention_ms"].map(|fact| &caller[fact]);
    assert_eq!(json!(facts), json!([["mail"], ["risk"], null, 1000]));
    assert!(by(&server, ROOT, "audit --target ann").await.data.contains("personal=true"));
}
