//! The trusted CAs. AWS-LC builds and checks the chains that lead to them.
//!
//! A chain ends at the highest of its certificates that the operator has listed. Unlike in OpenSSL, that need not be a root: Vault
//! and cert-manager deliver only the issuing CA. The limits of all listed CAs of a chain apply.

use std::ffi::{CStr, c_int};
use std::io;
use std::sync::Arc;

use aws_lc_sys as lc;
use rustls::{CertificateError, OtherError};

use super::openssl_rules;
use super::x509::{Certificate, Owned, Role};

/// The certificates of `tls-ca-cert-file` and `tls-ca-cert-dir`.
#[derive(Debug)]
pub(super) struct Trust {
    store: Owned<lc::X509_STORE>,
    certificates: Vec<Certificate>,
}

// SAFETY: a store is not bound to a thread.
unsafe impl Send for Trust {}
// SAFETY: the library locks the store for each lookup, and nothing is added after `new`.
unsafe impl Sync for Trust {}

/// The result of the library's search for a chain.
struct Path {
    /// The leaf and its CAs, as far as they were found.
    chain: Vec<Certificate>,
    /// The `X509_V_ERR_` code, and the place in the chain to which it refers.
    error: Option<(c_int, usize)>,
}

impl Trust {
    /// None if the library has no memory.
    pub(super) fn new(mut certificates: Vec<Certificate>) -> Option<Self> {
        // SAFETY: the store is new.
        let store = unsafe { Owned::new(lc::X509_STORE_new(), lc::X509_STORE_free)? };
        let is_top = |certificate| !has_issuer_among(certificate, &certificates);
        let are_tops: Vec<bool> = certificates.iter().map(is_top).collect();
        for (certificate, is_top) in certificates.iter_mut().zip(are_tops) {
            openssl_rules::spell_out_trust(certificate, is_top)?;
            // SAFETY: both are valid, and the store takes a reference of its own.
            if unsafe { lc::X509_STORE_add_cert(store.ptr(), certificate.ptr()) } != 1 {
                return None;
            }
        }
        Some(Trust {
            store,
            certificates,
        })
    }

    /// The time at which the last CA expires, in seconds since 1970.
    pub(super) fn last_expiry(&self) -> Option<i64> {
        self.certificates.iter().map(Certificate::expiry).max()
    }

    /// The CAs above one of our own certificates, from `others` and the trusted ones. They need
    /// not be valid or complete.
    pub(super) fn issuers(
        &self,
        leaf: &Certificate,
        others: &[Certificate],
        role: Role,
        now: i64,
    ) -> Vec<Certificate> {
        let chain = self
            .search(leaf, others, role, now)
            .into_iter()
            .flat_map(|it| it.chain);
        chain
            .skip(usize::from(
                !(leaf.is_self_issued() && self.is_own_anchor(leaf, role)),
            ))
            .collect()
    }

    /// Checks the certificates of a peer. Returns the time at which its chain expires.
    pub(super) fn verify(
        &self,
        leaf: &Certificate,
        others: &[Certificate],
        role: Role,
        now: i64,
    ) -> Result<i64, CertificateError> {
        let Path { chain, error } = self
            .search(leaf, others, role, now)
            .ok_or_else(|| refusal(leaf, "out of memory"))?;
        if let Some((code, depth)) = error {
            return Err(translate(code, depth, chain.get(depth).unwrap_or(leaf)));
        }
        if !self.suits_role(leaf, role) {
            return Err(CertificateError::InvalidPurpose);
        }
        match openssl_rules::find_fault(&chain, now) {
            Some((certificate, why)) => Err(refusal(certificate, why)),
            None => Ok(chain.iter().map(Certificate::expiry).min().unwrap_or(now)),
        }
    }

    /// True if the leaf itself is listed for this role, and no CA above it.
    fn is_own_anchor(&self, leaf: &Certificate, role: Role) -> bool {
        let admits =
            |listed| listed == leaf && trust_setting(listed, role) != lc::X509_TRUST_REJECTED;
        self.certificates.iter().any(admits) && !has_issuer_among(leaf, &self.certificates)
    }

    /// True if a peer may use this leaf in this role. OpenSSL also demands that keyUsage and nsCertType allow the role. That
    /// protects nothing if extendedKeyUsage names the role, if the leaf could issue any other one, or if it is listed itself.
    fn suits_role(&self, leaf: &Certificate, role: Role) -> bool {
        let purpose = match role {
            Role::Server => lc::X509_PURPOSE_SSL_SERVER,
            Role::Client => lc::X509_PURPOSE_SSL_CLIENT,
        };
        // SAFETY: the certificate is valid.
        let suits_openssl = unsafe { lc::X509_check_purpose(leaf.ptr(), purpose, 0) == 1 };
        let is_meant = || {
            // SAFETY: as above.
            let may_issue = unsafe { lc::X509_check_ca(leaf.ptr()) == 1 };
            may_issue || leaf.has_flag(lc::EXFLAG_XKUSAGE) || self.certificates.contains(leaf)
        };
        suits_openssl || !leaf.has_flag(lc::EXFLAG_INVALID) && !leaf.excludes(role) && is_meant()
    }

