//! A certificate of this server with its private key.

use std::sync::Arc;

use pkcs8::EncryptedPrivateKeyInfoRef;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};

use super::certificate::{Certificate, Role};
use super::files::{File, Pair};
use crate::config::value::Text;
use crate::core::clock::unix_now;

/// A certificate that this server shows.
#[derive(Clone)]
pub(super) struct Identity {
    pub(super) resolver: Arc<SingleCertAndKey>,
    /// Time at which it expires, in seconds since 1970.
    pub(super) expiry: u64,
    /// Name of the CA at the end of its chain.
    pub(super) root: Vec<u8>,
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
    ) -> Result<Identity, String> {
        let chain = files.chain.certificates()?;
        let parse = |at: usize| {
            Certificate::parse(&chain[at])
                .ok_or_else(|| files.chain.failure("a certificate is damaged"))
        };
        let (leaf, last) = (parse(0)?, parse(chain.len() - 1)?);
        let key = read_key(&files.key, password).map_err(|why| files.key.failure(why))?;
        let key = provider.key_provider.load_private_key(key).map_err(|_| {
            files.key.failure(
                "supported are RSA with 2048 to 4096 bits, P-256, P-384 and Ed25519. Have a certificate issued for a new key: \
                 openssl genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-256 -out new.key",
            )
        })?;
        // rustls would compare them, too, but can't read a certificate of version 1.
        if key.public_key().is_none_or(|public| public != leaf.key) {
            let chain = files.chain.path.display();
            return Err(files.key.failure(format_args!(
                "it does not match the first certificate of {chain}"
            )));
        }
        Ok(Identity {
            expiry: *leaf.validity.end(),
            root: last.issuer.to_vec(),
            may_be_client: leaf.allows(Role::Client),
            may_be_server: leaf.allows(Role::Server),
            is_valid: leaf.validity.contains(&(unix_now().seconds() as u64)),
            resolver: Arc::new(CertifiedKey::new(chain.clone(), key).into()),
        })
    }
}

fn read_key(file: &File, password: Option<&Text>) -> Result<PrivateKeyDer<'static>, String> {
    const ENCRYPTED: &str = "ENCRYPTED PRIVATE KEY";
    let path = file.path.display();
    let obsolete = || {
        format!(
            "its encryption is obsolete. Convert it with: openssl pkcs8 -topk8 -v2 aes256 -in {path} -out new.key"
        )
    };
    if file.text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(obsolete());
    }
    // The reader of PEM skips labels that it does not know.
    let text = file.text.replace(ENCRYPTED, "PRIVATE KEY");
    let key = PrivateKeyDer::from_pem_slice(text.as_bytes()).map_err(|_| {
        format!("it has no whole key in PEM format. Convert another format with: openssl pkey -in {path} -out new.key")
    })?;
    if !file.text.contains(ENCRYPTED) {
        return Ok(key);
    }
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(key.secret_der()).ok();
    let encrypted = encrypted
        .filter(|it| it.encryption_algorithm.pbes2().is_some())
        .ok_or_else(obsolete)?;
    let password = password.ok_or_else(|| {
        format!("it is encrypted. Configure its password, or remove that with: openssl pkey -in {path} -out new.key")
    })?;
    let plain = encrypted
        .decrypt(password.as_bytes())
        .or(Err("the password is wrong"))?;
    Ok(PrivatePkcs8KeyDer::from(plain.as_bytes().to_vec()).into())
}
