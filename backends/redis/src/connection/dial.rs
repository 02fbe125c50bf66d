//! Opens one connection to a Redis or Valkey server and logs in.
//!
//! The `redis` crate can open sockets itself. But it then fails if any of the system's certificate authorities is
//! unreadable, even if the address names its own. It also drops the error with which a server closes a new connection,
//! such as that it has too many clients. This module reads that error, and calls it the server's *greeting*.

use super::pipeline_error::PipelineError;
use crate::address::Endpoint;
use futures::future::select_ok;
use leasehold_backend::Obstacle;
use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, ConnectionAddr};
use rustls::pki_types::ServerName;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UnixStream, lookup_host};
use tokio::task::AbortHandle;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

/// The most bytes that are read of a server's refusal.
const GREETING_MAX: u64 = 2048;

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

/// A connection that closes with its last clone, even if the server still owes answers.
#[derive(Clone)]
pub(super) struct Connection {
    pub(super) commands: MultiplexedConnection,
    driver: Arc<Driver>,
}

impl Connection {
    /// Returns true if the server has closed it, as after its idle timeout.
    pub(super) fn has_closed(&self) -> bool {
        self.driver.0.is_finished()
    }
}

/// The task that reads and writes the socket. Dropping this aborts it.
struct Driver(AbortHandle);

impl Drop for Driver {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// Connects and logs in within `connect`. Each later answer may take `response`.
pub(super) async fn dial(
    endpoint: &Endpoint,
    connect: Duration,
    response: Duration,
) -> Result<Connection, PipelineError> {
    let address = endpoint.address();
    let denied = |obstacle: Obstacle| PipelineError::Denied(obstacle.to_string());

    // Read the password and the certificates first. That does not count toward the timeout.
    let login = endpoint.login().await.map_err(denied)?;
    let tls = match endpoint.socket() {
        ConnectionAddr::TcpTls { insecure: true, .. } => {
            return Err(denied(Obstacle::new(
                "The store's address ends in #insecure, but Leasehold always verifies the server's certificate",
                "Remove #insecure, and set cacert to use a private CA",
            )));
        }
        ConnectionAddr::TcpTls { host, .. } => {
            let name = ServerName::try_from(host.clone());
            let name =
                name.map_err(|error| PipelineError::Denied(format!("Cannot set up TLS to {address}: {error}.")))?;
            Some((TlsConnector::from(Arc::new(endpoint.certificates.config().await.map_err(denied)?)), name))
        }
        _ => None,
    };

    let opened = async {
        let unreached = |error: io::Error| PipelineError::of_connect(&address, &error.into());
        let mut socket = open(endpoint.socket()).await.map_err(unreached)?;
        let is_plain = tls.is_none();
        if let Some((connector, name)) = tls {
            socket = Box::new(connector.connect(name, socket).await.map_err(unreached)?);
        }

        let config = AsyncConnectionConfig::new().set_response_timeout(Some(response));
        let error = match MultiplexedConnection::new_with_config(&login, socket, config).await {
            Ok((commands, driver)) => {
                return Ok(Connection { commands, driver: Arc::new(Driver(tokio::spawn(driver).abort_handle())) });
            }
            Err(error) => error,
        };

        // If the server has hung up, connect again to read its reason. Over TLS it hangs up before the handshake, and
        // gives none.
        let said = if is_plain && error.is_connection_dropped() { greeting(endpoint.socket()).await } else { None };
        Err(said.map_or_else(
            || PipelineError::of_connect(&address, &error),
            |said| PipelineError::of_greeting(&address, &said),
        ))
    };
    timeout(connect, opened).await.unwrap_or_else(|_| Err(PipelineError::Unreached(format!("{address}: timed out"))))
}

/// Opens a socket. Of several addresses of a host, the first that answers counts.
async fn open(address: &ConnectionAddr) -> io::Result<Box<dyn Socket>> {
    match address {
        ConnectionAddr::Tcp(host, port) | ConnectionAddr::TcpTls { host, port, .. } => {
            let tries: Vec<_> =
                lookup_host((host.as_str(), *port)).await?.map(|one| Box::pin(TcpStream::connect(one))).collect();
            if tries.is_empty() {
                return Err(io::Error::other("the host has no address"));
            }
            Ok(Box::new(select_ok(tries).await?.0))
        }
        ConnectionAddr::Unix(path) => Ok(Box::new(UnixStream::connect(path).await?)),
        _ => Err(io::Error::other("this kind of address is not supported")),
    }
}

/// Connects without sending anything, and returns the error that the server sends by itself.
async fn greeting(address: &ConnectionAddr) -> Option<String> {
    let mut socket = open(address).await.ok()?;
    let mut bytes = Vec::new();
    // The end of the input makes a working server close at once. After a failure, the bytes so far still count.
    _ = socket.shutdown().await;
    _ = socket.take(GREETING_MAX).read_to_end(&mut bytes).await;
    Some(String::from_utf8_lossy(&bytes).lines().next()?.strip_prefix('-')?.to_owned())
}
