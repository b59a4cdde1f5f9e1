//! The login of a link of `plain-port`. A link needs two secrets, and ACL LIST shows neither.
//!
//! - The sender proves that it is a member of the group: it logs in with `masterauth`, to an
//!   account that may run FORWARD.
//! - The sender passes on its client's password. So a link never gets a user that AUTH would deny
//!   it, and `+forward` does not include the permissions of other users.
//!
//! Invariant: a link runs commands only while the owner accepts that account and that password.
//! Unlike a client's connection it can't outlast them, because later clients share it.

use acl::check::{Occasion, admit};
use acl::password::PasswordHash;
use acl::published::Version;
use acl::user::User;
use engine::command::args::{Args, OwnedArgs};
use engine::command::listing::listed;
use engine::shard::DbIndex;
use std::sync::Arc;

/// The last arguments of FORWARD OPEN for a client of `user`: `[hash ..] [PASSWORD password]`.
///
/// The hashes name the passwords for which the sender vouches. That is the client's own, or all
/// current ones if the passwords have changed since the client logged in.
pub fn credentials(user: &User, password: Option<&[u8]>) -> Vec<Vec<u8>> {
    let own = password.map(PasswordHash::of);
    let hashes = match &own {
        Some(own) if user.passwords().admit_hash(*own) => std::slice::from_ref(own),
        _ => user.passwords().hashes(),
    };
    let mut words: Vec<_> = hashes.iter().map(|hash| hash.to_string().into()).collect();
    if let Some(password) = password {
        words.extend([b"PASSWORD".to_vec(), password.to_vec()]);
    }
    words
}

/// The grounds on which the owner has accepted a link of another server.
#[derive(Clone, Debug)]
pub struct Grant {
    /// The account of the sending server.
    account: Arc<User>,
    /// The client's password; None if the link's user needed none.
    password: Option<PasswordHash>,
    /// Revision of the users for which the grant was last found valid.
    revision: u64,
}

impl Grant {
    /// Checks the [`credentials`] with which a connection of `account` asks to become `user`.
    pub fn new(
        account: &Arc<User>,
        user: &User,
        credentials: &Args<'_>,
        users: &Version,
    ) -> Option<Grant> {
        let keyword = (0..credentials.len()).find(|at| credentials.is(*at, "password"));
        let proven = keyword.and_then(|at| credentials.get(at + 1));
        // A hash proves nothing, so it counts only for a connection that is this user already.
        let vouched = credentials
            .iter()
            .take(keyword.unwrap_or(usize::MAX))
            .filter(|_| account.is_same_as(user))
            .filter_map(PasswordHash::read);
        let mut hashes = proven.map(PasswordHash::of).into_iter().chain(vouched);
        let grant = Grant {
            account: account.clone(),
            password: hashes.find(|hash| user.passwords().admit_hash(*hash)),
            revision: users.revision,
        };
        grant.admits(user).then_some(grant)
    }

    /// True if the link may still run commands as `user`.
    #[inline]
    pub fn is_valid(&mut self, user: &User, users: &Version) -> bool {
        if self.revision != users.revision && self.admits(user) && self.is_of_member(users) {
            self.revision = users.revision;
        }
        self.revision == users.revision
    }

    fn admits(&self, user: &User) -> bool {
        let is_known = |hash| user.passwords().admit_hash(hash);
        user.is_open() || user.is_enabled() && self.password.is_some_and(is_known)
    }

    fn is_of_member(&self, users: &Version) -> bool {
        users.users.find(self.account.name()).is_some_and(|now| {
            now.is_same_as(&self.account)
                && now.is_enabled()
                && may_run(now, DbIndex(0), &[b"forward", b"open"])
        })
    }
}

/// True if `user` has the permission for a command.
pub fn may_run(user: &User, db: DbIndex, words: &[&[u8]]) -> bool {
    let args: OwnedArgs = words.iter().copied().collect();
    listed(words[0])
        .is_some_and(|command| admit(user, db, command, &args.as_args(), Occasion::Called).is_ok())
}
