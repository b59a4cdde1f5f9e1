//! Commands that only read the parameters, and arguments of commands that have the form of a parameter.

pub mod get;
pub mod help;
pub mod search;
pub mod shutdown;

use crate::Settings;
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::spec::{HandlerKind, SessionHandler};
use engine::resp::reply::ReplyWriter;
use engine::session::Done;

/// Flags of administrative subcommands, available at any time except in scripts.
pub const ADMIN: Flags = Flags::ADMIN
    .union(Flags::NOSCRIPT)
    .union(Flags::LOADING)
    .union(Flags::STALE);

/// Handler that needs only the parameters.
pub struct OnSettings(pub fn(&Settings, &Args<'_>, &mut ReplyWriter<'_>) -> Done);

impl SessionHandler for OnSettings {
    fn kind(&self) -> HandlerKind {
        HandlerKind::OnSettings
    }
}
