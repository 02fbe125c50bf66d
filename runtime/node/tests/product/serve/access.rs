//! The settings of access and of the dashboard, as the binary applies them.

use crate::serve::{Log, PATIENCE, Running, command, outcome, refused, serve};
use serde_json::json;
use std::path::Path;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

const TOKEN: &str = "[http]\ntoken = \"hunter2\"\n";
const GRANT: &str = "[[access.grant]]\ngroup = \"ops\"\nrole = \"operator\"\n";
const FORM: &str = "origin: http://localhost\r\ncontent-type: application/x-www-form-urlencoded";

/// Sends one request, and returns the whole answer. `head` lacks the headers that every request has.
pub(super) async fn exchange(mut stream: impl AsyncRead + AsyncWrite + Unpin, head: &str, body: &str) -> String {
    let host = if head.contains("host:") { "" } else { "host: localhost\r\n" };
    let request = format!("{head}\r\n{host}connection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    tokio::time::timeout(PATIENCE, stream.read_to_string(&mut answer)).await.unwrap().unwrap();
    answer
}

pub(super) async fn send(url: &str, head: &str, body: &str) -> String {
    exchange(TcpStream::connect(url.trim_start_matches("http://")).await.unwrap(), head, body).await
}

async fn get(url: &str, path: &str, headers: &[&str]) -> String {
    send(url, &[&[format!("GET {path} HTTP/1.1").as_str()], headers].concat().join("\r\n"), "").await
}

fn status(answer: &str) -> &str {
    &answer[9..12]
}

fn header<'a>(answer: &'a str, name: &str) -> &'a str {
    answer.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": ")).expect(answer)
}

/// Returns true for a page, and false for the login or the way to it.
fn is_page(answer: &str) -> bool {
    status(answer) == "200" && !answer.contains("name=\"key\"")
}

fn configured(dir: &Path, file: &str) -> tokio::process::Command {
    std::fs::write(dir.join("cluster.toml"), format!("[store]\nkind = \"memory\"\n{file}")).unwrap();
    serve(dir)
}

#[tokio::test]
async fn the_commands_of_the_page_on_access_succeed() {
    let (dir, curl) = (tempfile::tempdir().unwrap(), leasehold_services::Kind::Curl.programs().unwrap());
    let server = Running::start(configured(dir.path(), TOKEN), None).await;
    let page = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/access.md")).unwrap();
    let blocks = page.split("```sh").skip(1);
    let script: String = blocks.map(|block| block.split("```").next().unwrap()).collect();
    // The shell gets the binary's path as `$0`.
    let script = format!("PATH=${{0%/*}}:$PATH\n{}", script.replace("curl ", "curl -q --noproxy '*' "));
    let mut shell = command(dir.path(), &["sh", "-exc", &script], &[]);
    shell.envs(curl.variables()).env("LEASEHOLD_URL", server.client.url()).env("LEASEHOLD_TOKEN", "hunter2");
    let (succeeded, said) = outcome(&mut shell).await;
    assert!(succeeded && said.contains("\"waiting\"") && said.contains("cancel_execution"), "{said}");
}

#[tokio::test]
async fn the_dashboard_lies_where_the_settings_say_and_a_browser_is_led_there() {
    let dir = tempfile::tempdir().unwrap();
    let moved = "[dashboard]\nprefix = \"jobs/ui/\"\nframe_ancestors = [\"https://portal.example\"]\n";
    for (file, home, ancestors) in [("", "/ui", "'none'"), (moved, "/jobs/ui", "https://portal.example")] {
        let server =
            Running::start(configured(dir.path(), &format!("[http]\ncors_origins = [\"*\"]\n{file}")), None).await;
        let url = server.client.url();
        assert_eq!(header(&get(url, "/", &["accept: text/html,*/*"]).await, "location"), home);
        assert!(get(url, "/", &[]).await.contains("route_not_found"));
        let page = get(url, &format!("{home}/executions"), &["origin: https://other.example"]).await;
        assert!(is_page(&page) && !page.contains("access-control-allow-origin"), "{page}");
        assert!(header(&page, "content-security-policy").contains(&format!("frame-ancestors {ancestors}")));
        assert_eq!(status(&get(url, home, &["host: rebound.example"]).await), "403");
    }
    let server = Running::start(configured(dir.path(), "[dashboard]\nenabled = false\n"), None).await;
    for path in ["/", "/ui"] {
        assert_eq!(status(&get(server.client.url(), path, &["accept: text/html"]).await), "404");
    }
}

