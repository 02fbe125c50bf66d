//! The SQLite file under a running server: shared, deleted, full, backed up.

use crate::serve::{PATIENCE, Running, command, refused, serve};
use rustix::process::{Pid, Resource, getrlimit, prlimit};
use serde_json::json;
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{ConnectOptions, Connection, Executor};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

async fn serve_copy(dir: &Path) -> Running {
    let mut command = serve(dir);
    command.env("LEASEHOLD_STORE_PATH", "copy.db");
    Running::start(command, None).await
}

#[tokio::test]
async fn no_commit_is_lost_when_other_programs_open_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("leasehold.db");
    let connect = async || {
        let mut other = SqliteConnectOptions::new().filename(&path).connect().await.unwrap();
        other.execute("SELECT count(*) FROM executions").await.unwrap();
        other
    };
    assert!(command(dir.path(), &[], &["migrate"]).output().await.unwrap().status.success());
    let earlier = connect().await;
    let server = Running::start(serve(dir.path()), None).await;
    earlier.close().await.unwrap();
    server.run(dir.path(), &["doctor"]).await;
    assert!(server.run(dir.path(), &["backup", "copy.db"]).await.0);
    std::fs::hard_link(&path, dir.path().join("link.db")).unwrap();
    let mut second = serve(dir.path());
    second.env("LEASEHOLD_STORE__PATH", "link.db");
    assert!(refused(second).await.contains("under another name"));
    let mut ids = Vec::new();
    for _ in 0..100 {
        connect().await.close().await.unwrap();
        ids.push(server.submit().await.unwrap());
    }
    crate::serve::older_sqlite::assert_log_is_safe(&path, "a backup and 100 commits");
    assert_eq!(server.end("-KILL").await, None);
    Running::start(serve(dir.path()), None).await.assert_states(&ids, "waiting").await;
}

#[tokio::test]
async fn a_backup_under_load_holds_everything_acknowledged_and_its_work_goes_on() {
    let dir = tempfile::tempdir().unwrap();
    let server = Running::start(serve(dir.path()), None).await;
    let (acknowledge, mut acknowledged) = tokio::sync::watch::channel(Vec::new());
    let load = futures::future::join_all((0..4).map(|_| async {
        while !acknowledge.is_closed() {
            let id = server.submit().await.unwrap();
            acknowledge.send_modify(|ids| ids.push(id));
        }
    }));
    let backup = async {
        let before = acknowledged.wait_for(|ids| ids.len() >= 100).await.unwrap().clone();
        let (saved, told) = server.run(dir.path(), &["backup", "copy.db"]).await;
        assert!(saved, "{told}");
        drop(acknowledged);
        before
    };
    let (_, before) = tokio::join!(load, backup);
    let copy = serve_copy(dir.path()).await;
    let mut open: std::collections::HashSet<_> = before.iter().map(ToString::to_string).collect();
    while !open.is_empty() {
        let asked = json!({"worker_instance_id": "w", "lanes": ["l"], "credits": 16, "lease_ttl_ms": 60_000, "max_wait_ms": 20_000});
        let claimed = copy.client.post("/v1/workers/w/claim", &asked).await.unwrap().json().unwrap();
        assert_ne!(claimed["tasks"], json!([]), "missing: {open:?}");
        for task in claimed["tasks"].as_array().unwrap() {
            let id = task["execution_id"].as_str().unwrap();
            let path = crate::cli::http::execution_path(id.parse().unwrap(), "/complete");
            copy.client.post(&path, &json!({"handle": task["handle"]})).await.unwrap();
            open.remove(id);
        }
    }
    copy.assert_states(&before, "completed").await;
}

