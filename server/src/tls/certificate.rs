//! The fields of an X.509 certificate that webpki does not show, or does not read at all in version 1.
//!
//! ```text
//!   Certificate   SEQUENCE { signed part, algorithm, signature }
//!   signed part   SEQUENCE { [0] version?, serial, algorithm, issuer, validity, subject, key, [1]?, [2]?, [3] extensions? }
//!   extension     SEQUENCE { identifier, is critical?, OCTET STRING }
//! ```

use std::ops::RangeInclusive;

use pkcs8::der::asn1::{AnyRef, BitStringRef, GeneralizedTime, UtcTime};
use pkcs8::der::{Decode, Encode, Reader, SliceReader, Tag, Tagged};
use rustls::pki_types::SubjectPublicKeyInfoDer;

/// Object identifiers of extensions, encoded.
const KEY_USAGE: &[u8] = &[85, 29, 15];
const ALTERNATIVE_NAMES: &[u8] = &[85, 29, 17];
const BASIC_CONSTRAINTS: &[u8] = &[85, 29, 19];
const EXTENDED_KEY_USAGE: &[u8] = &[85, 29, 37];

/// The side of a connection that shows a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Server,
    Client,
}

impl Role {
    /// Object identifier of serverAuth or clientAuth, encoded.
    fn purpose(self) -> &'static [u8] {
        match self {
            Role::Server => &[43, 6, 1, 5, 5, 7, 3, 1],
            Role::Client => &[43, 6, 1, 5, 5, 7, 3, 2],
        }
    }
}

/// A parsed certificate. Names and the algorithm are the contents of their sequences, as webpki has them.
pub(super) struct Certificate<'a> {
    pub(super) signed: Vec<u8>,
    pub(super) algorithm: &'a [u8],
    pub(super) signature: &'a [u8],
    pub(super) issuer: &'a [u8],
    pub(super) subject: &'a [u8],
    /// Seconds since 1970.
    pub(super) validity: RangeInclusive<u64>,
    pub(super) key: SubjectPublicKeyInfoDer<'static>,
    extensions: Vec<Extension<'a>>,
}

struct Extension<'a> {
    identifier: &'a [u8],
    is_critical: bool,
    value: &'a [u8],
}

impl<'a> Certificate<'a> {
    /// Parses a certificate of any version.
    pub(super) fn parse(der: &'a [u8]) -> Option<Self> {
        let [signed, algorithm, signature] = sequence(der)?[..] else {
            return None;
        };
        let fields = elements(signed)?;
        let has_version = fields.first()?.tag().is_context_specific();
        let [
            _,
            signed_algorithm,
            issuer,
            validity,
            subject,
            key,
            ref optional @ ..,
        ] = fields[has_version.into()..]
        else {
            return None;
        };
        let [from, until] = elements(validity)?[..] else {
            return None;
        };
        let extensions = optional.iter().find(|it| it.tag().number().value() == 3);
        let extensions = extensions.map_or(Some(Vec::new()), |it| sequence(it.value()))?;
        Some(Certificate {
            signed: signed.to_der().ok()?,
            algorithm: (algorithm == signed_algorithm).then_some(algorithm.value())?,
            signature: BitStringRef::try_from(signature).ok()?.as_bytes()?,
            issuer: issuer.value(),
            subject: subject.value(),
            validity: seconds(from)?..=seconds(until)?,
            key: key.to_der().ok()?.into(),
            extensions: extensions
                .into_iter()
                .map(Extension::parse)
                .collect::<Option<_>>()?,
        })
    }

    /// True if it may sign other certificates. Old roots don't say so.
    pub(super) fn is_authority(&self) -> bool {
        match self.extension(BASIC_CONSTRAINTS) {
            Some(fields) => fields.first().is_some_and(|flag| is_true(*flag)),
            None => self.issuer == self.subject,
        }
    }

    /// True unless it is limited to other purposes.
    pub(super) fn allows(&self, role: Role) -> bool {
        let purposes = self.extension(EXTENDED_KEY_USAGE);
        purposes.is_none_or(|all| all.iter().any(|it| it.value() == role.purpose()))
    }

    /// True if its issuer forbids to accept it without understanding more than this file does.
    pub(super) fn has_unknown_critical_extension(&self) -> bool {
        let known = [
            KEY_USAGE,
            ALTERNATIVE_NAMES,
            BASIC_CONSTRAINTS,
            EXTENDED_KEY_USAGE,
        ];
        self.extensions
            .iter()
            .any(|it| it.is_critical && !known.contains(&it.identifier))
    }

    /// The elements of an extension that is a sequence. A malformed one has none, so it grants nothing.
    fn extension(&self, identifier: &[u8]) -> Option<Vec<AnyRef<'a>>> {
        let found = self
            .extensions
            .iter()
            .find(|it| it.identifier == identifier)?;
        Some(sequence(found.value).unwrap_or_default())
    }
}

