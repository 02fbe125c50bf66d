//! A relay between two nodes that have no certificates, all on the loopback address.

use crate::pair::{A, B, CHANNELS, Seen, assert_broken, assert_unsent, endpoint, link};
use bytes::Bytes;
use leasehold_link::{Link, Network, Tcp, serve};
use leasehold_platform::SystemClock;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const ANY_PORT: (Ipv4Addr, u16) = (Ipv4Addr::LOCALHOST, 0);
const PAYLOAD: Bytes = Bytes::from_static(b"the card number of a customer");

/// Starts node B, and returns its address.
async fn start_server(seen: &Arc<Seen>) -> String {
    let tcp = Tcp::bind(SocketAddr::from(ANY_PORT), None).await.unwrap();
    let address = tcp.local_addr().unwrap().to_string();
    tokio::spawn(serve(endpoint(Arc::new(tcp), Arc::new(SystemClock::default()), B), seen.handler()));
    address
}

fn link_through(relay: SocketAddr) -> Arc<Link> {
    link(endpoint(Arc::new(Tcp::outbound(None)), Arc::new(SystemClock::default()), A), B, &relay.to_string())
}

#[derive(Default)]
struct Tap {
    captured: Mutex<Vec<u8>>,
    changes_bytes: AtomicBool,
}

impl Tap {
    /// Passes bytes on until one side closes.
    async fn copy(&self, mut from: impl AsyncRead + Unpin, mut to: impl AsyncWrite + Unpin) -> std::io::Result<()> {
        let mut buffer = [0; 4096];
        while let length @ 1.. = from.read(&mut buffer).await? {
            buffer[length / 2] ^= u8::from(self.changes_bytes.load(SeqCst));
            self.captured.lock().unwrap().extend(&buffer[..length]);
            to.write_all(&buffer[..length]).await?;
            to.flush().await?;
        }
        Ok(())
    }

    async fn join(&self, caller: impl AsyncRead + AsyncWrite, server: impl AsyncRead + AsyncWrite) {
        let ((from_caller, to_caller), (from_server, to_server)) = (tokio::io::split(caller), tokio::io::split(server));
        tokio::select! {
            _ = self.copy(from_caller, to_server) => {}
            _ = self.copy(from_server, to_caller) => {}
        }
    }

    fn has_seen(&self, text: &[u8]) -> bool {
        self.captured.lock().unwrap().windows(text.len()).any(|window| window == text)
    }
}

#[tokio::test]
async fn a_capture_has_no_payload_and_a_changed_call_never_reaches_the_handler() {
    for channel in CHANNELS {
        let (seen, tap) = (Seen::new(), Arc::new(Tap::default()));
        let (server, relay) = (start_server(&seen).await, TcpListener::bind(ANY_PORT).await.unwrap());
        let (link, relays_tap) = (link_through(relay.local_addr().unwrap()), tap.clone());
        tokio::spawn(async move {
            relays_tap.join(relay.accept().await.unwrap().0, TcpStream::connect(server).await.unwrap()).await;
        });

        assert_eq!(link.call(channel, "echo", PAYLOAD).await, Ok(PAYLOAD));
        assert!(tap.has_seen(&[0x16, 3]), "the capture has the TLS handshake");
        assert!(!tap.has_seen(&PAYLOAD) && !tap.has_seen(b"LHLINK"));

        tap.changes_bytes.store(true, SeqCst);
        assert_broken(link.call(channel, "echo", PAYLOAD).await);
        assert_eq!(seen.requests(), 1);
    }
}

#[tokio::test]
async fn a_relay_that_decrypts_gets_no_call() {
    for channel in CHANNELS {
        let (seen, tap) = (Seen::new(), Arc::new(Tap::default()));
        let (server, relay) = (start_server(&seen).await, Tcp::bind(SocketAddr::from(ANY_PORT), None).await.unwrap());
        let (link, relays_tap) = (link_through(relay.local_addr().unwrap()), tap.clone());
        tokio::spawn(async move {
            let caller = relay.accept().await.unwrap().await.unwrap();
            relays_tap.join(caller, relay.connect(&server).await.unwrap()).await;
        });

        assert_unsent(link.call(channel, "echo", PAYLOAD).await, "a proxy decrypts the connection");
        assert!(tap.has_seen(b"LHLINK"), "the relay has read the proof");
        assert!(!tap.has_seen(&PAYLOAD));
        assert_eq!(seen.requests(), 0);
    }
}
