//! CLIENT NO-EVICT and CLIENT NO-TOUCH: modes of a connection.

use super::options::ClientOptions;
use super::{ADMIN, OWN, OnOptions, row};
use crate::command::args::Args;
use crate::command::error::CommandError;
use crate::command::flags::Flags;
use crate::command::head::{Head, Route};
use crate::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use crate::resp::reply::ReplyWriter;
use crate::session::Done;

/// The argument of a command that switches a mode.
pub const ON_OR_OFF: &[Argument] = &[Argument::new(
    "enabled",
    ArgumentKind::OneOf(&[Argument::word("on", "ON"), Argument::word("off", "OFF")]),
)];

/// CLIENT NO-EVICT ON | OFF
pub const NO_EVICT: Command = row(
    Head::server("no-evict", Route::Local),
    &OnOptions(no_evict),
    Arity::Exactly(3),
    ADMIN,
    Docs::new(
        "connection",
        "7.0.0",
        "O(1)",
        "Exempts this connection from client eviction, or ends the exemption",
    )
    .arguments(ON_OR_OFF),
);

/// CLIENT NO-TOUCH ON | OFF
pub const NO_TOUCH: Command = row(
    Head::server("no-touch", Route::Local),
    &OnOptions(no_touch),
    Arity::Exactly(3),
    OWN.difference(Flags::SENTINEL),
    Docs::new(
        "connection",
        "7.2.0",
        "O(1)",
        "Sets whether this connection's commands update the last use of their keys",
    )
    .arguments(ON_OR_OFF),
);

fn no_evict(options: &mut ClientOptions, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    options.no_evict = on_or_off(args)?;
    reply.ok();
    Ok(())
}

fn no_touch(options: &mut ClientOptions, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    options.no_touch = on_or_off(args)?;
    reply.ok();
    Ok(())
}

/// Parses [`ON_OR_OFF`].
///
/// # Errors
/// It is another word.
pub fn on_or_off(args: &Args<'_>) -> Result<bool, CommandError> {
    match (args.is(2, "on"), args.is(2, "off")) {
        (true, _) => Ok(true),
        (_, true) => Ok(false),
        _ => Err(CommandError::SYNTAX),
    }
}