impl<'a> Extension<'a> {
    fn parse(extension: AnyRef<'a>) -> Option<Self> {
        let [identifier, ref flag @ .., value] = elements(extension)?[..] else {
            return None;
        };
        Some(Extension {
            identifier: identifier.value(),
            is_critical: flag.iter().copied().any(is_true),
            value: value.value(),
        })
    }
}

fn is_true(flag: AnyRef<'_>) -> bool {
    flag.tag() == Tag::Boolean && flag.value() != [0]
}

fn sequence(der: &[u8]) -> Option<Vec<AnyRef<'_>>> {
    elements(AnyRef::from_der(der).ok()?)
}

fn elements(sequence: AnyRef<'_>) -> Option<Vec<AnyRef<'_>>> {
    sequence.tag().assert_eq(Tag::Sequence).ok()?;
    let mut reader = SliceReader::new(sequence.value()).ok()?;
    std::iter::from_fn(|| (!reader.is_finished()).then(|| AnyRef::decode(&mut reader).ok()))
        .collect()
}

fn seconds(time: AnyRef<'_>) -> Option<u64> {
    let since = match time.tag() {
        Tag::UtcTime => UtcTime::try_from(time).ok()?.to_unix_duration(),
        _ => GeneralizedTime::try_from(time).ok()?.to_unix_duration(),
    };
    Some(since.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn tagged(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
        let content = parts.concat();
        assert!(content.len() < 128, "the length takes one byte");
        [&[tag, content.len() as u8], &content[..]].concat()
    }

    /// A certificate of version 1, or of version 3 with one critical extension.
    fn sample(extension: Option<(&[u8], &[u8])>) -> Vec<u8> {
        let text = |text: &str| tagged(0x30, &[text.as_bytes()]);
        let times = [
            tagged(0x17, &[b"700102000000Z"]),
            tagged(0x18, &[b"20500101000000Z"]),
        ]
        .concat();
        let fields = [
            vec![2, 1, 9],
            text("alg"),
            text("ca"),
            tagged(0x30, &[&times]),
            text("me"),
            text("key"),
        ]
        .concat();
        let signed = match extension {
            None => tagged(0x30, &[&fields]),
            Some((identifier, content)) => {
                let value = tagged(4, &[&tagged(0x30, &[content])]);
                let one = tagged(0x30, &[&tagged(6, &[identifier]), &[1, 1, 255], &value]);
                tagged(
                    0x30,
                    &[
                        &[0xa0, 3, 2, 1, 2],
                        &fields,
                        &tagged(0xa3, &[&tagged(0x30, &[&one])]),
                    ],
                )
            }
        };
        tagged(0x30, &[&signed, &text("alg"), &[3, 2, 0, 7]])
    }

    #[test]
    fn version_1_has_its_fields_and_no_limits() {
        let der = sample(None);
        let parsed = Certificate::parse(&der).unwrap();
        assert_eq!(
            [parsed.issuer, parsed.subject, parsed.signature],
            [&b"ca"[..], b"me", &[7]]
        );
        assert_eq!(parsed.validity, 86_400..=2_524_608_000);
        assert!(parsed.allows(Role::Client) && !parsed.is_authority());
    }

    #[test]
    fn extensions_limit_a_certificate() {
        let facts = |identifier, content: &[u8]| {
            let der = sample(Some((identifier, content)));
            let it = Certificate::parse(&der).unwrap();
            [
                it.is_authority(),
                it.allows(Role::Server),
                it.allows(Role::Client),
                it.has_unknown_critical_extension(),
            ]
        };
        assert_eq!(
            facts(BASIC_CONSTRAINTS, &[1, 1, 255]),
            [true, true, true, false]
        );
        assert_eq!(facts(BASIC_CONSTRAINTS, &[]), [false, true, true, false]);
        assert_eq!(
            facts(EXTENDED_KEY_USAGE, &tagged(6, &[Role::Server.purpose()])),
            [false, true, false, false]
        );
        assert_eq!(facts(EXTENDED_KEY_USAGE, &[6]), [false; 4]);
        assert_eq!(facts(&[85, 29, 99], &[]), [false, true, true, true]);
    }

    proptest! {
        #[test]
        fn a_damaged_certificate_is_refused_or_its_signed_part_is_what_was_received(
            changes in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4),
        ) {
            let mut der = sample(Some((BASIC_CONSTRAINTS, &[1, 1, 255])));
            for (place, byte) in changes {
                *place.get_mut(&mut der) = byte;
            }
            if let Some(parsed) = Certificate::parse(&der) {
                prop_assert!(der[2..].starts_with(&parsed.signed));
                prop_assert!(!parsed.is_authority() || !parsed.has_unknown_critical_extension());
            }
        }
    }
}
