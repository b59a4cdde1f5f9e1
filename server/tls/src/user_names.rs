//! The names in a client's certificate, by which `tls-auth-clients-user` finds its ACL user.

use std::ptr::null_mut;

use aws_lc_sys as lc;
use config::topic::tls::UserField;

use super::x509::{Certificate, Owned, encoded};

/// The values of this field, in UTF-8.
pub fn user_names(der: &[u8], field: UserField) -> Vec<Vec<u8>> {
    let names = match field {
        UserField::Off => None,
        UserField::CommonName => {
            Certificate::from_der(der).and_then(|it| Some(vec![common_name(&it)?]))
        }
        UserField::Uri => Certificate::from_der(der).and_then(|it| uris(&it)),
    };
    names.unwrap_or_default()
}

fn common_name(certificate: &Certificate) -> Option<Vec<u8>> {
    // SAFETY: subject and entry live as long as the certificate. A missing entry is null.
    unsafe {
        let subject = lc::X509_get_subject_name(certificate.ptr());
        let index = lc::X509_NAME_get_index_by_NID(subject, lc::NID_commonName, -1);
        let entry = lc::X509_NAME_get_entry(subject, index).as_ref()?;
        encoded(|out| lc::ASN1_STRING_to_UTF8(out, lc::X509_NAME_ENTRY_get_data(entry)))
    }
}

fn uris(certificate: &Certificate) -> Option<Vec<Vec<u8>>> {
    // SAFETY: this extension decodes to a new list of general names, or to null. The value of a
    // name of the type URI is a string, and lives as long as the list.
    unsafe {
        let names = lc::X509_get_ext_d2i(
            certificate.ptr(),
            lc::NID_subject_alt_name,
            null_mut(),
            null_mut(),
        );
        let names = Owned::new(names.cast(), lc::GENERAL_NAMES_free)?;
        let uris = (0..lc::OPENSSL_sk_num(names.ptr().cast())).filter_map(|at| {
            let (name, mut kind) = (lc::OPENSSL_sk_value(names.ptr().cast(), at), 0);
            let value = lc::GENERAL_NAME_get0_value(name.cast(), &mut kind);
            (kind == lc::GEN_URI)
                .then(|| encoded(|out| lc::ASN1_STRING_to_UTF8(out, value.cast())))?
        });
        Some(uris.collect())
    }
}
