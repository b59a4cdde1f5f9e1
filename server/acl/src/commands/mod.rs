//! The subcommands of ACL that change no user. The others need the server, as all cores have to adopt a change.

pub mod category;
pub mod dry_run;
pub mod get;
pub mod help;
pub mod list;
pub mod log;
pub mod save;

use crate::shared::SharedAcl;
use crate::user::User;
use crate::users::Users;
use config::Settings;
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::spec::{HandlerKind, SessionHandler};
use engine::resp::reply::ReplyWriter;
use engine::session::Done;
use engine::shard::DbIndex;
use engine::time::UnixMillis;

/// Flags of subcommands for any user: available at any time except in scripts, also on a Sentinel.
pub const ANYTIME: Flags = Flags::NOSCRIPT
    .union(Flags::LOADING)
    .union(Flags::STALE)
    .union(Flags::SENTINEL);
/// Flags of administrative subcommands.
pub const ADMIN: Flags = ANYTIME.union(Flags::ADMIN);

/// The state that a subcommand reads.
pub struct AclCall<'a> {
    /// The version of the users that the client's core has adopted.
    pub users: &'a Users,
    /// The latest version, and the log.
    pub shared: &'a SharedAcl,
    /// The configuration.
    pub settings: &'a Settings,
    /// The client's user.
    pub user: &'a User,
    /// The client's database.
    pub db: DbIndex,
    /// Time of the command.
    pub now: UnixMillis,
}

/// Handler of such a subcommand.
pub struct OnUsers(pub fn(&AclCall<'_>, &Args<'_>, &mut ReplyWriter<'_>) -> Done);

impl SessionHandler for OnUsers {
    fn kind(&self) -> HandlerKind {
        HandlerKind::OnUsers
    }
}
