//! Starts TLS between the nodes of a cluster: mutual TLS if they have certificates, and otherwise with keys that they
//! make themselves (`own_key.rs`). It also reads the certificate of the public HTTP server.

use super::gather::gathering;
use super::{Reloading, files, own_key};
use crate::Duplex;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::version::TLS13;
use rustls::{
    AlertDescription, ClientConfig, DigitallySignedStruct, Error, InvalidMessage, PeerIncompatible, RootCertStore,
    ServerConfig, SignatureScheme,
};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};

/// The label of the value that identifies a TLS session (RFC 9266).
const SESSION_LABEL: &[u8] = b"EXPORTER-Channel-Binding";

/// The settings of mutual TLS 1.3. A node shows the same certificate as server and as client.
///
/// Each side verifies the other's chain against the configured CA, **but not its name**: addresses of pods change.
/// Any certificate of that CA passes, so use a CA of the cluster's own.
/// A certificate that lists extended key usages needs both `serverAuth` and `clientAuth`.
///
/// Each new connection uses the files as they are then, or else as they were last usable.
#[derive(Clone, Debug)]
pub struct Tls(Arc<Reloading<Sides, 3>>);

/// The settings for the connections that this node opens, and for those that it accepts.
#[derive(Clone)]
struct Sides {
    connector: TlsConnector,
    acceptor: TlsAcceptor,
}

impl Tls {
    /// Reads the node's certificate chain, its key and the CA's certificates. An error names file and cause.
    ///
    /// A file is DER or PEM. PEM may have a byte-order mark, UTF-16 or CRLF.
    pub fn from_files(cert: impl AsRef<Path>, key: impl AsRef<Path>, ca: impl AsRef<Path>) -> Result<Self, String> {
        Reloading::new([cert.as_ref(), key.as_ref(), ca.as_ref()].map(Path::to_owned), Self::load).map(Self)
    }

    fn load([cert, key, ca]: &[PathBuf; 3]) -> Result<Sides, String> {
        let chain = files::chain(cert)?;
        let private = files::key(key)?;
        let roots = Arc::new(files::authorities(ca)?);
        let unusable = |error| unusable(cert, key, error);
        let provider = provider();
        let clients = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
            .build()
            .map_err(|error| format!("the CA file {} cannot be used: {error}", ca.display()))?;
        let servers = Arc::new(AnyName { roots, algorithms: provider.signature_verification_algorithms });

        let mut server = ServerConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])
            .and_then(|it| it.with_client_cert_verifier(clients).with_single_cert(chain.clone(), private.clone_key()))
            .map_err(unusable)?;
        // Sessions are never resumed, here or in the client below, so each connection verifies the current
        // certificates.
        server.send_tls13_tickets = 0;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .and_then(|it| {
                it.dangerous().with_custom_certificate_verifier(servers).with_client_auth_cert(chain, private)
            })
            .map_err(unusable)?;
        client.resumption = Resumption::disabled();
        Ok(Sides { connector: Arc::new(client).into(), acceptor: Arc::new(server).into() })
    }

    /// Looks at the files for each handshake. Nodes keep their connections, so that is rare.
    async fn sides(&self) -> Sides {
        self.0.refresh().await;
        self.0.current()
    }
}

/// Runs the handshake of a connection that this node has opened.
pub(super) async fn connect(tls: Option<&Tls>, socket: TcpStream) -> io::Result<Box<dyn Duplex>> {
    let connector = match tls {
        Some(tls) => tls.sides().await.connector,
        None => Arc::new(own_key::client(provider()).map_err(io::Error::other)?).into(),
    };
    // rustls requires a name, but neither verifier reads it.
    let name = ServerName::from(socket.peer_addr()?.ip());
    let stream = connector.connect(name, socket).await.map_err(explain)?;
    let session = stream.get_ref().1.export_keying_material([0; 32], SESSION_LABEL, None);
    Ok(gathering(stream, session.map_err(io::Error::other)?))
}

/// Runs the handshake of a connection that this node has accepted.
pub(super) async fn accept(tls: Option<&Tls>, socket: TcpStream) -> io::Result<Box<dyn Duplex>> {
    let acceptor = match tls {
        Some(tls) => tls.sides().await.acceptor,
        None => Arc::new(own_key::server(provider()).map_err(io::Error::other)?).into(),
    };
    let stream = acceptor.accept(socket).await.map_err(explain)?;
    let session = stream.get_ref().1.export_keying_material([0; 32], SESSION_LABEL, None);
    Ok(gathering(stream, session.map_err(io::Error::other)?))
}

/// Reads the pair of a server that asks its clients for no certificate. It speaks TLS 1.2 and 1.3.
///
/// The files and the errors are those of [`Tls::from_files`].
pub fn public_server(cert: &Path, key: &Path) -> Result<ServerConfig, String> {
    let chain = files::chain(cert)?;
    let private = files::key(key)?;
    ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .and_then(|it| it.with_no_client_auth().with_single_cert(chain, private))
        .map_err(|error| unusable(cert, key, error))
}

/// Returns the crypto provider. The process-wide default is not used, because it belongs to the application.
fn provider() -> Arc<CryptoProvider> {
    #[allow(deprecated, reason = "newer rustls deprecates ring, which lacks post-quantum exchange but builds fast")]
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Describes a certificate and a key that rustls has rejected.
fn unusable(cert: &Path, key: &Path, error: Error) -> String {
    let cert = cert.display();
    let key = key.display();
    match error {
        Error::InconsistentKeys(_) => format!("the key file {key} does not belong to the certificate file {cert}"),
        error => format!(
            "the key file {key} cannot be used ({error}); use ECDSA on P-256 or P-384, Ed25519, or RSA of 2048 to 4096 bits"
        ),
    }
}

/// Rewords the common failures of a handshake.
fn explain(error: io::Error) -> io::Error {
    let text = match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(Error::InvalidMessage(InvalidMessage::InvalidContentType)) => {
            "it does not speak TLS, so it is no node of this release"
        }
        Some(
            Error::AlertReceived(AlertDescription::HandshakeFailure)
            | Error::PeerIncompatible(PeerIncompatible::IncorrectCertificateTypeExtension),
        ) => "only one of the two nodes has a certificate",
        Some(Error::InvalidCertificate(
            rustls::CertificateError::UnknownIssuer | rustls::CertificateError::BadSignature,
        )) => "its certificate is not signed by this node's CA",
        _ => return error,
    };
    io::Error::new(ErrorKind::InvalidData, text)
}

/// Verifies a server's chain and signature, whatever its name.
#[derive(Debug)]
struct AnyName {
    roots: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyName {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let certificate = ParsedCertificate::try_from(certificate)?;
        verify_server_cert_signed_by_trust_anchor(&certificate, &self.roots, intermediates, now, self.algorithms.all)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
