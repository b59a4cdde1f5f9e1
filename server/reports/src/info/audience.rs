//! The readers of a report, by the users' text that they may see.

use crate::http::access::first_denied;
use acl::user::User;
use engine::shard::DbIndex;

/// The readers of a report. Each kind sees all that the kinds before it see.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Audience {
    /// Whoever reaches `http-port`: sees figures, but no text that a client has chosen.
    Anonymous,
    /// A user who may run INFO: also sees the error codes of scripts.
    Info,
    /// A user who may run CLIENT LIST, too: also sees the users, names and hosts of `client-stats`.
    ClientList,
}

impl Audience {
    /// The audience of a user who may run INFO.
    pub fn of(user: &User, db: DbIndex) -> Audience {
        if user.is_unrestricted() || first_denied(user, db, &["CLIENT LIST"]).is_none() {
            Audience::ClientList
        } else {
            Audience::Info
        }
    }
}
