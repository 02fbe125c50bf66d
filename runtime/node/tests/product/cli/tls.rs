//! The command line and remote workers behind a proxy that ends TLS.

use crate::cli::front::Front;
use crate::cli::{Server, command, run, utf16};
use leasehold::{RemoteError, RemoteWorker};
use leasehold_services::Authority;
use tokio_util::sync::CancellationToken;

async fn front(server: &Server, authority: &Authority) -> String {
    let (front, url) = Front::bind().await;
    front.forward(authority, server.address);
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn work_is_submitted_and_done_under_a_private_authority() {
    let (server, authority) = (Server::with_token("hunter2").await, Authority::new().unwrap());
    let url = front(&server, &authority).await;
    let worker = RemoteWorker::new(&url, Some("hunter2")).unwrap().ca_file(authority.certificate()).unwrap();
    tokio::spawn(worker.on("greet", || async { "hello" }).run(CancellationToken::new()));
    let dir = tempfile::tempdir().unwrap();
    let (pem, saved) = (std::fs::read_to_string(authority.certificate()).unwrap(), dir.path().join("ca.pem"));
    std::fs::write(&saved, utf16(&format!("\u{feff}{}", pem.replace('\n', "\r\n")))).unwrap();
    for (variable, file) in [("LEASEHOLD_CA_FILE", saved), ("SSL_CERT_FILE", authority.certificate())] {
        let mut submit = command(&["submit", "greet", "--wait", "--json", "--url", &url, "--token", "hunter2"]);
        submit.env(variable, file);
        assert_eq!(run(submit).await.json()["result_text"], "hello");
    }
    let mut doctor = command(&["doctor", "--json", "--url", &url, "--token", "hunter2", "--ca-file"]);
    doctor.arg(authority.certificate()).current_dir(&dir);
    run(doctor).await.json();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_cannot_be_trusted_gets_no_request() {
    let server = Server::start().await;
    let (own, other) = (Authority::new().unwrap(), Authority::for_names(&["other.invalid"]).unwrap());
    let (url, misnamed) = (front(&server, &own).await, front(&server, &other).await);
    for (url, ca_file, cause) in [
        (&url, None, "not signed by a trusted CA"),
        (&url, Some(other.certificate()), "not signed by a trusted CA"),
        (&misnamed, Some(other.certificate()), "for another host name"),
        (&url, Some(own.server_key()), "contains no valid certificate"),
        (&url, Some(own.certificate().with_extension("none")), "does not exist"),
        (&format!("https://{}", server.address), None, "does not speak TLS"),
    ] {
        let mut submit = command(&["submit", "mail", "--url", url]);
        submit.envs(ca_file.iter().map(|file| ("LEASEHOLD_CA_FILE", file)));
        run(submit).await.says(1, cause);
        let worker = ca_file.iter().try_fold(RemoteWorker::new(url, None).unwrap(), RemoteWorker::ca_file);
        let ended = async { worker?.run(CancellationToken::new()).await }.await;
        assert!(matches!(ended, Err(RemoteError::Address(reason)) if reason.contains(cause)), "{ended:?}");
    }
    assert_eq!(server.all().await.len(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_demo_sends_no_work_to_a_server_that_is_not_its_own() {
    let (server, dir) = (Server::start().await, tempfile::tempdir().unwrap());
    let mut demo = command(&["demo", "--via", &server.url(), "--path"]);
    demo.arg(dir.path().join("demo.db"));
    run(demo).await.says(1, "reaches a different server");
    assert_eq!(server.all().await.len(), 0);
}
