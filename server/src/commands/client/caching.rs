//! CLIENT CACHING, CLIENT TRACKINGINFO and CLIENT GETREDIR.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::tracking::tracked::Tracked;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use engine::session::client::{OWN, row};

/// CLIENT CACHING YES | NO
pub(super) const CACHING: Command = row(
    Head::server("caching", Route::Independent),
    &Handler(caching),
    Arity::Exactly(3),
    OWN,
    Docs::new(
        "connection",
        "6.0.0",
        "O(1)",
        "Sets whether the keys of the next command are tracked",
    )
    .arguments(&[Argument::new(
        "mode",
        ArgumentKind::OneOf(&[Argument::word("yes", "YES"), Argument::word("no", "NO")]),
    )]),
);

/// CLIENT TRACKINGINFO
pub(super) const TRACKINGINFO: Command = row(
    Head::server("trackinginfo", Route::Local),
    &Handler(tracking_info),
    Arity::Exactly(2),
    OWN,
    Docs::new(
        "connection",
        "6.2.0",
        "O(1)",
        "Returns the tracking settings of this connection",
    ),
);

/// CLIENT GETREDIR
pub(super) const GETREDIR: Command = row(
    Head::server("getredir", Route::Local),
    &Handler(get_redir),
    Arity::Exactly(2),
    OWN,
    Docs::new(
        "connection",
        "6.0.0",
        "O(1)",
        "Returns the client that receives this connection's invalidation messages",
    ),
);

fn caching(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let Some(tracked) = &mut call.connection.tracked else {
        return Err(CommandError::new(
            "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
        ));
    };
    let is_on = match (args.is(2, "yes"), args.is(2, "no")) {
        (true, _) => true,
        (_, true) => false,
        _ => return Err(CommandError::SYNTAX),
    };
    if tracked.set_caching(is_on) {
        reply.ok();
        return Ok(Answered::Now);
    }
    Err(CommandError::new(match is_on {
        true => "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.",
        false => "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.",
    }))
}

fn tracking_info(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let tracked = call.connection.tracked.as_deref();
    let flags = tracked.map_or_else(|| vec!["off"], Tracked::flags);
    let prefixes: Vec<&[u8]> = tracked.into_iter().flat_map(Tracked::prefixes).collect();
    reply.map(3);
    reply.bulk(b"flags");
    reply.set(flags.len());
    flags.iter().for_each(|flag| reply.bulk(flag.as_bytes()));
    reply.bulk(b"redirect");
    reply.integer(redirection(tracked));
    reply.bulk(b"prefixes");
    reply.array(prefixes.len());
    prefixes.iter().for_each(|prefix| reply.bulk(prefix));
    Ok(Answered::Now)
}

/// Id of the client that receives invalidations: 0 for the connection itself, -1 if tracking is off.
pub(super) fn redirection(tracked: Option<&Tracked>) -> i64 {
    tracked.map_or(-1, |own| own.redirection() as i64)
}

fn get_redir(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    reply.integer(redirection(call.connection.tracked.as_deref()));
    Ok(Answered::Now)
}
