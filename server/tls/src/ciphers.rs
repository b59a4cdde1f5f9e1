//! Versions and cipher suites, from the names that OpenSSL has for them.

use engine::ordered::ColdSort;
use rustls::crypto::aws_lc_rs::{cipher_suite, default_provider, kx_group};
use rustls::crypto::{CipherSuiteCommon, CryptoProvider};
use rustls::version::{TLS12, TLS13};
use rustls::{SupportedCipherSuite, SupportedProtocolVersion, Tls12CipherSuite};

use config::topic::tls::Tls;
use config::value::Text;
use runtime::tls::server_name;
use rustls::crypto::aws_lc_rs::ALL_CIPHER_SUITES;
use std::sync::LazyLock;

/// The suites of TLS 1.3, in OpenSSL's order.
static SUITES_13: [(&str, &SupportedCipherSuite); 3] = [
    (
        "TLS_AES_256_GCM_SHA384",
        &cipher_suite::TLS13_AES_256_GCM_SHA384,
    ),
    (
        "TLS_CHACHA20_POLY1305_SHA256",
        &cipher_suite::TLS13_CHACHA20_POLY1305_SHA256,
    ),
    (
        "TLS_AES_128_GCM_SHA256",
        &cipher_suite::TLS13_AES_128_GCM_SHA256,
    ),
];

/// The suites of TLS 1.2, in OpenSSL's order.
static SUITES_12: LazyLock<[(&str, SupportedCipherSuite); 6]> = LazyLock::new(|| {
    [
        (
            "ECDHE-ECDSA-AES256-GCM-SHA384",
            cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
        ),
        (
            "ECDHE-RSA-AES256-GCM-SHA384",
            cipher_suite::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
        ),
        (
            "ECDHE-ECDSA-CHACHA20-POLY1305",
            cipher_suite::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256,
        ),
        (
            "ECDHE-RSA-CHACHA20-POLY1305",
            cipher_suite::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
        ),
        (
            "ECDHE-ECDSA-AES128-GCM-SHA256",
            cipher_suite::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,
        ),
        (
            "ECDHE-RSA-AES128-GCM-SHA256",
            cipher_suite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
        ),
    ]
    .map(|(name, suite)| (name, without_record_limit(suite)))
});

/// TLS 1.2 can't change its keys, so rustls would close a connection after 2^24 records, which a busy client receives within an
/// hour. OpenSSL has no such limit.
fn without_record_limit(suite: SupportedCipherSuite) -> SupportedCipherSuite {
    let SupportedCipherSuite::Tls12(suite) = suite else {
        return suite;
    };
    let common = CipherSuiteCommon {
        confidentiality_limit: u64::MAX,
        ..suite.common
    };
    SupportedCipherSuite::Tls12(Box::leak(Box::new(Tls12CipherSuite { common, ..*suite })))
}

/// The versions of `tls-protocols`.
///
/// # Errors
/// A name is unknown, or all are obsolete.
pub(super) fn versions(settings: &Tls) -> Result<Vec<&'static SupportedProtocolVersion>, String> {
    let Some(list) = settings.protocols.as_ref().map(Text::to_string) else {
        return Ok(vec![&TLS12, &TLS13]);
    };
    let invalid =
        || format!("Invalid tls-protocols specified: {list}. Use TLSv1.2, TLSv1.3 or both.");
    let mut versions = Vec::new();
    for name in list.split_whitespace() {
        match name.to_ascii_lowercase().as_str() {
            "tlsv1.2" => versions.push(&TLS12),
            "tlsv1.3" => versions.push(&TLS13),
            "tlsv1" | "tlsv1.1" => {
                tracing::warn!("tls-protocols: {name} is obsolete, and not offered")
            }
            _ => return Err(invalid()),
        }
    }
    Some(versions)
        .filter(|it| !it.is_empty())
        .ok_or_else(invalid)
}

/// The cryptography, with the suites of `tls-ciphersuites` and `tls-ciphers`.
///
/// # Errors
/// No suite is left for one of the `versions`.
pub(super) fn provider(
    settings: &Tls,
    versions: &[&SupportedProtocolVersion],
) -> Result<CryptoProvider, String> {
    let names_13 = SUITES_13.map(|(name, _)| name).join(":");
    let list_13 = settings
        .ciphersuites
        .as_ref()
        .map_or(names_13.clone(), Text::to_string);
    let named = list_13
        .split(':')
        .filter_map(|name| SUITES_13.iter().find(|it| it.0 == name.trim()));
    let mut cipher_suites: Vec<_> = named.map(|(_, suite)| **suite).collect();
    if cipher_suites.is_empty() && versions.contains(&&TLS13) {
        return Err(format!(
            "Failed to configure ciphersuites: {list_13}. Supported are {names_13}"
        ));
    }
    let list_12 = settings
        .ciphers
        .as_ref()
        .map_or("DEFAULT".into(), Text::to_string);
    let chosen = choose(&list_12);
    if chosen.is_empty() && versions.contains(&&TLS12) {
        let names = SUITES_12.map(|(name, _)| name).join(":");
        return Err(format!(
            "Failed to configure ciphers: {list_12}. Supported are {names}"
        ));
    }
    cipher_suites.extend(chosen.iter().map(|(_, suite)| suite));
    static RESTORING: LazyLock<Vec<SupportedCipherSuite>> = LazyLock::new(|| {
        ALL_CIPHER_SUITES
            .iter()
            .map(server_name::restoring)
            .collect()
    });
    let restoring = |suite: SupportedCipherSuite| {
        RESTORING
            .iter()
            .copied()
            .find(|it| it.suite() == suite.suite())
    };
    Ok(CryptoProvider {
        cipher_suites: cipher_suites.into_iter().filter_map(restoring).collect(),
        // ML-KEM would make each handshake slower and larger.
        kx_groups: vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1],
        ..default_provider()
    })
}

