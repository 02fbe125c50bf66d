//! HTTPS on the server's own port.

use crate::cli::http::HttpClient;
use crate::serve::access::{exchange, send};
use crate::serve::{PATIENCE, Running, command, outcome, serve};
use leasehold_services::Authority;
use serde_json::json;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::{ClientConfig, RootCertStore};

fn certificate(file: &Path) -> CertificateDer<'static> {
    CertificateDer::from_pem_file(file).unwrap()
}

/// Opens a connection that trusts these authorities, and resumes no session.
async fn connect(address: &str, authorities: &[&Authority]) -> std::io::Result<TlsStream<TcpStream>> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(authorities.iter().map(|authority| certificate(&authority.certificate())));
    #[allow(deprecated, reason = "newer rustls deprecates ring, which lacks post-quantum exchange but builds fast")]
    let provider = Arc::new(tokio_rustls::rustls::crypto::ring::default_provider());
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().unwrap();
    let connector = TlsConnector::from(Arc::new(builder.with_root_certificates(roots).with_no_client_auth()));
    connector.connect("localhost".try_into().unwrap(), TcpStream::connect(address).await?).await
}

const CREATE: &str = "POST /v1/executions HTTP/1.1\r\nauthorization: Bearer hunter2\r\ncontent-type: application/json";

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_changes_under_load_and_a_broken_pair_keeps_the_old_one() {
    let (dir, old, new) = (tempfile::tempdir().unwrap(), Authority::new().unwrap(), Authority::new().unwrap());
    let install = |from: &Path, name| std::fs::copy(from, dir.path().join(name)).unwrap();
    install(&old.server_certificate(), "cert");
    install(&old.server_key(), "key");
    let args = ["dev", "--test", "--still", "--token", "hunter2", "--tls-cert", "cert", "--tls-key", "key"];
    let mut command = command(dir.path(), &[], &args);
    command.stdin(Stdio::piped());
    let mut server = Running::start(command, Some("hunter2")).await;
    let address = server.client.url().strip_prefix("https://").unwrap().to_owned();
    // Its connection stays open throughout, for it could open none after the change.
    let early = server.client.clone().trusting(Some(&old.certificate())).unwrap();
    let skip = async || {
        let body = r#"{"by_ms": 5000, "lanes": [], "wait_ms": 0}"#;
        let head = CREATE.replace("executions", "test/advance");
        let answer = exchange(connect(&address, &[&old, &new]).await.unwrap(), &head, body).await;
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    };
    let is_over = AtomicBool::new(false);
    let load = async {
        let mut rounds = 0;
        while rounds == 0 || !is_over.load(Ordering::Relaxed) {
            early.get("/v1/time").await.unwrap();
            let head = CREATE.replace("POST /v1/executions", "GET /v1/ping");
            let answer = exchange(connect(&address, &[&old, &new]).await.unwrap(), &head, "").await;
            assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
            rounds += 1;
        }
    };
    let change = async {
        let created = exchange(connect(&address, &[&old]).await.unwrap(), CREATE, r#"{"kind": "k"}"#).await;
        assert!(created.starts_with("HTTP/1.1 201"), "{created}");
        install(&new.server_certificate(), "cert");
        tokio::select! {
            line = server.log.until("does not belong to") => {
                assert!(line.contains("using the old certificate"), "{line}");
            }
            () = async { loop { skip().await } } => {}
        }
        connect(&address, &[&old]).await.unwrap();
        install(&new.server_key(), "key");
        while connect(&address, &[&new]).await.is_err() {
            skip().await;
        }
        connect(&address, &[&old]).await.unwrap_err();
        is_over.store(true, Ordering::Relaxed);
    };
    early.get("/v1/time").await.unwrap();
    tokio::time::timeout(2 * PATIENCE, Box::pin(futures::future::join(load, change))).await.unwrap();
    early.post("/v1/executions", &json!({"kind": "k"})).await.unwrap();
}

#[tokio::test]
async fn a_configured_port_speaks_only_tls_and_its_cookie_is_secure() {
    let (dir, authority) = (tempfile::tempdir().unwrap(), Authority::new().unwrap());
    let mut started = serve(dir.path());
    started.env("LEASEHOLD_HTTP__TOKEN", "hunter2").env("LEASEHOLD_HTTP__TLS_CERT", authority.server_certificate());
    started.env("LEASEHOLD_HTTP__TLS_KEY", authority.server_key());
    let server = Running::start(started, None).await;
    let address = server.client.url().strip_prefix("https://").unwrap();

    let mut whoami = command(dir.path(), &[], &["whoami", "--token", "hunter2", "--url", server.client.url()]);
    let (succeeded, said) = outcome(whoami.env("LEASEHOLD_CA_FILE", authority.certificate())).await;
    assert!(succeeded && said.contains("root"), "{said}");
    let plain = HttpClient::new(&format!("http://{address}"), None).unwrap().get("/healthz").await.unwrap_err();
    assert!(format!("{plain:?}").contains("this port speaks TLS"), "{plain:?}");
    assert!(send(address, CREATE, &"x".repeat(1 << 20)).await.contains("tls_required"));

    let login =
        "POST /ui/login HTTP/1.1\r\norigin: https://localhost\r\ncontent-type: application/x-www-form-urlencoded";
    let answer = exchange(connect(address, &[&authority]).await.unwrap(), login, "key=hunter2").await;
    assert!(answer.lines().any(|line| line.starts_with("set-cookie") && line.contains("; Secure")), "{answer}");
    // A client that never shakes hands does not hold the server up.
    let _silent = TcpStream::connect(address).await.unwrap();
    assert_eq!(server.end("-TERM").await, Some(0));
}
