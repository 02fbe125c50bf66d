//! Real sockets on the loopback address, with and without certificates.

use crate::pair::{A, B, HELLO, Seen, assert_broken, assert_unsent, endpoint, link, pattern};
use leasehold_link::{Channel, Link, Pool, Tcp, Tls, local_address_towards, serve};
use leasehold_platform::SystemClock;
use leasehold_services::Authority;
use std::convert::Infallible;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use tokio::task::JoinHandle;

async fn start(caller: Option<Tls>, server: Option<Tls>) -> (Arc<Link>, JoinHandle<Infallible>) {
    let clock = Arc::new(SystemClock::default());
    let tcp = Tcp::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)), server).await.unwrap();
    let address = tcp.local_addr().unwrap().to_string();
    let server = tokio::spawn(serve(endpoint(Arc::new(tcp), clock.clone(), B), Seen::new().handler()));
    (link(endpoint(Arc::new(Tcp::outbound(caller)), clock, A), B, &address), server)
}

fn tls(own: &Authority, trusted: &Authority) -> Option<Tls> {
    Some(Tls::from_files(own.server_certificate(), own.server_key(), trusted.certificate()).unwrap())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn calls_and_questions_work_with_and_without_certificates_whatever_the_name() {
    let authority = Authority::for_names(&["elsewhere.invalid"]).unwrap();
    for tls in [None, tls(&authority, &authority)] {
        let (link, server) = start(tls.clone(), tls).await;
        let (large, small) = tokio::join!(
            link.call(Channel::Data, "echo", pattern(20 << 20)),
            link.call(Channel::Control, "echo", HELLO)
        );
        assert!(large == Ok(pattern(20 << 20)) && small == Ok(HELLO));
        assert!(link.call(Channel::Actors, "echo", pattern(20 << 20)).await == Ok(pattern(20 << 20)));
        let mut answers = link.open(Channel::Data, Pool::Requests, "once", HELLO).await.unwrap();
        assert_eq!(answers.next().await, Some(Ok(HELLO)));

        server.abort();
        server.await.unwrap_err();
        assert_broken(answers.next().await.unwrap());
    }
}

#[tokio::test]
async fn a_closed_port_is_named() {
    let (link, server) = start(None, None).await;
    server.abort();
    server.await.unwrap_err();
    assert_unsent(link.call(Channel::Control, "echo", HELLO).await, "nothing listens");
}

#[tokio::test]
async fn the_caller_learns_what_differs_in_tls() {
    let (ours, theirs) = (Authority::new().unwrap(), Authority::new().unwrap());
    for (caller, server, words) in [
        (None, tls(&ours, &ours), "only one of the two nodes has a certificate"),
        (tls(&ours, &ours), None, "only one of the two nodes has a certificate"),
        (tls(&ours, &ours), tls(&theirs, &ours), "its certificate is not signed by this node's CA"),
        (tls(&theirs, &ours), tls(&ours, &ours), "TLS failed (received fatal alert"),
    ] {
        let (link, _server) = start(caller, server).await;
        assert_unsent(link.call(Channel::Control, "echo", HELLO).await, words);
    }
}

#[tokio::test]
async fn each_side_uses_renewed_files_and_keeps_the_old_ones_while_they_do_not_fit() {
    let (old, new) = (Authority::new().unwrap(), Authority::new().unwrap());
    for is_caller in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let paths = ["cert", "key", "ca"].map(|name| folder.path().join(name));
        let install = |of: &Authority, files: usize| {
            for (from, to) in
                [of.server_certificate(), of.server_key(), of.certificate()].iter().zip(&paths).take(files)
            {
                fs::copy(from, to).unwrap();
            }
        };
        install(&old, 3);
        let renewed = Some(Tls::from_files(&paths[0], &paths[1], &paths[2]).unwrap());
        for (files, other, works) in [
            (1, tls(&old, &old), true),
            (2, tls(&old, &new), true),
            (3, tls(&new, &new), true),
            (3, tls(&old, &new), false),
        ] {
            install(&new, files);
            let (caller, server) = if is_caller { (renewed.clone(), other) } else { (other, renewed.clone()) };
            let answer = start(caller, server).await.0.call(Channel::Control, "echo", HELLO).await;
            assert_eq!(answer.is_ok(), works, "{is_caller} {files}: {answer:?}");
        }
    }
}

