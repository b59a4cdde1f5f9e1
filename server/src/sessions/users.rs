//! ACL users on one core: the checks of their permissions, and the effects of changed users on connected clients.

mod on_core;

use std::sync::Arc;

use crate::acl::user::User;

/// ACL user of a client.
#[derive(Clone, Debug)]
pub(crate) struct Login {
    user: Arc<User>,
    /// True if the client has logged in or needs no password.
    is_authenticated: bool,
    /// True if commands need an ACL check, because the client has not logged in or its user has restrictions.
    is_checked: bool,
}

impl Login {
    /// `is_authenticated` is true if the client has logged in or needs no password.
    pub(super) fn new(user: Arc<User>, is_authenticated: bool) -> Self {
        Login {
            is_checked: !(is_authenticated && user.is_unrestricted()),
            is_authenticated,
            user,
        }
    }

    /// The user.
    #[inline]
    pub(crate) fn user(&self) -> &Arc<User> {
        &self.user
    }

    /// True if the client has logged in or needs no password.
    #[inline]
    pub(crate) fn is_authenticated(&self) -> bool {
        self.is_authenticated
    }

    /// True if commands need an ACL check, because the client has not logged in or its user has restrictions.
    #[inline]
    pub(crate) fn is_checked(&self) -> bool {
        self.is_checked
    }
}
