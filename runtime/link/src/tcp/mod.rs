//! Connects the nodes of a cluster over TCP. Every connection is encrypted with TLS 1.3.

mod files;
mod gather;
mod own_key;
mod reload;
mod tls;

pub use reload::Reloading;
pub use tls::{Tls, public_server};

use crate::{Duplex, Incoming, Network};
use async_trait::async_trait;
use socket2::{SockRef, TcpKeepalive};
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};

/// The kernel probes an idle connection this often. If a caller has vanished, its connection then closes, which ends
/// the requests that it had left open.
const KEEPALIVE: Duration = Duration::from_secs(10);

/// TCP with TLS. An address is `host:port`.
///
/// Without [`Tls`] certificates, each node makes its own keys, and only the cluster's secret authenticates it.
#[derive(Debug)]
pub struct Tcp {
    /// Belongs to no runtime, because the application binds it and the node's runtime accepts on it.
    listener: Option<std::net::TcpListener>,
    tls: Option<Tls>,
}

impl Tcp {
    /// Listens on `listen`. Port 0 chooses a free port.
    pub async fn bind(listen: SocketAddr, tls: Option<Tls>) -> io::Result<Self> {
        Ok(Self { listener: Some(TcpListener::bind(listen).await?.into_std()?), tls })
    }

    /// Creates a network that only connects. Its `accept` waits for ever.
    pub fn outbound(tls: Option<Tls>) -> Self {
        Self { listener: None, tls }
    }

    /// Returns the listener's address. It fails for [`Self::outbound`].
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        let none = || io::Error::new(ErrorKind::AddrNotAvailable, "an outbound network has no listener");
        self.listener.as_ref().ok_or_else(none)?.local_addr()
    }
}

#[async_trait]
impl Network for Tcp {
    async fn connect(&self, address: &str) -> io::Result<Box<dyn Duplex>> {
        tls::connect(self.tls.as_ref(), tuned(TcpStream::connect(address).await?)?).await
    }

    async fn accept(&self) -> io::Result<Incoming> {
        let Some(listener) = &self.listener else { return std::future::pending().await };
        let (socket, _) = TcpListener::from_std(listener.try_clone()?)?.accept().await?;
        let tls = self.tls.clone();
        Ok(Box::pin(async move { tls::accept(tls.as_ref(), tuned(socket)?).await }))
    }
}

/// Turns off Nagle's algorithm, which would delay small messages, and turns on keepalive probes.
fn tuned(socket: TcpStream) -> io::Result<TcpStream> {
    socket.set_nodelay(true)?;
    SockRef::from(&socket).set_tcp_keepalive(&TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE))?;
    Ok(socket)
}

/// Returns the local address of the route to a server, such as the store. It sends nothing to that server.
///
/// It blocks while a host name is resolved.
pub fn local_address_towards(host_and_port: &str) -> io::Result<IpAddr> {
    let mut last = io::Error::new(ErrorKind::NotFound, "the host name has no address");
    for target in host_and_port.to_socket_addrs()? {
        let any: IpAddr = if target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        // Connecting a UDP socket sends nothing, but makes the kernel choose the route and the local address.
        match UdpSocket::bind((any, 0)).and_then(|socket| socket.connect(target).and_then(|()| socket.local_addr())) {
            Ok(local) => return Ok(local.ip()),
            Err(error) => last = error,
        }
    }
    Err(last)
}
