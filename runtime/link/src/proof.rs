//! Proves to each end of a new connection that the other knows the cluster's secret.
//!
//! ```text
//!  caller                                           server
//!    ── MAGIC, store, caller, server, nonce, shared ──▶
//!    ◀───────────────── MAGIC, verdict, node, nonce ──
//!    ── tag("caller") ────────────────────────────────▶
//!    ◀─────────────────────── verdict, tag("server") ──
//! ```
//!
//! A *nonce* is 16 random bytes, and a *verdict* is one byte that accepts the caller or says why not. A *tag* is the
//! HMAC-SHA-256, with the secret as its key, of its label, the caller's first message, the server's nonce and the TLS
//! [session](Duplex::session). `shared` is one byte that chooses a [shared stream](crate::shared) in place of HTTP/2.
//!
//! The caller proves first, so a stranger who connects gets no tag to try secrets against.
//! All messages have a fixed size. Calls start after them, so a stranger never reaches their parser.
//! TLS protects the later bytes. A relay that ends TLS has a different session with each node, so it cannot pass a tag on.

use crate::{Duplex, Endpoint};
use hmac::{Hmac, KeyInit, Mac};
use leasehold_core::ids::NodeId;
use sha2::Sha256;
use std::io::{self, ErrorKind};
use thiserror::Error;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use uuid::Uuid;

/// Opens the first message of each side. The digit is the version of the proof.
const MAGIC: &[u8; 8] = b"LHLINK2\n";
const CALLER: &[u8] = b"caller";
const SERVER: &[u8] = b"server";
const TAG_BYTES: usize = 32;
/// The most bytes that a server reads and discards after a refusal. Together with the bytes of the proof, a stranger
/// can thus make the server read less than 4 KiB.
const DRAIN_BYTES: u64 = 3968;

// The verdicts that a server can send.
const ACCEPTED: u8 = 0;
const OTHER_PROTOCOL: u8 = 1;
const OTHER_STORE: u8 = 2;
const OTHER_NODE: u8 = 3;
const OTHER_SECRET: u8 = 4;

/// The cause of a failed connection, with its remedy. "It" is the other end.
#[derive(Debug, Error)]
pub(crate) enum Refusal {
    #[error(
        "it has a different secret, or a proxy decrypts the connection; give all nodes the same cluster.secret, and \
         let them connect directly"
    )]
    Secret,
    #[error("it belongs to another store; check the store and the cluster address of both nodes")]
    Store,
    #[error(
        "another node, {0}, listens there; this is temporary after a restart, but otherwise check that each node has \
         its own address"
    )]
    Node(NodeId),
    #[error(
        "it tried to reach node {0}, not this node; this is temporary after a restart, but otherwise check that each \
         node has its own address"
    )]
    Callee(NodeId),
    #[error("it does not speak the cluster protocol; check that the address is that node's cluster.listen")]
    Protocol,
    #[error("the connection was not established within 2 s; check the network and the load of both nodes")]
    Silence,
    #[error("too many connections are waiting to authenticate; allow only the cluster's nodes to reach this port")]
    Evicted,
    #[error("{}", describe(.0))]
    Io(io::Error),
}

impl From<io::Error> for Refusal {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

fn describe(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::ConnectionRefused => "nothing listens there; check that the node runs at that address".into(),
        ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe => {
            "it closed the connection before authenticating; its log may name the cause".into()
        }
        // rustls reports with this kind.
        ErrorKind::InvalidData => format!("TLS failed ({error}); compare cluster.tls_* on both nodes"),
        _ => format!("{error}; check the address and the network"),
    }
}

/// A caller that knows the secret.
pub(crate) struct Proven {
    pub caller: NodeId,
    /// True if it has asked for a shared stream.
    pub is_shared: bool,
}

