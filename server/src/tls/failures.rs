//! The reasons why TLS fails with a peer, as the log states them.

use std::fmt::Display;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustls::{AlertDescription, CertificateError, Error, InvalidMessage, PeerMisbehaved};

/// Time in which the same failure of the same host is a warning only once. Peers try again many times a second.
const PERIOD: Duration = Duration::from_secs(60);
/// Largest number of warnings in that time.
const MOST: usize = 64;

/// The recent warnings.
#[derive(Default)]
pub(crate) struct FailureLog(Mutex<Vec<(String, Instant)>>);

impl FailureLog {
    /// Logs a failure as a warning, and its repetitions at the level `verbose`. `doing` ends before the peer's address.
    pub(crate) fn report(&self, doing: &str, peer: impl Display, why: &str) {
        let line = format!("Error {doing} {peer}: {why}");
        match self.is_news(&line) {
            true => tracing::warn!("{line}"),
            false => tracing::debug!("{line}"),
        }
    }

    fn is_news(&self, line: &str) -> bool {
        let mut recent = self.0.lock();
        recent.retain(|(_, at)| at.elapsed() < PERIOD);
        let is_news = recent.len() < MOST && recent.iter().all(|(logged, _)| logged != line);
        if is_news {
            recent.push((line.to_owned(), Instant::now()));
        }
        is_news
    }
}

/// Describes a failure for an operator, with the remedy where there is one.
pub(crate) fn explain(error: &Error) -> String {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeated_and_countless_failures_do_not_fill_the_log() {
        let log = FailureLog::default();
        assert!(log.is_news("0") && !log.is_news("0"));
        assert_eq!(
            (0..1000).filter(|it| log.is_news(&it.to_string())).count(),
            MOST - 1
        );
    }
}