#[tokio::test]
async fn only_the_proxy_names_people_and_neither_its_header_nor_a_cookie_opens_the_api() {
    let dir = tempfile::tempdir().unwrap();
    let (ann, ops) = ("x-forwarded-user: ann@example.com", "x-forwarded-groups: staff, ops");
    let behind = |from| configured(dir.path(), &format!("{TOKEN}[access.proxy]\nfrom = [\"{from}\"]\n{GRANT}"));
    let server = Running::start(behind("127.0.0.0/8"), None).await;
    let url = server.client.url();
    let page = get(url, "/ui/executions", &[ann, ops]).await;
    assert!(is_page(&page) && page.contains("ann@example.com"), "{page}");
    assert_eq!(status(&get(url, "/ui/executions", &[ann, "x-forwarded-groups: staff"]).await), "403");
    assert!(!is_page(&get(url, "/ui/executions", &[ann, ops, "x-forwarded-user: bo"]).await));
    assert_eq!(status(&get(url, "/v1/time", &[ann, ops]).await), "401");

    let login = send(url, &format!("POST /ui/login HTTP/1.1\r\n{FORM}"), "key=hunter2").await;
    let cookie = format!("cookie: {}", header(&login, "set-cookie").split(';').next().unwrap());
    assert!(is_page(&get(url, "/ui/executions", &[&cookie]).await));
    assert_eq!(status(&get(url, "/v1/time", &[&cookie]).await), "401");

    let server = Running::start(behind("10.0.0.0/8"), None).await;
    assert!(!is_page(&get(server.client.url(), "/ui/executions", &[ann, ops, "x-forwarded-for: 10.0.0.1"]).await));
}

#[tokio::test]
async fn a_setting_of_access_that_cannot_work_is_refused_with_its_key() {
    let dir = tempfile::tempdir().unwrap();
    let proxy = "[access.proxy]\nfrom = [\"10.0.0.1\"]\n";
    for (file, cause) in [
        ("[http]\ntls_cert = \"a.pem\"\n".to_owned(), "http.tls_key: not set"),
        ("[http]\ntls_cert = \"a.pem\"\ntls_key = \"b\"\n".to_owned(), "a.pem does not exist"),
        (format!("{proxy}{GRANT}"), "http.token: not set"),
        (format!("{TOKEN}{proxy}"), "access.grant: not set"),
        (format!("{TOKEN}{GRANT}"), "access.proxy.from: must be set"),
        (
            format!("{TOKEN}{proxy}{GRANT}").replace("10.0.0.1", "proxy"),
            "access.proxy: from: \"proxy\" is not an IP address",
        ),
        (format!("{TOKEN}{proxy}{GRANT}").replace("operator", "boss"), "access.grant, number 1: role"),
        ("[dashboard]\nprefix = \"/v1/ui\"\n".to_owned(), "conflicts with the API's paths"),
        ("[dashboard]\nframe_ancestors = [\"a; script-src *\"]\n".to_owned(), "frame_ancestors"),
    ] {
        let told = refused(configured(dir.path(), &file)).await;
        assert!(told.starts_with("error: ") && told.contains(cause), "{told}");
    }
}

#[tokio::test]
async fn a_read_only_server_refuses_the_root_key() {
    let dir = tempfile::tempdir().unwrap();
    let server = Running::start(configured(dir.path(), &format!("{TOKEN}read_only = true\n")), Some("hunter2")).await;
    assert!(server.submit().await.unwrap_err().contains("read-only"));
    server.client.get("/v1/stats").await.unwrap();
}

#[tokio::test]
async fn no_key_and_no_token_reaches_the_fullest_log() {
    let dir = tempfile::tempdir().unwrap();
    let file = format!("{TOKEN}[log]\nfilter = \"trace\"\n");
    let mut server = Running::start(configured(dir.path(), &file), Some("hunter2")).await;
    let (url, id) = (server.client.url(), server.submit().await.unwrap().plain());
    let issued = async |path: &str, body, field: &str| {
        server.client.post(path, &body).await.unwrap().json().unwrap()[field].as_str().unwrap().to_owned()
    };
    let key = issued("/v1/api-keys", json!({"name": "app", "role": "viewer"}), "secret").await;
    let token = issued(&format!("/v1/executions/{id}/read-token"), json!({}), "token").await;
    for (read, secret, expected) in [("state", &token, "200"), ("snapshot", &token, "401"), ("state", &key, "401")] {
        assert_eq!(status(&get(url, &format!("/v1/executions/{id}/{read}?token={secret}"), &[]).await), expected);
    }
    assert_eq!(status(&get(url, "/v1/api-keys", &[&format!("authorization: Bearer {key}")]).await), "403");
    assert_eq!(status(&send(url, &format!("POST /ui/login HTTP/1.1\r\n{FORM}"), &format!("key={key}")).await), "303");
    server.signal("-TERM").await;
    let mut denials = 0;
    while let Some(line) = tokio::time::timeout(PATIENCE, server.log.0.recv()).await.unwrap() {
        let secrets = ["hunter2", &key[key.len() - 32..], &token[token.len() - 32..]];
        assert!(!secrets.iter().any(|secret| line.contains(secret)), "{line}");
        denials += usize::from(line.contains("access was denied"));
    }
    assert!(denials >= 2, "{denials}");
}

