//! Reads certificates, keys and secrets. No error shows what a file holds.

use super::options::TlsFiles;
use super::tls::signing_key;
use pkcs8::{EncryptedPrivateKeyInfoRef, SecretDocument};
use rustls::RootCertStore;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::ops::Range;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::Duration;
use storage::user::Secret;
use x509_cert::Certificate;
use x509_cert::der::{Decode, Encode};

/// Largest file; a system's whole bundle of authorities has a quarter of this.
const FILE_BYTES_MAX: u64 = 1 << 20;
/// What the file of a secret may not allow: anything to other users, writing to the group.
const NOT_PRIVATE: u32 = 0o027;
const ENCRYPTED_BEGIN: &str = "-----BEGIN ENCRYPTED PRIVATE KEY-----";
const ENCRYPTED_END: &str = "-----END ENCRYPTED PRIVATE KEY-----";
const CONVERT: &str = "`openssl pkcs8 -topk8 -v2 aes-256-cbc -in OLD -out NEW` converts other forms";

/// The bytes of a file and its mode.
type Content = (Secret, u32);

/// Reads files, and remembers what it saw.
#[derive(Default)]
pub(crate) struct Reader {
    seen: BTreeMap<String, Result<Content, String>>,
    /// Of the certificate of the last identity, since 1970.
    pub(super) validity: Option<Range<Duration>>,
}

impl Reader {
    pub(super) fn has_files(&self) -> bool {
        !self.seen.is_empty()
    }

    /// Whether a file differs from what was seen. Contents count, since Kubernetes swaps links and keeps no times.
    pub(super) fn is_outdated(&self) -> bool {
        self.seen.iter().any(|(path, seen)| read(path) != *seen)
    }

    fn read(&mut self, path: &str) -> Result<Content, String> {
        self.seen.entry(path.to_owned()).or_insert_with(|| read(path)).clone()
    }

    /// A file that only its owner and its group may read.
    pub(crate) fn private(&mut self, path: &str) -> Result<Secret, String> {
        let (bytes, mode) = self.read(path)?;
        if mode & NOT_PRIVATE != 0 {
            return Err(format!(
                "{path} has mode {mode:04o}, so other users can read or change it: chmod 600 or 640"
            ));
        }
        Ok(bytes)
    }

    fn certificates(&mut self, path: &str) -> Result<Vec<CertificateDer<'static>>, String> {
        let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(self.read(path)?.0.expose()).collect();
        all.ok().filter(|all| !all.is_empty()).ok_or_else(|| format!("{path} holds no whole PEM certificate"))
    }

    /// The certificates of a file as trusted authorities.
    pub(crate) fn authorities(&mut self, path: &str) -> Result<Arc<RootCertStore>, String> {
        let mut roots = RootCertStore::empty();
        for certificate in self.certificates(path)? {
            roots.add(certificate).map_err(|error| format!("{path} holds no usable authority: {error}"))?;
        }
        Ok(Arc::new(roots))
    }

    /// As [`Reader::identity`], if a certificate is named.
    pub(crate) fn optional_identity(&mut self, files: &TlsFiles) -> Result<Option<CertifiedKey>, String> {
        (!files.certificate.is_empty()).then(|| self.identity(files)).transpose()
    }

    /// A certificate with the key that belongs to it.
    pub(super) fn identity(&mut self, files: &TlsFiles) -> Result<CertifiedKey, String> {
        let TlsFiles { certificate: certificate_path, key: key_path, key_password, .. } = files;
        let chain = self.certificates(certificate_path)?;
        let key = private_key(self.read(key_path)?.0.expose(), key_password).and_then(signing_key);
        let key = key.map_err(|why| format!("cannot use the key in {key_path}: {why}"))?;
        // Not by rustls, which parses no certificate of X.509 version 1: older OpenSSL releases make those by default.
        let own = Certificate::from_der(chain.first().map_or(&[][..], |first| first))
            .map_err(|error| format!("cannot parse the certificate in {certificate_path}: {error}"))?;
        let own = own.tbs_certificate();
        if own.subject_public_key_info().to_der().ok().as_deref() != key.public_key().as_deref() {
            return Err(format!(
                "the key in {key_path} does not belong to the first certificate in {certificate_path}"
            ));
        }
        self.validity =
            Some(own.validity().not_before.to_unix_duration()..own.validity().not_after.to_unix_duration());
        Ok(CertifiedKey::new(chain, key))
    }
}

pub(super) fn read(path: &str) -> Result<Content, String> {
    let read = || {
        let (file, mut bytes) = (std::fs::File::open(path)?, Vec::new());
        let mode = file.metadata()?.permissions().mode() & 0o7777;
        if file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
            return Err(io::Error::other(format!("it has more than {FILE_BYTES_MAX} bytes")));
        }
        Ok((Secret::new(bytes), mode))
    };
    read().map_err(|error: io::Error| format!("cannot read {path}: {error}"))
}

fn private_key(pem: &[u8], password: &Secret) -> Result<PrivateKeyDer<'static>, String> {
    let (text, password) = (String::from_utf8_lossy(pem), password.expose());
    let Some((_, encrypted)) = text.split_once(ENCRYPTED_BEGIN) else {
        if !password.is_empty() {
            tracing::warn!("keyPassword is ignored: its key is not encrypted");
        }
        return PrivateKeyDer::from_pem_slice(pem)
            .map_err(|_| format!("it holds no whole PEM key in PKCS#8, PKCS#1 or SEC1; {CONVERT}"));
    };
    if password.is_empty() {
        return Err("it is encrypted, and no keyPassword is set".to_owned());
    }
    let block = encrypted.split_inclusive(ENCRYPTED_END).next().unwrap_or_default();
    let (_, document) = SecretDocument::from_pem(&[ENCRYPTED_BEGIN, block].concat())
        .map_err(|_| "it holds no whole PEM key".to_owned())?;
    let plain =
        EncryptedPrivateKeyInfoRef::try_from(document.as_bytes()).and_then(|key| key.decrypt(password));
    let plain =
        plain.map_err(|_| format!("keyPassword is wrong, or the encryption is not PBES2; {CONVERT}"))?;
    Ok(PrivateKeyDer::Pkcs8(plain.as_bytes().to_vec().into()))
}

/// One secret, or two during a rotation, each on a line. `source` names the text in errors.
pub(crate) fn secrets(source: &str, text: &[u8], bytes_min: usize) -> Result<Vec<Secret>, String> {
    let lines = text.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii).filter(|line| !line.is_empty());
    let secrets: Vec<_> = lines.map(Secret::new).collect();
    if !(1..=2).contains(&secrets.len()) {
        return Err(format!(
            "{source} has {} lines: it takes one secret, or two on a line each",
            secrets.len()
        ));
    }
    if secrets.iter().any(|secret| secret.expose().len() < bytes_min) {
        return Err(format!(
            "{source} has a secret of less than {bytes_min} bytes: `openssl rand -hex 32` makes one"
        ));
    }
    Ok(secrets)
}
