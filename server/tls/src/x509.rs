//! Certificates and private keys of AWS-LC, behind safe types.

use std::ffi::{CStr, CString, c_int};
use std::ops::RangeInclusive;
use std::ptr::{NonNull, null_mut};

use aws_lc_sys as lc;
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer, ServerName, SubjectPublicKeyInfoDer};

/// An object of the library, with the function that frees it.
#[derive(Debug)]
pub(super) struct Owned<T>(NonNull<T>, unsafe extern "C" fn(*mut T));

impl<T> Owned<T> {
    /// Takes the result of a call. None if the call has failed.
    ///
    /// # Safety
    /// `object` is null, or a reference that the caller owns and that `free` releases.
    pub(super) unsafe fn new(object: *mut T, free: unsafe extern "C" fn(*mut T)) -> Option<Self> {
        NonNull::new(object).map(|object| Owned(object, free))
    }

    pub(super) fn ptr(&self) -> *mut T {
        self.0.as_ptr()
    }
}

impl<T> Drop for Owned<T> {
    fn drop(&mut self) {
        // SAFETY: `new` requires that this function releases the object.
        unsafe { self.1(self.ptr()) }
    }
}

/// Collects the output of an `i2d_` function.
///
/// # Safety
/// If `encode` returns a length, it has stored a buffer of that length which the library allocated.
pub(super) unsafe fn encoded(encode: impl FnOnce(*mut *mut u8) -> c_int) -> Option<Vec<u8>> {
    let mut bytes = null_mut();
    let len = usize::try_from(encode(&raw mut bytes)).ok()?;
    // SAFETY: the caller vouches for the buffer.
    unsafe {
        let buffer = Owned::new(bytes.cast(), lc::OPENSSL_free)?;
        Some(std::slice::from_raw_parts(buffer.ptr().cast::<u8>(), len).to_vec())
    }
}

/// Calls `read` with a stream of this text.
fn with_stream<T>(text: &str, read: impl FnOnce(*mut lc::BIO) -> Option<T>) -> Option<T> {
    let len = text.len().try_into().ok()?;
    // SAFETY: the stream is new, and is freed while the text is still borrowed.
    let stream = unsafe {
        Owned::new(
            lc::BIO_new_mem_buf(text.as_ptr().cast(), len),
            lc::BIO_vfree,
        )?
    };
    read(stream.ptr())
}

/// The side of a connection that shows a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Server,
    Client,
}

/// A parsed certificate.
#[derive(Debug)]
pub(super) struct Certificate(Owned<lc::X509>);

// SAFETY: the library counts references atomically.
unsafe impl Send for Certificate {}
// SAFETY: a certificate is changed only before it is shared, and the library locks its caches.
unsafe impl Sync for Certificate {}

impl Certificate {
    /// Parses a certificate that a peer has sent.
    pub(super) fn from_der(der: &[u8]) -> Option<Self> {
        let (mut next, len) = (der.as_ptr(), der.len().try_into().ok()?);
        // SAFETY: the parser reads at most `len` bytes, and returns a new object.
        let parsed = unsafe { Self::adopt(lc::d2i_X509(null_mut(), &raw mut next, len)) };
        parsed.filter(|_| next == der.as_ptr_range().end)
    }

    /// Parses all certificates of a file, and skips its other blocks. None if one is damaged.
    pub(super) fn from_pem(text: &str) -> Option<Vec<Self>> {
        // Without a password the library would ask the terminal for one.
        let password = c"".as_ptr().cast_mut().cast();
        // SAFETY: the stream is valid, the password is only read, and each result is a new object.
        with_stream(text, |stream| unsafe {
            let next = || {
                Self::adopt(lc::PEM_read_bio_X509_AUX(
                    stream,
                    null_mut(),
                    None,
                    password,
                ))
            };
            lc::ERR_clear_error();
            let all = std::iter::from_fn(next).collect();
            let error = lc::ERR_peek_last_error();
            let is_at_end = lc::ERR_GET_LIB(error) == lc::ERR_LIB_PEM
                && lc::ERR_GET_REASON(error) == lc::PEM_R_NO_START_LINE;
            is_at_end.then_some(all)
        })
    }

    /// Takes ownership of a certificate that was just parsed, and adjusts it to OpenSSL's rules.
    ///
    /// # Safety
    /// `parsed` is null, or the only reference to a valid certificate.
    unsafe fn adopt(parsed: *mut lc::X509) -> Option<Self> {
        // SAFETY: the caller passes its reference on.
        let mut certificate = Certificate(unsafe { Owned::new(parsed, lc::X509_free)? });
        super::openssl_rules::ignore_path_length_of_leaf(&mut certificate);
        Some(certificate)
    }

    /// Takes a further reference to a certificate of the library.
    ///
    /// # Safety
    /// `certificate` is null or valid.
    pub(super) unsafe fn share(certificate: *mut lc::X509) -> Option<Self> {
        // SAFETY: the count is raised for the reference that is released later.
        unsafe {
            lc::X509_up_ref(NonNull::new(certificate)?.as_ptr());
            Owned::new(certificate, lc::X509_free).map(Certificate)
        }
    }

    pub(super) fn ptr(&self) -> *mut lc::X509 {
        self.0.ptr()
    }

