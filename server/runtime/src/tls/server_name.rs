//! Accepts clients whose server name (SNI) is no host name, such as `HOST:PORT`. The server has no
//! use for the name, and OpenSSL ignores it, but rustls refuses it. From its version 0.24 on that is
//! an option, which will replace this module.
//!
//! rustls gets the ClientHello with an unknown type in place of that extension's, and skips it.
//!
//! Invariant: hashes and signatures cover the bytes that the client has sent, as they get the
//! [`original`]. So the handshake is protected as any other.

use std::borrow::Cow;

use rustls::crypto::CipherSuiteCommon;
use rustls::crypto::hash::{Context, Hash, HashAlgorithm, Output};
use rustls::pki_types::ServerName;
use rustls::{SupportedCipherSuite, Tls12CipherSuite, Tls13CipherSuite};

const SERVER_NAME: [u8; 2] = [0, 0];

/// A type of extension from the range for private use.
const HIDDEN: [u8; 2] = [0xff, 0xda];

const HANDSHAKE_RECORD: u8 = 22;
const CLIENT_HELLO: u8 = 1;

/// The offset after the field at `at`, which begins with its length in `width` bytes.
fn end_of_field(bytes: &[u8], at: usize, width: usize) -> Option<usize> {
    let length = bytes
        .get(at..at + width)?
        .iter()
        .fold(0, |sum, byte| sum << 8 | usize::from(*byte));
    Some(at + width + length)
}

/// The offset of an extension of this type with an invalid name, if `messages` begin with a ClientHello.
fn find(messages: &[u8], kind: [u8; 2]) -> Option<usize> {
    /// After type, length, version and random bytes.
    const SESSION_ID: usize = 38;
    let end = end_of_field(messages, 1, 3).filter(|_| messages[0] == CLIENT_HELLO)?;
    let hello = messages.get(..end).unwrap_or(messages);
    // Session ID, cipher suites and compression methods precede the length of the extensions.
    let mut at = 2 + [1, 2, 1]
        .into_iter()
        .try_fold(SESSION_ID, |at, width| end_of_field(hello, at, width))?;
    while hello.get(at..at + 2)? != kind {
        at = end_of_field(hello, at + 2, 2)?;
    }
    let name = hello.get(at + 9..end_of_field(hello, at + 2, 2)?)?;
    ServerName::try_from(name).is_err().then_some(at)
}

/// Hides invalid names in the records that a server has received during its handshake.
pub(super) fn hide(mut records: &mut [u8]) {
    while let Some((record, rest)) =
        end_of_field(records, 3, 2).and_then(|end| records.split_at_mut_checked(end))
    {
        if let [HANDSHAKE_RECORD, _, _, _, _, messages @ ..] = record
            && let Some(at) = find(messages, SERVER_NAME)
        {
            messages[at..at + 2].copy_from_slice(&HIDDEN);
        }
        records = rest;
    }
}

/// Messages of a handshake as they were sent.
pub fn original(messages: &[u8]) -> Cow<'_, [u8]> {
    let mut messages = Cow::Borrowed(messages);
    if let Some(at) = find(&messages, HIDDEN) {
        messages.to_mut()[at..at + 2].copy_from_slice(&SERVER_NAME);
    }
    messages
}

/// A hash function or its state, which takes the [`original`] of its input.
struct Restoring<T>(T);

impl Hash for Restoring<&'static dyn Hash> {
    fn start(&self) -> Box<dyn Context> {
        Box::new(Restoring(self.0.start()))
    }

    fn hash(&self, data: &[u8]) -> Output {
        self.0.hash(&original(data))
    }

    fn output_len(&self) -> usize {
        self.0.output_len()
    }

    fn algorithm(&self) -> HashAlgorithm {
        self.0.algorithm()
    }
}

impl Context for Restoring<Box<dyn Context>> {
    fn fork_finish(&self) -> Output {
        self.0.fork_finish()
    }

    fn fork(&self) -> Box<dyn Context> {
        Box::new(Restoring(self.0.fork()))
    }

    fn finish(self: Box<Self>) -> Output {
        self.0.finish()
    }

    fn update(&mut self, data: &[u8]) {
        self.0.update(&original(data));
    }
}

/// The same cipher suite, hashing the [`original`] messages. It is never freed, so call this once.
pub fn restoring(suite: &SupportedCipherSuite) -> SupportedCipherSuite {
    let common = |it: &CipherSuiteCommon| CipherSuiteCommon {
        hash_provider: Box::leak(Box::new(Restoring(it.hash_provider))),
        ..*it
    };
    match *suite {
        SupportedCipherSuite::Tls12(it) => {
            SupportedCipherSuite::Tls12(Box::leak(Box::new(Tls12CipherSuite {
                common: common(&it.common),
                ..*it
            })))
        }
        SupportedCipherSuite::Tls13(it) => {
            SupportedCipherSuite::Tls13(Box::leak(Box::new(Tls13CipherSuite {
                common: common(&it.common),
                ..*it
            })))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn record_with(name: &str) -> Vec<u8> {
        let field =
            |head: &[u8], body: &[u8]| [head, &(body.len() as u16).to_be_bytes(), body].concat();
        let extension = field(&SERVER_NAME, &field(&[], &field(&[0], name.as_bytes())));
        let hello = field(&[0; 38], &[field(&[0, 5], b"other"), extension].concat());
        field(
            &[HANDSHAKE_RECORD, 3, 1],
            &field(&[CLIENT_HELLO, 0], &hello),
        )
    }

    proptest! {
        #[test]
        fn only_invalid_names_are_hidden_and_all_is_restored(port in "(:[0-9]{1,5})?", damage: Option<(prop::sample::Index, u8)>) {
            let mut sent = record_with(&format!("cache.test{port}"));
            if let Some((at, byte)) = damage { *at.get_mut(&mut sent) = byte; }
            let mut seen = sent.clone();
            hide(&mut seen);
            prop_assert_eq!(original(&seen[5..]), &sent[5..]);
            prop_assert!(damage.is_some() || (seen == sent) == port.is_empty());
        }
    }
}