#[test]
fn a_key_on_another_curve_is_told_the_curves_that_work() {
    let (authority, folder) = (Authority::new().unwrap(), tempfile::tempdir().unwrap());
    let key = folder.path().join("key");
    // SEC 1 in DER: version 1, the secret, and the OID 1.3.132.0.N of P-521 or secp256k1.
    for (bytes, curve) in [(66_u8, 35), (32, 10)] {
        let (head, oid) = ([0x30, bytes + 14, 2, 1, 1, 4, bytes], [0xa0, 7, 6, 5, 0x2b, 0x81, 4, 0, curve]);
        fs::write(&key, [&head[..], &vec![1; bytes.into()], &oid].concat()).unwrap();
        let text = Tls::from_files(authority.server_certificate(), &key, authority.certificate()).unwrap_err();
        assert!(text.contains("ECDSA on P-256 or P-384"), "{text}");
    }
}

#[tokio::test]
async fn files_are_read_as_editors_save_them() {
    let (authority, folder) = (Authority::new().unwrap(), tempfile::tempdir().unwrap());
    let encodings: [fn(&str) -> Vec<u8>; 3] = [
        |text| text.into(),
        |text| text.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        |text| text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
    ];
    for encode in encodings {
        let [cert, key, ca] =
            [authority.server_certificate(), authority.server_key(), authority.certificate()].map(|path| {
                let text = fs::read_to_string(&path).unwrap().replace('\n', "\r\n");
                let saved = folder.path().join(path.file_name().unwrap());
                fs::write(&saved, encode(&format!("\u{feff}{text}"))).unwrap();
                saved
            });
        let tls = Some(Tls::from_files(cert, key, ca).unwrap());
        assert_eq!(start(tls.clone(), tls).await.0.call(Channel::Control, "echo", HELLO).await, Ok(HELLO));
    }
}

#[test]
fn a_wrong_file_is_named_with_its_cause() {
    let (authority, folder) = (Authority::new().unwrap(), tempfile::tempdir().unwrap());
    let (cert, key, ca) = (authority.server_certificate(), authority.server_key(), authority.certificate());
    let [missing, empty, locked] = ["missing", "empty", "locked"].map(|name| folder.path().join(name));
    fs::write(&empty, "").unwrap();
    fs::write(&locked, fs::read_to_string(&key).unwrap().replace("PRIVATE", "ENCRYPTED PRIVATE")).unwrap();
    let cases: [(usize, &Path, &str); 8] = [
        (0, &missing, "does not exist"),
        (0, &key, "contains no valid certificate"),
        (1, &cert, "contains no private key"),
        (1, &empty, "contains no private key"),
        (1, &locked, "is encrypted"),
        (1, &authority.client_key(), "does not belong"),
        (2, &empty, "contains no valid certificate"),
        (2, folder.path(), "is a folder"),
    ];
    for (index, wrong, words) in cases {
        let mut files: [&Path; 3] = [&cert, &key, &ca];
        files[index] = wrong;
        let text = Tls::from_files(files[0], files[1], files[2]).unwrap_err();
        assert!(text.contains(&format!("{} {words}", wrong.display())), "{text}");
    }
}

#[test]
fn the_route_to_a_local_server_starts_at_the_loopback_address() {
    let server = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    assert_eq!(local_address_towards(&server.local_addr().unwrap().to_string()).unwrap(), Ipv4Addr::LOCALHOST);
    assert!(local_address_towards("127.0.0.1").is_err());
}