#[tokio::test]
async fn the_command_dashboard_shows_a_remote_server_with_the_rights_of_its_key() {
    let dir = tempfile::tempdir().unwrap();
    let server = Running::start(configured(dir.path(), TOKEN), Some("hunter2")).await;
    let id = server.submit().await.unwrap();
    for (role, state) in [("viewer", "waiting"), ("operator", "cancelled")] {
        let issued = server.client.post("/v1/api-keys", &json!({"name": role, "role": role})).await.unwrap();
        let key = issued.json().unwrap()["secret"].as_str().unwrap().to_owned();
        let args = ["dashboard", "--port", "0", "--prefix", "a/b/", "--url", server.client.url(), "--token", &key];
        let mut child = command(dir.path(), &[], &args).spawn().unwrap();
        Log::of(&mut child).until(&format!("can use this dashboard as {role}")).await;
        let home = BufReader::new(child.stdout.take().unwrap()).lines().next_line().await.unwrap().unwrap();
        let (url, page) = (home.strip_suffix("/a/b").unwrap(), format!("/a/b/executions/{}", id.plain()));
        assert_eq!(header(&get(url, "/", &[]).await, "location"), "/a/b");
        assert!(is_page(&get(url, &page, &[]).await));
        send(url, &format!("POST {page}/cancel HTTP/1.1\r\n{FORM}"), "reason=over").await;
        server.assert_states(&[id], state).await;
    }
    let wrong = command(dir.path(), &[], &["dashboard", "--port", "0", "--url", server.client.url(), "--token", "no"]);
    assert!(refused(wrong).await.contains("Authorization"));
}

#[tokio::test]
async fn dev_prints_the_address_of_the_dashboard() {
    let dir = tempfile::tempdir().unwrap();
    let mut child = command(dir.path(), &[], &["dev", "--memory", "--port", "0"]).spawn().unwrap();
    let line = Log::of(&mut child).until("dashboard at ").await;
    let url = line.rsplit(' ').next().unwrap().strip_suffix("/ui").unwrap();
    assert!(is_page(&get(url, "/ui/executions", &[]).await));
}

#[tokio::test]
async fn the_start_names_the_keys_of_a_restored_backup_once_and_a_grant_without_their_limits() {
    const BUDGETS: &str = r#"["6f1b2c3d-4e5f-4a6b-8c7d-9e0f1a2b3c4d"]"#;
    let dir = tempfile::tempdir().unwrap();
    let start = |path: &str, limits: &str| {
        let people = format!("[access.proxy]\nfrom = [\"127.0.0.1\"]\n{GRANT}namespace = \"shop\"\n{limits}");
        std::fs::write(dir.path().join("cluster.toml"), format!("[store]\npath = {path:?}\n{TOKEN}{people}")).unwrap();
        Running::start(serve(dir.path()), Some("hunter2"))
    };
    let source = start("source.db", "").await;
    let budgets: serde_json::Value = BUDGETS.parse().unwrap();
    let key = json!({"name": "leaked", "role": "worker", "namespace": "shop", "budget_ids": budgets});
    source.client.post("/v1/api-keys", &key).await.unwrap();
    assert!(source.run(dir.path(), &["backup", "copy.db", "--token", "hunter2"]).await.0);
    for (limits, expected) in [(&*format!("budget_ids = {BUDGETS}"), "restored backup"), ("", "without the limits")] {
        let mut server = start("copy.db", limits).await;
        server.signal("-TERM").await;
        let mut named = Vec::new();
        while let Some(line) = tokio::time::timeout(PATIENCE, server.log.0.recv()).await.unwrap() {
            named.extend(line.contains("leaked").then_some(line));
        }
        assert!(matches!(&named[..], [line] if line.contains(expected)), "{named:?}");
        server.child.wait().await.unwrap();
    }
}
