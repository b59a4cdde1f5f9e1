//! The reasons why TLS fails with a peer, in words for an operator.

use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, PeerMisbehaved};

/// Converts a failure into an error of I/O, with the text of [`explain`].
pub fn io_error(error: Error) -> io::Error {
    io::Error::other(explain(&error))
}

/// Describes a failure for an operator, with the remedy where there is one.
pub fn explain(error: &Error) -> String {
    use AlertDescription::{
        BadCertificate, CertificateExpired, CertificateRequired, CertificateUnknown, DecryptError,
        UnknownCA, UnsupportedCertificate,
    };
    match error {
        Error::InvalidMessage(
            InvalidMessage::InvalidContentType | InvalidMessage::UnknownProtocolVersion,
        ) => "the peer does not speak TLS".to_owned(),
        Error::NoCertificatesPresented => "the peer has sent no certificate".to_owned(),
        Error::InvalidCertificate(fault) => {
            format!("the peer's certificate {}", explain_certificate(fault))
        }
        Error::AlertReceived(CertificateRequired) => "the peer requires a certificate".to_owned(),
        Error::AlertReceived(
            alert @ (BadCertificate
            | CertificateExpired
            | CertificateUnknown
            | DecryptError
            | UnknownCA
            | UnsupportedCertificate),
        ) => {
            format!("the peer refuses our certificate ({alert:?})")
        }
        Error::PeerMisbehaved(PeerMisbehaved::ServerNameMustContainOneHostName) => {
            "the peer's server name (SNI) is no host name: set it without a port".to_owned()
        }
        Error::PeerIncompatible(why) => {
            format!("no version, cipher or kind of key suits both sides ({why:?})")
        }
        other => format!("TLS has failed: {other}"),
    }
}

fn explain_certificate(fault: &CertificateError) -> String {
    use CertificateError::{
        BadEncoding, BadSignature, Expired, InvalidPurpose, NotValidForName,
        NotValidForNameContext, NotValidYet, Other, UnknownIssuer,
        UnsupportedSignatureAlgorithmContext, UnsupportedSignatureAlgorithmForPublicKeyContext,
    };
    let text = match fault {
        Expired => "has expired",
        NotValidYet => "is not valid yet: compare the clocks",
        UnknownIssuer => {
            "is not signed by a trusted CA that may sign certificates. Show its CA with: openssl x509 -noout -issuer -in FILE"
        }
        BadSignature => {
            "has a wrong signature: it is from another CA of the same name, or uses an unsupported algorithm such as MD5"
        }
        InvalidPurpose => {
            "is not for this side of a connection. Request one with: openssl req -addext extendedKeyUsage=serverAuth,clientAuth -addext keyUsage=digitalSignature"
        }
        NotValidForName | NotValidForNameContext { .. } => {
            "is not for this host name. Request one with: openssl req -addext subjectAltName=DNS:NAME"
        }
        BadEncoding => "is damaged",
        UnsupportedSignatureAlgorithmContext { .. }
        | UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            "has a kind of key that is not supported"
        }
        Other(why) => return format!("is refused because of {why}"),
        other => return format!("is invalid: {other}"),
    };
    text.to_owned()
}
