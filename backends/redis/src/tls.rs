//! Builds the TLS settings of a connection from the files that the address names.

use leasehold_backend::Obstacle;
use leasehold_backend::credentials::read_pem;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The paths of the TLS files. They are read for each connection, so that they can be renewed without a restart.
pub(crate) struct Certificates {
    /// The private certificate authority, from the parameter `cacert`.
    pub(crate) authority: Option<PathBuf>,
    /// The client's certificate and key.
    pub(crate) client: Option<(PathBuf, PathBuf)>,
}

fn unusable(error: impl std::fmt::Display) -> Obstacle {
    Obstacle::new(format!("The store's certificates cannot be used: {error}"), "Check the files cacert, cert and key")
}

/// Reads all certificates of a PEM file. `parameter` names the file in errors.
async fn chain(parameter: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, Obstacle> {
    CertificateDer::pem_slice_iter(&read_pem(parameter, path).await?).collect::<Result<_, _>>().map_err(unusable)
}

impl Certificates {
    /// Reads the files, and returns the settings for one new connection.
    pub(crate) async fn config(&self) -> Result<ClientConfig, Obstacle> {
        #[allow(deprecated, reason = "newer rustls deprecates ring, which lacks post-quantum exchange but builds fast")]
        let ring = || Arc::new(rustls::crypto::ring::default_provider());
        let provider = CryptoProvider::get_default().cloned().unwrap_or_else(ring);
        let roots = self.roots().await?;
        let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let builder = builder.map_err(unusable)?.with_root_certificates(roots);
        let Some((certificate, key)) = &self.client else { return Ok(builder.with_no_client_auth()) };
        let key = PrivateKeyDer::from_pem_slice(&read_pem("key", key).await?).map_err(unusable)?;
        builder.with_client_auth_cert(chain("cert", certificate).await?, key).map_err(unusable)
    }

    /// Returns the named authority, or else those of the system that can be read.
    async fn roots(&self) -> Result<RootCertStore, Obstacle> {
        let mut roots = RootCertStore::empty();
        if let Some(authority) = &self.authority {
            chain("cacert", authority).await?.into_iter().try_for_each(|one| roots.add(one)).map_err(unusable)?;
            return Ok(roots);
        }
        let found = rustls_native_certs::load_native_certs();
        roots.add_parsable_certificates(found.certs);
        if roots.is_empty() {
            let cause = found.errors.first().map_or_default(|error| format!(" ({error})"));
            return Err(Obstacle::new(
                format!("This system has no certificate authorities to verify the store with{cause}"),
                "Install the package ca-certificates, or set cacert to use a private CA",
            ));
        }
        Ok(roots)
    }
}