/// Runs the caller's side of the proof: introduces this node, offers its tag, and checks the tag of `peer`.
pub(crate) async fn offer(
    endpoint: &Endpoint,
    peer: NodeId,
    is_shared: bool,
    io: &mut dyn Duplex,
) -> Result<(), Refusal> {
    let ids = [endpoint.store, endpoint.node.as_uuid(), peer.as_uuid()].map(Uuid::into_bytes);
    let hello = [ids.as_flattened(), &endpoint.entropy.bytes(), &[is_shared.into()]].concat();
    write(io, &[MAGIC, &hello]).await?;

    read_magic(io).await?;
    let [verdict] = read(io).await?;
    let node = Uuid::from_bytes(read(io).await?);
    let nonce: [u8; 16] = read(io).await?;
    match verdict {
        ACCEPTED => {}
        OTHER_STORE => return Err(Refusal::Store),
        OTHER_NODE => return Err(Refusal::Node(node.into())),
        _ => return Err(Refusal::Protocol),
    }
    let covered = [&hello, &nonce[..], &io.session()].concat();
    write(io, &[&tag(endpoint, CALLER, &covered).finalize().into_bytes()]).await?;

    if read(io).await? != [ACCEPTED] {
        return Err(Refusal::Secret);
    }
    let theirs: [u8; TAG_BYTES] = read(io).await?;
    tag(endpoint, SERVER, &covered).verify_slice(&theirs).map_err(|_| Refusal::Secret)
}

/// Runs the server's side of the proof: demands the caller's tag, and answers with its own.
pub(crate) async fn demand(endpoint: &Endpoint, io: &mut dyn Duplex) -> Result<Proven, Refusal> {
    if let Err(refusal) = read_magic(io).await {
        return refuse(io, &[MAGIC, &[OTHER_PROTOCOL], &[0; 32]], refusal).await;
    }
    // The hello has the ids of the store, the caller and the server, and the caller's nonce, with 16 bytes each.
    let hello: [u8; 65] = read(io).await?;
    let [store, caller, callee] = [0, 1, 2].map(|index| Uuid::from_bytes(hello.as_chunks().0[index]));
    let node = endpoint.node.as_uuid().into_bytes();
    if store != endpoint.store {
        return refuse(io, &[MAGIC, &[OTHER_STORE], &[0; 32]], Refusal::Store).await;
    }
    if callee != endpoint.node.as_uuid() {
        return refuse(io, &[MAGIC, &[OTHER_NODE], &node, &[0; 16]], Refusal::Callee(callee.into())).await;
    }
    let nonce = endpoint.entropy.bytes();
    write(io, &[MAGIC, &[ACCEPTED], &node, &nonce]).await?;

    let theirs: [u8; TAG_BYTES] = read(io).await?;
    let covered = [&hello[..], &nonce, &io.session()].concat();
    if tag(endpoint, CALLER, &covered).verify_slice(&theirs).is_err() {
        return refuse(io, &[&[OTHER_SECRET]], Refusal::Secret).await;
    }
    write(io, &[&[ACCEPTED], &tag(endpoint, SERVER, &covered).finalize().into_bytes()]).await?;
    Ok(Proven { caller: caller.into(), is_shared: hello[64] != 0 })
}

/// Waits for a refused caller to close. Closing over unread bytes resets a socket, which can discard the verdict.
pub(crate) async fn drain(io: &mut dyn Duplex) {
    drop(tokio::io::copy(&mut io.take(DRAIN_BYTES), &mut tokio::io::sink()).await);
}

/// Sends the verdict, and returns the refusal. Zeros pad a verdict to its fixed size.
async fn refuse(io: &mut dyn Duplex, verdict: &[&[u8]], refusal: Refusal) -> Result<Proven, Refusal> {
    // The refusal is the cause to report, whether or not the caller still reads.
    drop(write(io, verdict).await);
    Err(refusal)
}

/// Returns an HMAC that has consumed all inputs of a tag. `finalize` yields the tag, and `verify_slice` compares it
/// with a received one in constant time.
fn tag(endpoint: &Endpoint, label: &[u8], covered: &[u8]) -> Hmac<Sha256> {
    let mac = <Hmac<Sha256> as KeyInit>::new_from_slice(&endpoint.secret).expect("HMAC takes a key of any length");
    mac.chain_update(MAGIC).chain_update(label).chain_update(covered)
}

async fn read_magic(io: &mut dyn Duplex) -> Result<(), Refusal> {
    if read(io).await? == *MAGIC { Ok(()) } else { Err(Refusal::Protocol) }
}

async fn read<const BYTES: usize>(io: &mut dyn Duplex) -> io::Result<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    io.read_exact(&mut bytes).await?;
    Ok(bytes)
}

async fn write(io: &mut dyn Duplex, parts: &[&[u8]]) -> io::Result<()> {
    io.write_all(&parts.concat()).await?;
    io.flush().await
}
