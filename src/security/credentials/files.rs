//! Reads certificates, keys and secrets. Errors never include file contents.

use super::certificates::{Certificate, Certificates, Trust};
use super::options::TlsFiles;
use super::pem::{self, Block};
use super::tls::signing_key;
use crate::limits::CREDENTIALS_FILE_BYTES_MAX;
use crate::util::{advice, text};
use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::pki_types::PrivateKeyDer;
use rustls::sign::CertifiedKey;
use std::collections::BTreeMap;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use storage::user::Secret;
use x509_cert::der::Encode;

/// Permission bits that a secret file must not have: group write, and any access by others.
const FORBIDDEN_MODE_BITS: u32 = 0o027;
const CONVERT_HINT: &str = "convert it with `openssl pkcs8 -topk8 -v2 aes-256-cbc -provider legacy -provider default \
    -in OLD -out NEW` (without -provider before OpenSSL 3)";

/// A file's contents and mode.
type Content = (Secret, u32);

/// Reads credential files, and remembers their contents to detect changes.
#[derive(Default)]
pub(crate) struct Reader {
    seen: BTreeMap<String, Result<Content, String>>,
    /// The most recently loaded certificate chain and trust file.
    pub(super) certificates: Certificates,
    /// Warnings about skipped or ambiguous parts of the files.
    pub(crate) warnings: Vec<String>,
}

impl Reader {
    pub(super) fn has_files(&self) -> bool {
        !self.seen.is_empty()
    }

    /// Returns whether any file has changed since it was read. Compares contents, because Kubernetes swaps
    /// symlinks and does not preserve modification times.
    pub(super) fn is_outdated(&self) -> bool {
        self.seen.iter().any(|(path, seen)| read(path) != *seen)
    }

    fn read(&mut self, path: &str) -> Result<Content, String> {
        self.seen.entry(path.to_owned()).or_insert_with(|| read(path)).clone()
    }

    /// Reads a file that must be accessible only to its owner and group.
    pub(crate) fn private(&mut self, path: &str) -> Result<Secret, String> {
        let (bytes, mode) = self.read(path)?;
        if mode & FORBIDDEN_MODE_BITS != 0 {
            // After the chmod alone, the node might be unable to read it.
            let owner =
                advice::other_owner(path.as_ref()).map_or_else(String::new, |it| format!(". Also, {it}"));
            return Err(format!(
                "{path} has mode {mode:04o}, so other users can read or change it; run chmod 600 or 640{owner}"
            ));
        }
        Ok(bytes)
    }

    fn blocks(&mut self, path: &str) -> Result<Vec<Block>, String> {
        let lines = text::lines(path, self.read(path)?.0.expose());
        Ok(pem::blocks(
            &lines.map_err(|not_text| not_text + ". Convert DER or PKCS#12 to PEM with `openssl`")?,
        ))
    }

    fn certificates(&mut self, path: &str) -> Result<Vec<Certificate>, String> {
        let mut certificates = Vec::new();
        for block in self.blocks(path)? {
            let source = format!("{path}:{}", block.line);
            match block.label.as_str() {
                "CERTIFICATE" => {
                    let der = block.decode().map_err(|why| format!("{source}: {why}"))?;
                    certificates.push(Certificate::new(der, source));
                }
                label if label.ends_with("PRIVATE KEY") || label.ends_with("PARAMETERS") => {}
                "" => self
                    .warnings
                    .push(format!("{source}: skipped a block without a valid BEGIN line; repair it")),
                label => {
                    self.warnings.push(format!("{source}: skipped a {label} block; only CERTIFICATE is used"))
                }
            }
        }
        if certificates.is_empty() {
            return Err(format!(
                "{path} has no PEM certificate; convert DER or a TRUSTED CERTIFICATE with `openssl x509`"
            ));
        }
        Ok(certificates)
    }

