//! Answers the two questions of rustls about a peer: is its chain trusted, and does it have the key?

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};
use webpki::RawPublicKeyEntity;

use super::resumption::Resumable;
use super::trust::Trust;
use super::x509::{Certificate, Role};
use runtime::tls::server_name;

fn parse(der: &[u8]) -> Result<Certificate, CertificateError> {
    Certificate::from_der(der).ok_or(CertificateError::BadEncoding)
}

fn parse_all(chain: &[CertificateDer<'_>]) -> Result<Vec<Certificate>, CertificateError> {
    chain.iter().map(|der| parse(der)).collect()
}

/// Signatures are checked with the bare key, as rustls can't parse every valid certificate.
fn key_of(leaf: &[u8]) -> Result<SubjectPublicKeyInfoDer<'static>, CertificateError> {
    parse(leaf)?.key().ok_or(CertificateError::BadEncoding)
}

/// In TLS 1.2 a scheme does not name its curve, so it stands for several algorithms.
fn verify_tls12_signature_with_raw_key(
    message: &[u8],
    key: &SubjectPublicKeyInfoDer<'_>,
    signed: &DigitallySignedStruct,
    supported: &WebPkiSupportedAlgorithms,
) -> Result<HandshakeSignatureValid, Error> {
    let key = RawPublicKeyEntity::try_from(key).or(Err(CertificateError::BadEncoding))?;
    let schemes = supported.mapping.iter().filter(|it| it.0 == signed.scheme);
    let mut algorithms = schemes.flat_map(|it| it.1);
    match algorithms.any(|it| {
        key.verify_signature(*it, &server_name::original(message), signed.signature())
            .is_ok()
    }) {
        true => Ok(HandshakeSignatureValid::assertion()),
        false => Err(CertificateError::BadSignature.into()),
    }
}

/// The methods that both traits of rustls have.
macro_rules! verify_keys {
    () => {
        fn verify_tls12_signature(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls12_signature_with_raw_key(message, &key_of(leaf)?, signed, &self.algorithms)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            verify_tls13_signature_with_raw_key(message, &key_of(leaf)?, signed, &self.algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.algorithms.supported_schemes()
        }
    };
}

/// Verifies the peers that connect to this server.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub(super) trust: Arc<Trust>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    pub(super) requires_certificate: bool,
    pub(super) session: Option<Arc<Resumable>>,
}

impl ClientCertVerifier for ClientVerifier {
    verify_keys!();

    fn client_auth_mandatory(&self) -> bool {
        self.requires_certificate
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let now = now.as_secs() as i64;
        let expiry = self
            .trust
            .verify(&parse(leaf)?, &parse_all(chain)?, Role::Client, now)?;
        if let Some(session) = &self.session {
            session.end_within(expiry - now - 1);
        }
        Ok(ClientCertVerified::assertion())
    }
}

/// Verifies the servers to which this one connects.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub(super) trust: Arc<Trust>,
    pub(super) algorithms: WebPkiSupportedAlgorithms,
    pub(super) checks_name: bool,
}

impl ServerCertVerifier for ServerVerifier {
    verify_keys!();

    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _stapled: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let (leaf, now) = (parse(leaf)?, now.as_secs() as i64);
        self.trust
            .verify(&leaf, &parse_all(chain)?, Role::Server, now)?;
        if self.checks_name && !leaf.has_name(name) {
            return Err(CertificateError::NotValidForName.into());
        }
        Ok(ServerCertVerified::assertion())
    }
}
