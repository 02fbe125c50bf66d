//! Finding the server, and giving up on it.

use crate::cli::{Server, command, run};
use axum::Json;
use axum::http::StatusCode;
use axum::routing::get;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn variables_are_read_as_env_files_leave_them() {
    let (open, guarded) = (Server::start().await, Server::with_token("hunter2").await);
    for (server, token) in [(&open, ""), (&open, "\"\""), (&guarded, "hunter2\r"), (&guarded, "'hunter2'")] {
        let mut search = command(&["search", "--json"]);
        search.env("LEASEHOLD_URL", format!("\"{}\"\r", server.url()));
        search.envs([("LEASEHOLD_TOKEN", token), ("LEASEHOLD_CONFIG", ""), ("LEASEHOLD_CA_FILE", "")]);
        run(search).await.json();
    }
    let mut help = command(&["search", "--help"]);
    help.env("LEASEHOLD_TOKEN", "'hunter2'");
    assert!(!run(help).await.data.contains("hunter2"));
}

#[tokio::test(flavor = "multi_thread")]
async fn address_and_token_come_from_the_configuration() {
    let (server, other) = (Server::with_token("hunter2").await, Server::with_token("hunter2").await);
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("cluster.toml");
    std::fs::write(&file, format!("[http]\nlisten = \"{}\"\ntoken = \"hunter2\"\n", server.address)).unwrap();
    let beside = |args: &[&str]| {
        let mut command = command(args);
        command.current_dir(&dir).env("LEASEHOLD_URL", "");
        run(command)
    };
    beside(&["search", "--json"]).await.json();
    run(command(&["flow", "list", "--json", "--config", file.to_str().unwrap()])).await.json();
    beside(&["search", "--url", &other.url()]).await.says(1, "pass an API key or the server's token");

    std::fs::write(&file, "[http]\nlisten = \n").unwrap();
    beside(&["search"]).await.says(1, "cluster.toml:2");
    beside(&["search", "--json", "--url", &other.url(), "--token", "hunter2"]).await.json();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_server_is_announced_and_given_up() {
    let frozen = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", frozen.local_addr().unwrap());
    let dir = tempfile::tempdir().unwrap();
    let runs = [&["search"][..], &["doctor"], &["backup", "copy.db"]].map(|args| {
        let mut command = command(args);
        command.args(["--url", &url]).current_dir(&dir);
        run(command)
    });
    for ended in futures::future::join_all(runs).await {
        ended.says(1, "still waiting for");
        assert!(format!("{ended:?}").contains("did not respond in time"), "{ended:?}");
    }
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_of_an_earlier_release_is_named_as_the_cause() {
    let version = json!({"major": 0, "minor": 5, "patch": 0});
    let capabilities = Json(json!({"identity": {"family": "memory", "version": version}, "supports": {}}));
    let no_route = (StatusCode::NOT_FOUND, Json(json!({"error": "no route", "code": "route_not_found"})));
    let mock = axum::Router::new().route("/v1/capabilities", get(capabilities)).fallback(no_route);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, mock).into_future());

    run(command(&["search", "--url", &url])).await.says(1, "upgrade the server first");
}