/// Evaluates a cipher list. A rule adds suites; with `-` it removes them, with `!` for good, and with `+` it moves them to the end.
fn choose(list: &str) -> Vec<(&'static str, SupportedCipherSuite)> {
    let (mut allowed, mut chosen) = (SUITES_12.to_vec(), Vec::new());
    // A command such as `@SECLEVEL=2` needs no separator before it.
    for rule in list.replace('@', ":@").split([':', ',', ';', ' ']) {
        let words = rule.trim_start_matches(['!', '-', '+']);
        let applies = |(name, suite): &(&str, SupportedCipherSuite)| {
            let standard_name = suite.suite().as_str();
            words
                .split('+')
                .all(|word| is_named(name, word) || standard_name == Some(word))
        };
        match rule.chars().next() {
            Some('!') => [&mut allowed, &mut chosen]
                .into_iter()
                .for_each(|suites| suites.retain(|it| !applies(it))),
            Some('-') => chosen.retain(|it| !applies(it)),
            Some('+') => chosen.cold_sort_by_key(applies),
            _ if rule == "@STRENGTH" => {
                chosen.cold_sort_by_key(|(name, _)| name.contains("AES128"))
            }
            _ => {
                let new: Vec<_> = allowed
                    .iter()
                    .filter(|it| applies(it) && !chosen.contains(it))
                    .collect();
                chosen.extend(new);
            }
        }
    }
    chosen
}

/// True if `word` is the name of the suite, or that of a group with it.
fn is_named(suite: &str, word: &str) -> bool {
    match word {
        "ALL" | "DEFAULT" | "HIGH" | "TLSv1.2" | "ECDH" | "ECDHE" | "EECDH" | "kECDHE"
        | "kEECDH" => true,
        "AES" | "AES128" | "AES256" | "CHACHA20" | "ECDSA" => suite.contains(word),
        "AESGCM" | "FIPS" => suite.contains("GCM"),
        "aRSA" | "aECDSA" => suite.contains(&word[1..]),
        _ => suite == word,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn indexes(list: &str) -> Vec<usize> {
        choose(list)
            .iter()
            .filter_map(|suite| SUITES_12.iter().position(|it| it == suite))
            .collect()
    }

    #[test]
    fn lists_have_the_meaning_that_openssl_gives_them() {
        assert_eq!(indexes("DEFAULT:!MEDIUM:!RSA:!SHA256"), [0, 1, 2, 3, 4, 5]);
        assert_eq!(indexes("EECDH+AESGCM+aRSA,CHACHA20"), [1, 5, 2, 3]);
        assert_eq!(indexes("aRSA:-AES256:AES256"), [3, 5, 0, 1]);
        assert_eq!(indexes("ECDSA:+AES256"), [2, 4, 0]);
        assert_eq!(
            indexes("ECDHE-RSA-AES128-GCM-SHA256:aRSA:@STRENGTH"),
            [1, 3, 5]
        );
        assert_eq!(indexes("aRSA@SECLEVEL=2"), [1, 3, 5]);
        assert_eq!(indexes("TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"), [1]);
        assert_eq!(
            indexes("ECDSA:!TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"),
            [0, 2]
        );
        assert_eq!(indexes("AES128-SHA256"), [0; 0]);
    }

    #[test]
    fn tls_12_has_no_limit_of_records() {
        for (name, suite) in *SUITES_12 {
            assert!(
                matches!(suite, SupportedCipherSuite::Tls12(it) if it.common.confidentiality_limit == u64::MAX),
                "{name}"
            );
        }
    }

    proptest! {
        #[test]
        fn a_forbidden_suite_never_returns(rules in "([!+-]?(ALL|AES|aRSA|AES128|.)[:+ ]){0,8}") {
            let mut left = indexes(&format!("ALL:!AES128:{rules}"));
            left.sort_unstable();
            prop_assert!(left.iter().all(|it| *it < 4) && left.is_sorted_by(|a, b| a < b));
        }
    }
}
