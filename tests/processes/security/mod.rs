//! TLS, secrets, tokens and roles on the three ports.

mod acl_modes;
mod audit;
mod clients;
mod handshakes;
mod http;
mod lagging;
mod lockouts;
mod notices;
mod operators;
mod peers;
mod roles;
mod rotation;
mod secrets;
mod tls;

use crate::client::Client;
use crate::operator::until_exits;
use crate::process::{Node, failure_of};
use raft_namesrv::test_kit::access::signature;
use raft_namesrv::test_kit::wire::RemotingCommand;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};
use std::path::Path;
use storage::user::Secret;

/// A test's temporary directory.
#[derive(Clone, Copy)]
pub(crate) struct Files<'a>(pub(crate) &'a Path);

impl Files<'_> {
    fn path(self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    /// Atomically replaces a file with one of mode 600, and returns its path.
    pub(crate) fn write(self, name: &str, text: &str) -> String {
        let file = tempfile::NamedTempFile::new_in(self.0).unwrap();
        std::fs::write(&file, text).unwrap();
        file.persist(self.path(name)).unwrap();
        self.path(name)
    }

    /// Starts a single node.
    fn node(self, flags: &str) -> Node {
        Node::start(&self.0.join("data"), &words(flags))
    }

    /// Returns the error of a node that must fail to start.
    fn refusal(self, flags: &str) -> String {
        let (code, text) =
            failure_of(&words(&format!("serve --data {} --listen 127.0.0.1:0 {flags}", self.path("data"))));
        assert_eq!(code, 1, "{flags}: {text}");
        text
    }

    /// Adds a user named after its role.
    fn add_user(self, node: &Node, role: &str) {
        let file = self.write(role, &format!("sesame-{role}\n"));
        until_exits(
            0,
            &format!("users put {role} --role {role} --secret-from {file} --http {}", node.http()),
        );
    }
}

fn words(text: &str) -> Vec<&str> {
    text.split_whitespace().collect()
}

fn signed(command: RemotingCommand, role: &str) -> RemotingCommand {
    signature::sign(command, role, &Secret::new(format!("sesame-{role}")))
}

fn connect(node: &Node) -> Client {
    Client::connect(node.address).unwrap()
}

/// The flags for a RocketMQ port whose certificate and key are in one file.
fn server_flags(file: &str) -> String {
    format!("-Dtls.test.mode.enable=false -Dtls.server.certPath={file} -Dtls.server.keyPath={file}")
}

pub(crate) struct Authority(pub(crate) CertifiedIssuer<'static, KeyPair>);

impl Authority {
    pub(crate) fn new() -> Self {
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.distinguished_name.push(DnType::CommonName, "authority");
        Self(CertifiedIssuer::self_signed(parameters, KeyPair::generate().unwrap()).unwrap())
    }

    /// Issues a certificate, and returns it with its key as one PEM string.
    pub(crate) fn issue(&self, host: &str) -> String {
        self.issue_until(host, 2200)
    }

    fn issue_until(&self, host: &str, year: i32) -> String {
        self.issue_with(host, |own| own.not_after = rcgen::date_time_ymd(year, 1, 1))
    }

    fn issue_with(&self, host: &str, change: impl FnOnce(&mut CertificateParams)) -> String {
        let mut parameters = CertificateParams::new([host.to_owned()]).unwrap();
        let key = KeyPair::generate().unwrap();
        change(&mut parameters);
        parameters.signed_by(&key, &self.0).unwrap().pem() + &key.serialize_pem()
    }

    /// Builds a client that trusts this CA, and presents a certificate unless `identity` is empty.
    fn client(&self, identity: &str) -> ClientConfig {
        let mut roots = RootCertStore::empty();
        roots.add(self.0.der().clone()).unwrap();
        let builder = ClientConfig::builder_with_provider(raft_namesrv::test_kit::credentials::provider())
            .with_safe_default_protocol_versions();
        let builder = builder.unwrap().with_root_certificates(roots);
        let pem = identity.as_bytes();
        match CertificateDer::from_pem_slice(pem) {
            Ok(own) => {
                builder.with_client_auth_cert(vec![own], PrivateKeyDer::from_pem_slice(pem).unwrap()).unwrap()
            }
            Err(_) => builder.with_no_client_auth(),
        }
    }
}