    fn search(
        &self,
        leaf: &Certificate,
        others: &[Certificate],
        role: Role,
        now: i64,
    ) -> Option<Path> {
        let purpose = match role {
            Role::Server => c"ssl_server",
            Role::Client => c"ssl_client",
        };
        let mut flags = lc::X509_V_FLAG_TRUSTED_FIRST;
        // Without this flag the library looks only for the issuer of the leaf.
        if self.is_own_anchor(leaf, role) {
            flags |= lc::X509_V_FLAG_PARTIAL_CHAIN;
        }
        // SAFETY: the context borrows the store, the leaf and the list, which borrows `others`. It
        // is freed before all of them, and the result has references of its own.
        unsafe {
            let list = Owned::new(lc::OPENSSL_sk_new_null(), lc::OPENSSL_sk_free)?;
            let owner = Owned::new(lc::X509_STORE_CTX_new(), lc::X509_STORE_CTX_free)?;
            let context = owner.ptr();
            if others
                .iter()
                .any(|it| lc::OPENSSL_sk_push(list.ptr(), it.ptr().cast()) == 0)
                || lc::X509_STORE_CTX_init(context, self.store.ptr(), leaf.ptr(), list.ptr().cast())
                    != 1
                || lc::X509_STORE_CTX_set_default(context, purpose.as_ptr()) != 1
            {
                return None;
            }
            lc::X509_STORE_CTX_set_flags(context, flags as _);
            lc::X509_STORE_CTX_set_time_posix(context, 0, now);
            lc::X509_STORE_CTX_set_verify_cb(context, Some(openssl_rules::tolerate));
            let error = (lc::X509_verify_cert(context) != 1).then(|| {
                let depth = lc::X509_STORE_CTX_get_error_depth(context);
                (lc::X509_STORE_CTX_get_error(context), depth as usize)
            });
            lc::ERR_clear_error();
            let found = lc::X509_STORE_CTX_get0_chain(context).cast::<lc::OPENSSL_STACK>();
            let chain = (0..lc::OPENSSL_sk_num(found))
                .map(|at| Certificate::share(lc::OPENSSL_sk_value(found, at).cast()))
                .collect::<Option<_>>()?;
            Some(Path { chain, error })
        }
    }
}

/// True if one of `others` has signed this certificate, and the certificate is no root.
fn has_issuer_among(certificate: &Certificate, others: &[Certificate]) -> bool {
    !certificate.is_signed_by(certificate)
        && others.iter().any(|other| certificate.is_signed_by(other))
}

/// The `X509_TRUST_` code that a certificate of the CA file has for peers in this role.
fn trust_setting(certificate: &Certificate, role: Role) -> c_int {
    let usage = match role {
        Role::Server => lc::X509_TRUST_SSL_SERVER,
        Role::Client => lc::X509_TRUST_SSL_CLIENT,
    };
    // SAFETY: the certificate is valid.
    unsafe { lc::X509_check_trust(certificate.ptr(), usage, 0) }
}

/// Prefers the errors that rustls knows, as it sends the peer a fitting alert for those.
fn translate(code: c_int, depth: usize, certificate: &Certificate) -> CertificateError {
    match (code, depth) {
        (lc::X509_V_ERR_CERT_HAS_EXPIRED, 0) => CertificateError::Expired,
        (lc::X509_V_ERR_CERT_NOT_YET_VALID, 0) => CertificateError::NotValidYet,
        (lc::X509_V_ERR_CERT_SIGNATURE_FAILURE, _) => CertificateError::BadSignature,
        (
            lc::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT
            | lc::X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY
            | lc::X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT
            | lc::X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN,
            _,
        ) => CertificateError::UnknownIssuer,
        _ if certificate.key().is_none() => {
            refusal(certificate, "its kind of key is not supported")
        }
        _ => {
            // SAFETY: the library has a static text for any code.
            let why = unsafe { CStr::from_ptr(lc::X509_verify_cert_error_string(code.into())) };
            refusal(certificate, &why.to_string_lossy())
        }
    }
}

fn refusal(certificate: &Certificate, why: &str) -> CertificateError {
    let text = format!("{}: {why}", certificate.subject());
    CertificateError::Other(OtherError(Arc::new(io::Error::other(text))))
}