    /// Loads the certificates in a file as trusted CAs.
    pub(crate) fn authorities(&mut self, path: &str) -> Result<Arc<Trust>, String> {
        let trust = Arc::new(Trust::new(self.certificates(path)?)?);
        self.certificates.trust = Some(Arc::clone(&trust));
        Ok(trust)
    }

    /// Like [`Reader::identity`], but returns `None` if no certificate is configured.
    pub(crate) fn optional_identity(&mut self, files: &TlsFiles) -> Result<Option<CertifiedKey>, String> {
        (!files.certificate.is_empty()).then(|| self.identity(files)).transpose()
    }

    /// Loads a certificate chain and its matching private key.
    pub(super) fn identity(&mut self, files: &TlsFiles) -> Result<CertifiedKey, String> {
        let TlsFiles { certificate: certificate_path, key: key_path, key_password, .. } = files;
        let chain = self.certificates(certificate_path)?;
        let blocks = self.blocks(key_path)?;
        let block = blocks.iter().find(|block| block.label.ends_with("PRIVATE KEY"));
        let block = block.ok_or_else(|| format!("{key_path} has no PEM private key; {CONVERT_HINT}"))?;
        let key = self.private_key(block, key_password.expose()).and_then(signing_key);
        let key = key.map_err(|why| format!("cannot use the key at {key_path}:{}: {why}", block.line))?;
        let leaf = chain.first().and_then(|leaf| leaf.parsed.as_ref());
        let leaf = leaf.ok_or_else(|| format!("cannot parse the first certificate in {certificate_path}"))?;
        if leaf.tbs_certificate().subject_public_key_info().to_der().ok().as_deref()
            != key.public_key().as_deref()
        {
            return Err(format!(
                "the key in {key_path} does not match the first certificate in {certificate_path}"
            ));
        }
        let identity =
            CertifiedKey::new(chain.iter().map(|certificate| certificate.der.clone()).collect(), key);
        self.certificates.chain = chain;
        Ok(identity)
    }

    fn private_key(&mut self, block: &Block, password: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
        if block.has_encryption_headers() {
            return Err(format!("it uses OpenSSL's traditional encryption; {CONVERT_HINT}"));
        }
        let der = block.decode()?;
        let key = match block.label.as_str() {
            "ENCRYPTED PRIVATE KEY" => return decrypt(&der, password),
            "PRIVATE KEY" => PrivateKeyDer::Pkcs8(der.into()),
            "RSA PRIVATE KEY" => PrivateKeyDer::Pkcs1(der.into()),
            "EC PRIVATE KEY" => PrivateKeyDer::Sec1(der.into()),
            _ => return Err(format!("it is not PKCS#8, PKCS#1 or SEC1; {CONVERT_HINT}")),
        };
        if !password.is_empty() {
            self.warnings.push("keyPassword is ignored: its key is not encrypted".to_owned());
        }
        Ok(key)
    }
}

/// Reads a credential file, and returns its contents and mode.
pub(crate) fn read(path: &str) -> Result<Content, String> {
    let read = || {
        let file = std::fs::File::open(path)?;
        let mode = file.metadata()?.permissions().mode() & 0o7777;
        Ok((Secret::new(text::read_bounded(file, CREDENTIALS_FILE_BYTES_MAX)?), mode))
    };
    read().map_err(|error: io::Error| advice::unreadable(path.as_ref(), &error))
}

fn decrypt(der: &[u8], password: &[u8]) -> Result<PrivateKeyDer<'static>, String> {
    if password.is_empty() {
        return Err("it is encrypted, and no keyPassword is set".to_owned());
    }
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(der).ok();
    let encrypted = encrypted.filter(|key| key.encryption_algorithm.pbes2().is_some());
    let encrypted = encrypted.ok_or_else(|| format!("its encryption is not supported; {CONVERT_HINT}"))?;
    let plain = encrypted.decrypt(password).map_err(|_| "keyPassword is wrong".to_owned())?;
    Ok(PrivateKeyDer::Pkcs8(plain.as_bytes().to_vec().into()))
}

#[cfg(test)]
mod tests;