    pub(super) fn to_der(&self) -> Option<CertificateDer<'static>> {
        // SAFETY: the certificate is valid, and this is an `i2d_` function.
        unsafe { encoded(|out| lc::i2d_X509(self.ptr(), out)) }.map(Into::into)
    }

    /// The public key. None if the library does not know its kind.
    pub(super) fn key(&self) -> Option<SubjectPublicKeyInfoDer<'static>> {
        // SAFETY: the key lives as long as the certificate, and this is an `i2d_` function.
        unsafe {
            let key = NonNull::new(lc::X509_get0_pubkey(self.ptr()))?;
            encoded(|out| lc::i2d_PUBKEY(key.as_ptr(), out)).map(Into::into)
        }
    }

    /// The subject for messages, shortened and with special bytes escaped.
    pub(super) fn subject(&self) -> String {
        let mut line = [0_u8; 200];
        // SAFETY: the name lives as long as the certificate, and the buffer has the stated size.
        unsafe {
            let name = lc::X509_get_subject_name(self.ptr());
            lc::X509_NAME_oneline(name, line.as_mut_ptr().cast(), line.len() as c_int);
        }
        let text = CStr::from_bytes_until_nul(&line).unwrap_or_default();
        text.to_string_lossy().into_owned()
    }

    /// The time in which it is valid, in seconds since 1970. A malformed date makes it empty.
    pub(super) fn validity(&self) -> RangeInclusive<i64> {
        let (mut from, mut until) = (i64::MAX, 0);
        // SAFETY: the dates live as long as the certificate.
        unsafe {
            lc::ASN1_TIME_to_posix(lc::X509_get0_notBefore(self.ptr()), &raw mut from);
            lc::ASN1_TIME_to_posix(lc::X509_get0_notAfter(self.ptr()), &raw mut until);
        }
        from..=until
    }

    pub(super) fn expiry(&self) -> i64 {
        *self.validity().end()
    }

    /// True if it has one of these `EXFLAG_` bits.
    pub(super) fn has_flag(&self, flags: i32) -> bool {
        // SAFETY: the certificate is valid.
        unsafe { lc::X509_get_extension_flags(self.ptr()) & flags as u32 != 0 }
    }

    /// True if its subject is also its issuer.
    pub(super) fn is_self_issued(&self) -> bool {
        self.has_flag(lc::EXFLAG_SI)
    }

    /// True if `issuer` has the name of its issuer, and the key that has signed it.
    pub(super) fn is_signed_by(&self, issuer: &Certificate) -> bool {
        // SAFETY: names and key live as long as their certificates.
        unsafe {
            let wanted = lc::X509_get_issuer_name(self.ptr());
            if lc::X509_NAME_cmp(wanted, lc::X509_get_subject_name(issuer.ptr())) != 0 {
                return false;
            }
            let key = lc::X509_get0_pubkey(issuer.ptr());
            let is_signed = !key.is_null() && lc::X509_verify(self.ptr(), key) == 1;
            lc::ERR_clear_error();
            is_signed
        }
    }

    /// True if extendedKeyUsage limits it to other roles.
    pub(super) fn excludes(&self, role: Role) -> bool {
        let usage = match role {
            Role::Server => lc::XKU_SSL_SERVER,
            Role::Client => lc::XKU_SSL_CLIENT,
        };
        // SAFETY: the certificate is valid.
        let usages = unsafe { lc::X509_get_extended_key_usage(self.ptr()) };
        usages & usage as u32 == 0 && !self.has_flag(lc::EXFLAG_INVALID)
    }

    /// True if subjectAltName has this host name or address.
    pub(super) fn has_name(&self, name: &ServerName<'_>) -> bool {
        let Ok(text) = CString::new(name.to_str().trim_end_matches('.')) else {
            return false;
        };
        let flags = lc::X509_CHECK_FLAG_NEVER_CHECK_SUBJECT as u32;
        // SAFETY: the certificate is valid, and the text has the stated length.
        let result = unsafe {
            match name {
                ServerName::IpAddress(_) => lc::X509_check_ip_asc(self.ptr(), text.as_ptr(), 0),
                _ => lc::X509_check_host(
                    self.ptr(),
                    text.as_ptr(),
                    text.count_bytes(),
                    flags,
                    null_mut(),
                ),
            }
        };
        result == 1
    }
}

impl PartialEq for Certificate {
    fn eq(&self, other: &Self) -> bool {
        // SAFETY: both certificates are valid.
        unsafe { lc::X509_cmp(self.ptr(), other.ptr()) == 0 }
    }
}

/// Reads the first private key of a PEM file, in any of OpenSSL's forms.
pub(super) fn private_key(text: &str, password: &[u8]) -> Option<PrivatePkcs8KeyDer<'static>> {
    let password = CString::new(password).ok()?;
    // SAFETY: the stream is valid, the password is only read, and both results are new objects.
    with_stream(text, |stream| unsafe {
        let password = password.as_ptr().cast_mut().cast();
        let key = lc::PEM_read_bio_PrivateKey(stream, null_mut(), None, password);
        let key = Owned::new(key, lc::EVP_PKEY_free)?;
        let info = Owned::new(lc::EVP_PKEY2PKCS8(key.ptr()), lc::PKCS8_PRIV_KEY_INFO_free)?;
        encoded(|out| lc::i2d_PKCS8_PRIV_KEY_INFO(info.ptr(), out)).map(Into::into)
    })
}