#[tokio::test]
async fn a_deleted_file_is_named_everywhere_and_saved_by_a_backup() {
    const CAUSE: &str = "deleted, moved or replaced";
    for heartbeat_first in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let mut command = serve(dir.path());
        command.env("LEASEHOLD_NODE__HEARTBEAT_MS", if heartbeat_first { "20" } else { "7000" });
        let mut server = Running::start(command, None).await;
        let id = server.submit().await.unwrap();
        std::fs::remove_file(dir.path().join("leasehold.db")).unwrap();
        if heartbeat_first {
            server.log.until(CAUSE).await;
        }
        let health = server.client.get("/healthz").await.unwrap_err().to_string();
        assert!(health.contains(CAUSE), "{health}");
        for _ in 0..10 {
            let told = server.submit().await.unwrap_err();
            assert!(told.contains(CAUSE), "{told}");
        }
        let (well, told) = server.run(dir.path(), &["doctor"]).await;
        assert!(!well && told.contains("replaced while a server was using it (pid "), "{told}");
        assert!(server.run(dir.path(), &["backup", "copy.db"]).await.0);
        assert_eq!(server.end("-TERM").await, Some(0));
        serve_copy(dir.path()).await.assert_states(&[id], "waiting").await;
    }
}

#[tokio::test]
async fn a_write_without_room_names_the_cause_and_work_goes_on_afterwards() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = Running::start(serve(dir.path()), None).await;
    let first = server.submit().await.unwrap();
    let pid = Pid::from_raw(server.child.id().unwrap().cast_signed());
    let usual = getrlimit(Resource::Fsize);
    // SQLite reports this limit as it reports a quota.
    prlimit(pid, Resource::Fsize, rustix::process::Rlimit { current: Some(1024), ..usual }).unwrap();
    let answer = server.submit().await.unwrap_err();
    let health = server.client.get("/healthz").await.unwrap_err().to_string();
    for told in [answer, health, server.log.until("file size limit").await] {
        assert!(told.contains("file size limit") && told.contains("MiB free"), "{told}");
    }
    prlimit(pid, Resource::Fsize, usual).unwrap();
    tokio::time::timeout(PATIENCE, async { while server.submit().await.is_err() {} }).await.unwrap();
    server.assert_states(&[first], "waiting").await;
}

#[tokio::test]
async fn a_path_may_be_any_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let name = std::ffi::OsStr::from_bytes(b"caf\xe9 100%?.db");
    let mut command = serve(dir.path());
    command.env("LEASEHOLD_STORE__PATH", name);
    let server = Running::start(command, None).await;
    assert!(server.run(dir.path(), &["backup", "copy.db"]).await.0);
    assert_eq!(server.end("-TERM").await, Some(0));
    assert!(leasehold_sqlite::inspect(&dir.path().join(name)).await.unwrap().partitions.is_some());
}

#[tokio::test]
async fn the_doctor_refuses_what_the_server_refuses() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::create_dir(dir.path().join("closed")).unwrap();
    std::fs::write(dir.path().join("closed.db"), "").unwrap();
    for name in ["closed", "closed.db"] {
        std::fs::set_permissions(dir.path().join(name), PermissionsExt::from_mode(0o555)).unwrap();
    }
    // Permissions bind root only without this capability.
    let bound = ["setpriv", "--bounding-set=-dac_override", "--inh-caps=-dac_override"];
    let wrapper: &[&str] = if rustix::process::geteuid().is_root() { &bound } else { &[] };
    let running = Running::start(serve(dir.path()), None).await;
    for (variable, value, cause) in [
        ("LEASEHOLD_STORE__PATH", "closed/work.db", "closed cannot be written"),
        ("LEASEHOLD_STORE__PATH", "closed.db", "closed.db cannot be written"),
        ("LEASEHOLD_STORE__PATH", "closed", "is a folder"),
        ("LEASEHOLD_HTTP__CORS_ORIGINS", "nowhere", "http.cors_origins"),
        ("LEASEHOLD_LOG__FILTER", "inof", "log.filter"),
    ] {
        for args in [&["serve"][..], &["doctor", "--url", running.client.url()]] {
            let mut command = command(dir.path(), wrapper, args);
            let (well, told) = crate::serve::outcome(command.env(variable, value)).await;
            assert!(!well && told.contains(cause), "{args:?}: {told}");
        }
    }
}
