//! Terminates TLS on the server's port, with a certificate that may change while the server runs.
//!
//! If the new files are invalid, the server logs the problem and keeps the old certificate.

use super::socket::Socket;
use leasehold_backend::{Clock, SystemClock};
use leasehold_link::Reloading;
use std::fmt;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use thiserror::Error;
use tokio::io::AsyncWriteExt;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

/// The time between two checks of the files.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// The time that a client has for its handshake.
const HANDSHAKE_MAX: Duration = Duration::from_secs(10);

/// The first byte of every handshake.
const HANDSHAKE_RECORD: u8 = 0x16;

const NOT_TLS: &str = "HTTP/1.1 400 Bad Request\r\ncontent-type: application/json\r\nconnection: close\r\n\r\n\
    {\"error\":\"tls_required\",\"code\":\"tls_required\",\"message\":\"this port speaks TLS; use https://\"}";

/// A certificate or a key that cannot be used. The text names the file and the cause.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct TlsError(String);

/// The certificate of a server. While it serves, changed files are loaded within ten seconds.
#[derive(Clone)]
pub struct Tls {
    files: Arc<Reloading<TlsAcceptor, 2>>,
    clock: Arc<dyn Clock>,
}

impl Tls {
    /// Reads a certificate with its intermediates, and its private key. Each file is PEM or DER.
    ///
    /// # Errors
    ///
    /// A file cannot be read, or the two do not belong together.
    pub fn from_files(certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Result<Self, TlsError> {
        let files = Reloading::new([certificate.into(), key.into()], acceptor).map_err(TlsError)?;
        Ok(Self { files, clock: Arc::new(SystemClock::default()) })
    }

    /// Sets the clock that times the checks of the files. The default is the system clock.
    #[must_use]
    pub fn clock(self, clock: Arc<dyn Clock>) -> Self {
        Self { clock, ..self }
    }

    /// Loads the files whenever they have changed. It never ends.
    pub(super) async fn follow(&self) {
        loop {
            self.clock.sleep(LOOK_EVERY).await;
            self.files.refresh().await;
        }
    }

    /// Runs the TLS handshake. A client that speaks plain HTTP gets an error response that says so.
    pub(super) async fn accept<'a>(&self, socket: &'a mut Socket) -> io::Result<TlsStream<&'a mut Socket>> {
        let handshake = async {
            if socket.peek().await?.is_some_and(|first| first != HANDSHAKE_RECORD) {
                socket.write_all(NOT_TLS.as_bytes()).await?;
                socket.shutdown().await?;
                return Err(io::Error::new(ErrorKind::InvalidInput, "the client does not speak TLS"));
            }
            self.files.current().accept(socket).await
        };
        tokio::time::timeout(HANDSHAKE_MAX, handshake).await?
    }
}

impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Tls").field(&self.files).finish()
    }
}

fn acceptor([certificate, key]: &[PathBuf; 2]) -> Result<TlsAcceptor, String> {
    let mut config = leasehold_link::public_server(certificate, key)?;
    config.alpn_protocols = vec![b"http/1.1".to_vec(), b"http/1.0".to_vec()];
    Ok(Arc::new(config).into())
}
