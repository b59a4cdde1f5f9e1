//! A certificate of this server with its private key.

use std::sync::Arc;

use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::PrivatePkcs8KeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use super::files::{File, Pair};
use super::trust::Trust;
use super::x509::{self, Certificate, Role};
use config::value::Text;
use engine::time::UnixMillis;

const UNSUPPORTED_KEY: &str = "supported keys are RSA with 2048 to 8192 bits, P-256, P-384, P-521 and Ed25519. Have a certificate \
                               issued for a new key: openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out new.key";

/// A certificate that this server shows.
#[derive(Clone)]
pub(super) struct Identity {
    pub(super) resolver: Arc<SingleCertAndKey>,
    /// Time at which it expires, in seconds since 1970.
    pub(super) expiry: i64,
    /// Time at which the first of its CAs expires, if any of them is known.
    pub(super) ca_expiry: Option<i64>,
    /// False if other servers refuse it on outgoing connections.
    pub(super) may_be_client: bool,
    /// False if clients refuse it.
    pub(super) may_be_server: bool,
    /// True if it was neither expired nor too new when it was loaded.
    pub(super) is_valid: bool,
}

impl Identity {
    /// # Errors
    /// The message for the operator.
    pub(super) fn load(
        files: &Pair,
        password: Option<&Text>,
        provider: &CryptoProvider,
        trust: &Trust,
        role: Role,
        now: UnixMillis,
    ) -> Result<Identity, String> {
        let chain = files.chain.certificates()?;
        let (leaf, others, now) = (&chain[0], &chain[1..], now.seconds());
        let public_key = leaf
            .key()
            .ok_or_else(|| files.chain.failure(UNSUPPORTED_KEY))?;
        let key = read_key(&files.key, password).map_err(|why| files.key.failure(why))?;
        let key = provider.key_provider.load_private_key(key.into());
        let key = key.map_err(|_| files.key.failure(UNSUPPORTED_KEY))?;
        // rustls would compare them, too, but can't read a certificate of version 1.
        if key.public_key().is_none_or(|public| public != public_key) {
            let chain = files.chain.path.display();
            return Err(files.key.failure(format_args!(
                "it does not match the first certificate of {chain}"
            )));
        }
        let issuers = trust.issuers(leaf, others, role, now);
        // As in OpenSSL, a lone certificate gets its chain from the CAs. Peers have the root.
        let added = match &issuers[..] {
            _ if !others.is_empty() => &[],
            [below @ .., root] if root.is_self_issued() => below,
            all => all,
        };
        let shown: Option<_> = chain.iter().chain(added).map(Certificate::to_der).collect();
        let shown = shown.ok_or_else(|| files.chain.failure("a certificate is damaged"))?;
        Ok(Identity {
            expiry: leaf.expiry(),
            ca_expiry: issuers.iter().map(Certificate::expiry).min(),
            may_be_client: !leaf.excludes(Role::Client),
            may_be_server: !leaf.excludes(Role::Server),
            is_valid: leaf.validity().contains(&now),
            resolver: Arc::new(CertifiedKey::new(shown, key).into()),
        })
    }
}

fn read_key(file: &File, password: Option<&Text>) -> Result<PrivatePkcs8KeyDer<'static>, String> {
    let bytes = password.map_or(&[][..], |it| it.as_bytes());
    let key = x509::private_key(&file.text, bytes).or_else(|| decrypt_rare_key(&file.text, bytes));
    key.ok_or_else(|| {
        let why = match (file.text.contains("ENCRYPTED"), password) {
            (false, _) => "it has no whole key in PEM format. Convert another format",
            (true, None) => "it is encrypted. Configure its password, or remove that",
            (true, Some(_)) => {
                "the password is wrong, or the cipher is not supported. Remove the password"
            }
        };
        format!(
            "{why} with: openssl pkey -in {} -out new.key",
            file.path.display()
        )
    })
}

/// Decrypts a key whose password is hashed with scrypt or SHA-512. OpenSSL can, but AWS-LC can't.
fn decrypt_rare_key(text: &str, password: &[u8]) -> Option<PrivatePkcs8KeyDer<'static>> {
    // This reader of PEM skips labels that it does not know.
    let text = text.replace("ENCRYPTED PRIVATE KEY", "PRIVATE KEY");
    let der = PrivatePkcs8KeyDer::from_pem_slice(text.as_bytes()).ok()?;
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(der.secret_pkcs8_der()).ok()?;
    Some(encrypted.decrypt(password).ok()?.as_bytes().to_vec().into())
}
