//! What a hello message may change. Any client with rights to a server's channel can publish one, and a Sentinel logs in at the
//! addresses that it names.
//!
//! Invariants:
//! - The password of the Sentinels goes only to a Sentinel that is in the file, or that has shown that it knows this password. It
//!   shows that by its login here, or by a signed hello message.
//! - With `auth-pass`, a message on a channel names a new primary only if the servers confirm it.
//!
//! A Sentinel of Redis believes the channel, so it logs in here and sends its messages directly. Two of ours would wait for each
//! other. So a Sentinel that hears of an unknown one signs its messages for a while: `<hello>,<signature>`. Redis ignores these,
//! as they have nine fields.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use super::context::Context;
use super::group::Group;
use super::hello::Hello;
use super::info::Role;

/// Rounds of PBKDF2. Subscribers see signatures, and each guess of the password costs them this much.
const ROUNDS: u32 = 4096;

/// Bytes of a signature.
const SIGNATURE_BYTES: usize = size_of::<u128>();

/// The way in which a hello message has arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// From a sender that knows the password of the Sentinels.
    Member,
    /// On the port of this Sentinel, which has no password.
    OpenPort,
    /// On the channel of a server.
    Channel,
}

/// The key of signatures.
#[derive(Clone, Debug)]
pub(super) struct Signer([u8; 32]);

impl Signer {
    /// Derives the key from the password of the Sentinels.
    pub(super) fn new(password: &[u8]) -> Signer {
        let salt = b"darter sentinel hello";
        Signer(pbkdf2::pbkdf2_hmac_array::<Sha256, 32>(
            password, salt, ROUNDS,
        ))
    }

    fn mac(&self, message: &str) -> Hmac<Sha256> {
        let mac = Hmac::<Sha256>::new_from_slice(&self.0).expect("HMAC takes any key");
        mac.chain_update(message)
    }

    /// The message with its signature as a further field.
    pub(super) fn sign(&self, message: &str) -> String {
        let mut signature = [0; SIGNATURE_BYTES];
        signature.copy_from_slice(&self.mac(message).finalize().into_bytes()[..SIGNATURE_BYTES]);
        format!("{message},{:032x}", u128::from_be_bytes(signature))
    }

    /// The message without its signature. None unless that is right.
    pub(super) fn verify<'m>(&self, signed: &'m [u8]) -> Option<&'m [u8]> {
        let (message, signature) = std::str::from_utf8(signed).ok()?.rsplit_once(',')?;
        let signature = u128::from_str_radix(signature, 16).ok()?.to_be_bytes();
        self.mac(message).verify_truncated_left(&signature).ok()?;
        Some(message.as_bytes())
    }
}

impl Group {
    /// True if the epochs and the primary of this message count.
    pub(super) fn believes(&self, hello: &Hello, origin: Origin, cx: &Context) -> bool {
        // Without `auth-pass`, every client of the servers can change their roles anyway.
        if origin == Origin::Member || self.access.password.is_none() {
            return true;
        }
        let is_named = |address| cx.names.leads_to(&hello.primary, address);
        let named = self.servers().find(|server| is_named(&server.address));
        let is_followed = self.servers().any(|server| {
            let follows = server.follows().filter(|_| server.role == Role::Replica);
            follows.is_some_and(|address| cx.names.leads_to(&address, &hello.primary))
        });
        if origin == Origin::OpenPort {
            // After a long absence, all known addresses can be outdated.
            return named.is_some() || is_followed || self.primary.down.is_down;
        }
        // The current primary with a huge epoch would end all failovers. Real epochs arrive directly, too.
        let is_promoted = named.is_some_and(|server| server.role == Role::Primary);
        !self.is_current(&hello.primary, cx) && (is_promoted || is_followed)
    }
}
