//! The rules in which OpenSSL 3, and so Redis, differs from AWS-LC, a descendant of OpenSSL 1.
//!
//! Each has a chain in `tests/real/tls_tests/test_chains.py` that gets another verdict without it.

use std::ffi::c_int;
use std::ptr::{null, null_mut};

use aws_lc_sys as lc;

use super::x509::{Certificate, Owned, encoded};

/// Smallest sizes at OpenSSL's default security level 2. AWS-LC has no levels.
const MIN_RSA_BITS: c_int = 2048;
const MIN_CURVE_BITS: c_int = 224;
const MIN_HASH_BYTES: usize = 28;

/// Finds a certificate that must be refused although AWS-LC has verified its chain, and says why.
pub(super) fn find_fault(chain: &[Certificate], now: i64) -> Option<(&Certificate, &'static str)> {
    let mut cas_below = 0;
    for (depth, certificate) in chain.iter().enumerate() {
        // SAFETY: the certificate is valid.
        let path_length = unsafe { lc::X509_get_pathlen(certificate.ptr()) };
        let is_anchor = depth + 1 == chain.len();
        let why = if has_short_key(certificate) {
            "its key is too short: RSA needs 2048 bits"
        } else if !is_anchor && has_weak_hash(certificate) {
            "it is signed with SHA-1 or a weaker hash"
        } else if (0..cas_below).contains(&path_length) {
            // AWS-LC does not apply the limit of a root.
            "path length constraint exceeded"
        } else if is_anchor && !certificate.validity().contains(&now) {
            // Neither library checks the dates of an anchor that is no root.
            "it has expired, or is not valid yet"
        } else {
            cas_below += i64::from(depth > 0 && !certificate.is_self_issued());
            continue;
        };
        return Some((certificate, why));
    }
    None
}

fn has_short_key(certificate: &Certificate) -> bool {
    // SAFETY: the key lives as long as the certificate.
    unsafe {
        let key = lc::X509_get0_pubkey(certificate.ptr());
        key.is_null()
            || match lc::EVP_PKEY_id(key) {
                lc::EVP_PKEY_RSA | lc::EVP_PKEY_RSA_PSS | lc::EVP_PKEY_DSA => {
                    lc::EVP_PKEY_bits(key) < MIN_RSA_BITS
                }
                _ => lc::EVP_PKEY_bits(key) < MIN_CURVE_BITS,
            }
    }
}

fn has_weak_hash(certificate: &Certificate) -> bool {
    let mut hash = lc::NID_undef;
    // SAFETY: the certificate is valid, and descriptions of hashes are static.
    unsafe {
        match lc::X509_get_signature_nid(certificate.ptr()) {
            lc::NID_rsassaPss => hash = hash_of_pss(certificate).unwrap_or(lc::NID_sha1),
            other => _ = lc::OBJ_find_sigid_algs(other, &raw mut hash, null_mut()),
        }
        // Ed25519 names no hash.
        let hash = lc::EVP_get_digestbynid(hash);
        !hash.is_null() && lc::EVP_MD_size(hash) < MIN_HASH_BYTES
    }
}

/// The hash in the parameters of an RSA-PSS signature. None for the default, SHA-1.
fn hash_of_pss(certificate: &Certificate) -> Option<c_int> {
    let (mut kind, mut value) = (0, null());
    // SAFETY: the value of a sequence is a string that lives as long as the certificate.
    unsafe {
        let algorithm = lc::X509_get0_tbs_sigalg(certificate.ptr());
        lc::X509_ALGOR_get0(null_mut(), &raw mut kind, &raw mut value, algorithm);
        let value = (kind == lc::V_ASN1_SEQUENCE).then_some(value.cast::<lc::ASN1_STRING>())?;
        let (mut bytes, len) = (
            lc::ASN1_STRING_get0_data(value),
            lc::ASN1_STRING_length(value),
        );
        let parsed = lc::d2i_RSA_PSS_PARAMS(null_mut(), &raw mut bytes, len.into());
        let parsed = Owned::new(parsed, lc::RSA_PSS_PARAMS_free)?;
        Some(lc::OBJ_obj2nid(
            (*parsed.ptr()).hashAlgorithm.as_ref()?.algorithm,
        ))
    }
}

