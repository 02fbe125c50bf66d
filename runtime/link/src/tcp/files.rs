//! Reads the TLS certificates and keys of a node from files.
//!
//! People save them in many forms, so this accepts DER, and PEM with a byte-order mark or in UTF-16. Each error names
//! the file and says what is wrong with it.

use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::ParsedCertificate;
use std::io::ErrorKind;
use std::path::Path;

/// Reads certificates in PEM, or one in DER. `role` names the file in errors.
fn certificates(role: &str, path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let bytes = read(role, path)?;
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&ascii(&bytes)).collect();
    let mut found = found.map_err(|_| no_certificate(role, path))?;
    // A file without any PEM section is taken as one certificate in DER, which the caller validates.
    if found.is_empty() {
        found.push(bytes.into());
    }
    Ok(found)
}

/// Reads a node's certificate, followed by its intermediates.
pub(super) fn chain(path: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let chain = certificates("certificate", path)?;
    ParsedCertificate::try_from(&chain[0]).map_err(|_| no_certificate("certificate", path))?;
    Ok(chain)
}

/// Reads the certificate authorities that the other nodes' certificates must be signed by.
pub(super) fn authorities(path: &Path) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates("CA", path)? {
        roots.add(certificate).map_err(|_| no_certificate("CA", path))?;
    }
    Ok(roots)
}

/// Reads a private key in PEM or DER.
pub(super) fn key(path: &Path) -> Result<PrivateKeyDer<'static>, String> {
    let bytes = read("key", path)?;
    let text = ascii(&bytes);
    let has = |word| String::from_utf8_lossy(&text).contains(word);
    // These texts mark an encrypted key in PKCS #8 and in the older OpenSSL format.
    if has("BEGIN ENCRYPTED") || has("4,ENCRYPTED") {
        return Err(format!("the key file {} is encrypted; save the key without a password", path.display()));
    }
    PrivateKeyDer::from_pem_slice(&text).or_else(|_| PrivateKeyDer::try_from(bytes)).map_err(|_| {
        format!("the key file {} contains no private key; it needs PEM text with BEGIN PRIVATE KEY", path.display())
    })
}

fn no_certificate(role: &str, path: &Path) -> String {
    format!(
        "the {role} file {} contains no valid certificate; it needs PEM text with BEGIN CERTIFICATE",
        path.display()
    )
}

fn read(role: &str, path: &Path) -> Result<Vec<u8>, String> {
    std::fs::read(path).map_err(|error| {
        let cause = match error.kind() {
            ErrorKind::NotFound => "does not exist".into(),
            ErrorKind::PermissionDenied => "is not readable by this user".into(),
            ErrorKind::IsADirectory => "is a folder; use the path of the file inside it".into(),
            _ => format!("cannot be read: {error}"),
        };
        format!("the {role} file {} {cause}", path.display())
    })
}

/// Keeps only the ASCII bytes, without zeros. PEM is ASCII, so this removes a byte-order mark and turns UTF-16 into
/// UTF-8.
fn ascii(bytes: &[u8]) -> Vec<u8> {
    bytes.iter().copied().filter(|byte| (1..0x80).contains(byte)).collect()
}
