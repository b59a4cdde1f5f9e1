//! The current version of all users, shared by the cores. Changes create a new version under a lock. The caller then makes
//! every core adopt it; until then a core uses the previous version.

use parking_lot::Mutex;
use std::sync::Arc;

use super::users::Users;

/// A version of all users. Cheap to copy.
#[derive(Clone, Debug)]
pub struct Version {
    /// Number of the version, from 0. A core never returns to an older one, as each version contains all earlier changes.
    pub revision: u64,
    /// All users.
    pub users: Arc<Users>,
}

/// The current version of all users, shared by the cores.
#[derive(Debug)]
pub struct Published(Mutex<Version>);

impl Published {
    /// Starts with these users.
    pub fn new(users: Users) -> Self {
        Published(Mutex::new(Version {
            revision: 0,
            users: Arc::new(users),
        }))
    }

    /// The latest version.
    pub fn newest(&self) -> Version {
        self.0.lock().clone()
    }

    /// Passes the latest users to `look`, holding the lock.
    pub fn look<T>(&self, look: impl FnOnce(&Users) -> T) -> T {
        let newest = self.0.lock();
        look(&newest.users)
    }

    /// Creates a new version. The caller must make all cores adopt it.
    pub fn change(&self, change: impl FnOnce(&mut Users)) -> Version {
        let changed = self.try_change(|users| {
            change(users);
            Ok::<(), std::convert::Infallible>(())
        });
        match changed {
            Ok(((), version)) => version,
            Err(never) => match never {},
        }
    }

    /// As [`Published::change`], for a change that may fail.
    ///
    /// # Errors
    /// Those of `change`; then there is no new version.
    pub fn try_change<T, E>(
        &self,
        change: impl FnOnce(&mut Users) -> Result<T, E>,
    ) -> Result<(T, Version), E> {
        let mut newest = self.0.lock();
        let mut users = Users::clone(&newest.users);
        let result = change(&mut users)?;
        *newest = Version {
            revision: newest.revision + 1,
            users: Arc::new(users),
        };
        Ok((result, newest.clone()))
    }
}