/// Callback of the verifier: lets it go on after findings that OpenSSL does not object to, or that are judged later.
///
/// # Safety
/// `context` is that of a running verification.
pub(super) unsafe extern "C" fn tolerate(is_ok: c_int, context: *mut lc::X509_STORE_CTX) -> c_int {
    // SAFETY: the caller vouches for the context, which keeps its current certificate alive.
    let (error, depth, certificate) = unsafe {
        (
            lc::X509_STORE_CTX_get_error(context),
            lc::X509_STORE_CTX_get_error_depth(context),
            Certificate::share(lc::X509_STORE_CTX_get_current_cert(context)),
        )
    };
    let is_harmless = |it: Certificate| match error {
        // All extensions are known, so this is a critical crlDistributionPoints.
        lc::X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION => !it.has_flag(lc::EXFLAG_CRITICAL),
        // `Trust::verify` checks the role of the leaf.
        lc::X509_V_ERR_INVALID_PURPOSE if depth == 0 => true,
        // A root may be a CA by keyUsage alone. EXFLAG_SS implies that keyUsage has keyCertSign.
        lc::X509_V_ERR_INVALID_CA | lc::X509_V_ERR_INVALID_PURPOSE => {
            depth > 0
                && it.has_flag(lc::EXFLAG_SS)
                && it.has_flag(lc::EXFLAG_KUSAGE)
                && !it.has_flag(lc::EXFLAG_BCONS | lc::EXFLAG_XKUSAGE)
        }
        _ => false,
    };
    (is_ok == 1 || certificate.is_some_and(is_harmless)).into()
}

/// Reads `CA:FALSE, pathlen:0`, which some tools write and AWS-LC calls malformed, as `CA:FALSE`.
/// The library keeps the original bytes for the signature.
pub(super) fn ignore_path_length_of_leaf(certificate: &mut Certificate) {
    const EMPTY_SEQUENCE: [u8; 2] = [0x30, 0];
    // SAFETY: the certificate is not shared yet, and this extension decodes as BASIC_CONSTRAINTS.
    unsafe {
        let at = lc::X509_get_ext_by_NID(certificate.ptr(), lc::NID_basic_constraints, -1);
        if at < 0 {
            return;
        }
        let extension = lc::X509_get_ext(certificate.ptr(), at);
        let parsed = Owned::new(
            lc::X509V3_EXT_d2i(extension).cast(),
            lc::BASIC_CONSTRAINTS_free,
        );
        if parsed.is_some_and(|it| (*it.ptr()).ca == 0 && !(*it.ptr()).pathlen.is_null()) {
            let value = lc::X509_EXTENSION_get_data(extension);
            lc::ASN1_OCTET_STRING_set(value, EMPTY_SEQUENCE.as_ptr(), 2);
        }
    }
}

/// Spells out the settings of a `TRUSTED CERTIFICATE` for each role. In OpenSSL,
/// anyExtendedKeyUsage stands for both, and a list of trusted uses rejects all others. Without
/// such a list, a certificate ends chains if it `is_top`: the operator has not listed its issuer.
pub(super) fn spell_out_trust(certificate: &mut Certificate, is_top: bool) -> Option<()> {
    let it = certificate.ptr();
    // SAFETY: the certificate is not shared yet, and the identifiers are static.
    unsafe {
        let for_any = lc::X509_check_trust(it, lc::NID_anyExtendedKeyUsage, 0);
        let roles = [lc::NID_server_auth, lc::NID_client_auth].map(|role| {
            (
                lc::OBJ_nid2obj(role),
                [lc::X509_check_trust(it, role, 0), for_any],
            )
        });
        // The library has no function that shows the list.
        let with_list = encoded(|out| lc::i2d_X509_AUX(it, out))?;
        lc::X509_trust_clear(it);
        let has_list = with_list != encoded(|out| lc::i2d_X509_AUX(it, out))?;
        for (role, settings) in roles {
            let is_listed = settings.contains(&lc::X509_TRUST_TRUSTED);
            if settings.contains(&lc::X509_TRUST_REJECTED) || has_list && !is_listed {
                (lc::X509_add1_reject_object(it, role) == 1).then_some(())?;
            } else if is_listed || is_top {
                (lc::X509_add1_trust_object(it, role) == 1).then_some(())?;
            }
        }
    }
    Some(())
}
