//! The users and the log of denials, which all threads of a server share.

use parking_lot::{Mutex, MutexGuard};
use std::sync::OnceLock;

use super::log::AclLog;
use super::published::Published;
use super::start::password;
use super::users::Users;
use config::Settings;

/// The users and the log of denials.
#[derive(Default)]
pub struct SharedAcl {
    users: OnceLock<Published>,
    log: Mutex<AclLog>,
}

impl SharedAcl {
    /// Sets the users before any core runs. Without this call, the only user is the default user with `requirepass`.
    pub fn begin_with(&self, users: Users) {
        // Users that are already in use are deliberately kept.
        let _ = self.users.set(Published::new(users));
    }

    /// The published users, through which they are changed.
    pub fn users(&self, settings: &Settings) -> &Published {
        let first = || Published::new(Users::new(password(settings)));
        self.users.get_or_init(first)
    }

    /// Locks the entries of ACL LOG. Callers keep the lock only briefly.
    pub fn log(&self) -> MutexGuard<'_, AclLog> {
        self.log.lock()
    }
}
