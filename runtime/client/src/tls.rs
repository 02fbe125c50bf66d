//! Chooses the trusted certificates.

use crate::error::{Error, explain};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

const NO_CERTIFICATE: Error =
    Error::Authority("the CA file contains no valid certificate; it needs PEM text with BEGIN CERTIFICATE");

/// The certificate authorities that may sign a server's certificate.
#[derive(Clone, Debug)]
pub struct Authority(Arc<RootCertStore>);

impl Authority {
    /// Reads a file as [`Self::from_bytes`] does.
    pub fn from_file(path: impl AsRef<Path>) -> Result<Self, Error> {
        let bytes = std::fs::read(path).map_err(|error| {
            Error::Authority(match error.kind() {
                ErrorKind::NotFound => "the CA file does not exist",
                ErrorKind::PermissionDenied => "permission to read the CA file was denied",
                ErrorKind::IsADirectory => "the CA file is a directory; pass the path of the certificate itself",
                _ => "the CA file cannot be read",
            })
        })?;
        Self::from_bytes(&bytes)
    }

    /// Reads certificates in PEM, or one certificate in DER.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self, Error> {
        // PEM is ASCII, so this removes a byte-order mark and turns UTF-16 into UTF-8.
        let ascii: Vec<u8> = bytes.iter().copied().filter(|byte| (1..0x80).contains(byte)).collect();
        let mut roots = RootCertStore::empty();
        for certificate in CertificateDer::pem_slice_iter(&ascii) {
            roots.add(certificate.map_err(|_| NO_CERTIFICATE)?).map_err(|_| NO_CERTIFICATE)?;
        }
        if roots.is_empty() {
            roots.add(bytes.into()).map_err(|_| NO_CERTIFICATE)?;
        }
        Ok(Self(Arc::new(roots)))
    }

    /// Loads the system's authorities. One that is unreadable shows as an unknown issuer in the handshake.
    pub(crate) fn of_system() -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        Self(Arc::new(roots))
    }

    pub(crate) fn none() -> Self {
        Self(Arc::new(RootCertStore::empty()))
    }

    /// Builds the TLS settings. It names the crypto provider, because the process-wide default belongs to the
    /// application.
    pub(crate) fn config(&self) -> Result<ClientConfig, Error> {
        #[allow(deprecated, reason = "newer rustls deprecates ring, which lacks post-quantum exchange but builds fast")]
        let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()));
        let builder = builder.with_safe_default_protocol_versions().map_err(|error| explain(&error))?;
        Ok(builder.with_root_certificates(self.0.clone()).with_no_client_auth())
    }
}
