//! Decides whether a peer's certificate is trusted.
//!
//! webpki checks chains. It refuses two kinds of leaves that OpenSSL accepts and many Redis installations have: version 1, and
//! certificates of a CA. These are accepted if a trusted CA has signed them directly, or if they are trusted themselves.
//!
//! As with OpenSSL, a trusted certificate counts only while it is valid, and vouches for others only if it is a CA.

use std::ops::RangeInclusive;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer,
    TrustAnchor, UnixTime,
};
use rustls::server::ParsedCertificate;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, OtherError, SignatureScheme,
};
use webpki::{EndEntityCert, KeyUsage, RawPublicKeyEntity};

use super::certificate::{Certificate, Role};

/// The certificates of `tls-ca-cert-file` and `tls-ca-cert-dir`.
#[derive(Debug)]
pub(super) struct Trust {
    trusted: Vec<Trusted>,
    algorithms: WebPkiSupportedAlgorithms,
}

#[derive(Debug)]
struct Trusted {
    der: CertificateDer<'static>,
    validity: RangeInclusive<u64>,
    /// None unless it is a CA.
    anchor: Option<TrustAnchor<'static>>,
}

impl Trust {
    /// Trusts nothing yet.
    pub(super) fn new(algorithms: WebPkiSupportedAlgorithms) -> Self {
        Trust {
            trusted: Vec::new(),
            algorithms,
        }
    }

    /// Trusts a certificate. None if it can't be parsed.
    pub(super) fn add(&mut self, der: CertificateDer<'static>) -> Option<()> {
        let parsed = Certificate::parse(&der)?;
        let anchor = webpki::anchor_from_trusted_cert(&der).ok()?;
        let anchor = parsed.is_authority().then(|| anchor.to_owned());
        let validity = parsed.validity.clone();
        self.trusted.push(Trusted {
            der,
            validity,
            anchor,
        });
        Some(())
    }

    /// Time at which the CA with this name expires, in seconds since 1970; without such a CA, the last of all.
    pub(super) fn expiry(&self, name: &[u8]) -> Option<u64> {
        let has_name = |it: &Trusted| it.anchor.as_ref().is_some_and(|it| *it.subject == *name);
        let ends = self
            .trusted
            .iter()
            .map(|it| (has_name(it), *it.validity.end()));
        ends.max().map(|(_, end)| end)
    }

    fn verify(
        &self,
        leaf: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        role: Role,
        now: UnixTime,
    ) -> Result<(), CertificateError> {
        let parsed = Certificate::parse(leaf).ok_or(CertificateError::BadEncoding)?;
        check_leaf(&parsed, role, now)?;
        if self.trusted.iter().any(|it| it.der == *leaf) {
            return Ok(());
        }
        let valid = self
            .trusted
            .iter()
            .filter(|it| it.validity.contains(&now.as_secs()));
        let anchors: Vec<_> = valid.filter_map(|it| it.anchor.clone()).collect();
        let usage = match role {
            Role::Server => KeyUsage::server_auth(),
            Role::Client => KeyUsage::client_auth(),
        };
        let verified = EndEntityCert::try_from(leaf).and_then(|leaf| {
            leaf.verify_for_usage(self.algorithms.all, &anchors, chain, now, usage, None, None)
                .map(drop)
        });
        use webpki::Error::{
            CaUsedAsEndEntity, CertExpired, InvalidSignatureForPublicKey, UnknownIssuer,
            UnsupportedCertVersion,
        };
        match verified {
            Ok(()) => Ok(()),
            Err(UnsupportedCertVersion | CaUsedAsEndEntity) => {
                self.verify_directly(&parsed, &anchors)
            }
            Err(UnknownIssuer) => Err(CertificateError::UnknownIssuer),
            Err(CertExpired { .. }) => Err(CertificateError::Expired),
            Err(InvalidSignatureForPublicKey) => Err(CertificateError::BadSignature),
            Err(other) => Err(CertificateError::Other(OtherError(Arc::new(other)))),
        }
    }

    /// Only webpki checks name constraints, so a CA that has some vouches for nothing here.
    fn verify_directly(
        &self,
        leaf: &Certificate<'_>,
        anchors: &[TrustAnchor<'_>],
    ) -> Result<(), CertificateError> {
        let mut failure = CertificateError::UnknownIssuer;
        let mut algorithms = self.algorithms.all.to_vec();
        algorithms.retain(|it| *it.signature_alg_id() == *leaf.algorithm);
        for anchor in anchors {
            if *anchor.subject == *leaf.issuer && anchor.name_constraints.is_none() {
                if has_signed(
                    &webpki::spki_for_anchor(anchor),
                    &algorithms,
                    &leaf.signed,
                    leaf.signature,
                ) {
                    return Ok(());
                }
                failure = CertificateError::BadSignature;
            }
        }
        Err(failure)
    }

    /// Checks that the peer has the key of its certificate, in TLS 1.2. The function of rustls can't read version 1.
    fn verify_key_12(
        &self,
        message: &[u8],
        leaf: &[u8],
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let found = self
            .algorithms
            .mapping
            .iter()
            .find(|(scheme, _)| *scheme == signed.scheme);
        let algorithms = found.map_or(&[][..], |(_, algorithms)| algorithms);
        match has_signed(&key_of(leaf)?, algorithms, message, signed.signature()) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    /// The same in TLS 1.3.
    fn verify_key_13(
        &self,
        message: &[u8],
        leaf: &[u8],
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature_with_raw_key(message, &key_of(leaf)?, signed, &self.algorithms)
    }
}

/// The checks that need no issuer.
fn check_leaf(leaf: &Certificate<'_>, role: Role, now: UnixTime) -> Result<(), CertificateError> {
    match now.as_secs() {
        now if now < *leaf.validity.start() => Err(CertificateError::NotValidYet),
        now if now > *leaf.validity.end() => Err(CertificateError::Expired),
        _ if !leaf.allows(role) => Err(CertificateError::InvalidPurpose),
        _ if leaf.has_unknown_critical_extension() => {
            Err(CertificateError::UnhandledCriticalExtension)
        }
        _ => Ok(()),
    }
}

fn key_of(leaf: &[u8]) -> Result<SubjectPublicKeyInfoDer<'static>, CertificateError> {
    Certificate::parse(leaf)
        .map(|it| it.key)
        .ok_or(CertificateError::BadEncoding)
}

/// True if the signature is valid with one of the algorithms.
fn has_signed(
    key: &SubjectPublicKeyInfoDer<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    RawPublicKeyEntity::try_from(key).is_ok_and(|key| {
        algorithms
            .iter()
            .any(|it| key.verify_signature(*it, message, signature).is_ok())
    })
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
            self.trust.verify_key_12(message, leaf, signed)
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            leaf: &CertificateDer<'_>,
            signed: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, Error> {
            self.trust.verify_key_13(message, leaf, signed)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            self.trust.algorithms.supported_schemes()
        }
    };
}

/// Verifies the peers that connect to this server.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    pub(super) trust: Arc<Trust>,
    pub(super) requires_certificate: bool,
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
        self.trust.verify(leaf, chain, Role::Client, now)?;
        Ok(ClientCertVerified::assertion())
    }
}

/// Verifies the servers to which this one connects.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    pub(super) trust: Arc<Trust>,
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
        self.trust.verify(leaf, chain, Role::Server, now)?;
        if self.checks_name {
            // Version 1 has no place for names.
            let parsed =
                ParsedCertificate::try_from(leaf).or(Err(CertificateError::NotValidForName))?;
            verify_server_name(&parsed, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }
}
