//! CLIENT TRACKING: turns client-side caching on or off for a connection.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::core::ServerCore;
use crate::sessions::Connection;
use crate::tracking::redirect::look_up_target;
use crate::tracking::tracked::{Redirect, Tracked};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::resp::reply::ReplyWriter;
use engine::session::client::tracking::{Prefixes, TrackingOptions};
use engine::session::client::{OWN, row};
use runtime::net::ConnId;
use runtime::waiting::Waiting;

/// `CLIENT TRACKING ON | OFF [REDIRECT id] [PREFIX prefix ..] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]`
pub(super) const TRACKING: Command = row(
    Head::server("tracking", Route::Subscription),
    &Handler(tracking),
    Arity::AtLeast(3),
    OWN,
    Docs::new(
        "connection",
        "6.0.0",
        "O(N) for N prefixes, otherwise O(1)",
        "Turns invalidation messages about keys read by this connection on or off",
    )
    .arguments(&[
        Argument::new(
            "status",
            ArgumentKind::OneOf(&[Argument::word("on", "ON"), Argument::word("off", "OFF")]),
        ),
        Argument::new("client-id", ArgumentKind::Integer)
            .token("REDIRECT")
            .optional(),
        Argument::new("prefix", ArgumentKind::String)
            .token("PREFIX")
            .optional()
            .multiple()
            .multiple_token(),
        Argument::word("bcast", "BCAST").optional(),
        Argument::word("optin", "OPTIN").optional(),
        Argument::word("optout", "OPTOUT").optional(),
        Argument::word("noloop", "NOLOOP").optional(),
    ]),
);

fn tracking(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let options = TrackingOptions::read(args)?;
    let Some(id) = options.redirect else {
        return switch(call, args, options, None, reply);
    };
    if id == call.connection.id {
        let redirect = Redirect::to(call.connection);
        return switch(call, args, options, Some(redirect), reply);
    }
    let is_on = args.is(2, "on");
    let is_off = args.is(2, "off");
    let conn = call.connection.conn;
    look_up_target(
        &mut call.core.context,
        id,
        call.waiting,
        move |core, waiting, found| {
            let result = match found {
                None => Err(CommandError::new(
                    "ERR The client ID you want redirect to does not exist",
                )),
                Some(_) if !is_on && !is_off => Err(CommandError::SYNTAX),
                Some(redirect) => switch_later(core, conn, is_on, options, redirect),
            };
            spread_prefixes(core, waiting, result);
        },
    );
    Ok(Answered::Later)
}

/// Turns tracking on or off for the calling connection.
fn switch(
    call: &mut Call<'_>,
    args: &Args<'_>,
    options: TrackingOptions,
    redirect: Option<Redirect>,
    reply: &mut ReplyWriter<'_>,
) -> Done {
    let new = match (args.is(2, "on"), args.is(2, "off")) {
        (true, _) => begin_tracking(call.core, call.connection, options, redirect)?,
        (_, true) => {
            call.core
                .tracking
                .end_tracking(&mut call.core.context, call.connection);
            Vec::new()
        }
        _ => return Err(CommandError::SYNTAX),
    };
    if new.is_empty() {
        reply.ok();
        return Ok(Answered::Now);
    }
    spread_prefixes(call.core, call.waiting, Ok(new));
    Ok(Answered::Later)
}

fn begin_tracking(
    core: &mut ServerCore,
    connection: &mut Connection,
    options: TrackingOptions,
    redirect: Option<Redirect>,
) -> Result<Prefixes, CommandError> {
    let before = connection.tracked.as_ref().map(|tracked| tracked.mode());
    let (mode, new) = options.grant(before)?;
    let tracked = Tracked::new(mode, options.no_loop, redirect);
    core.tracking
        .track(&mut core.context, connection, tracked, &new);
    Ok(new)
}

/// Turns tracking on or off for a connection that waited for the lookup of its REDIRECT target.
fn switch_later(
    core: &mut ServerCore,
    conn: ConnId,
    is_on: bool,
    options: TrackingOptions,
    redirect: Redirect,
) -> Result<Prefixes, CommandError> {
    let Some(mut connection) = core.context.connections.take(conn) else {
        return Ok(Vec::new());
    };
    let result = match is_on {
        true => begin_tracking(core, &mut connection, options, Some(redirect)),
        false => {
            core.tracking
                .end_tracking(&mut core.context, &mut connection);
            Ok(Vec::new())
        }
    };
    core.context.connections.put(connection);
    result
}

/// Registers new prefixes on all shards, then replies.
fn spread_prefixes(core: &mut ServerCore, waiting: Waiting, new: Result<Prefixes, CommandError>) {
    match new {
        Ok(new) if new.is_empty() => core.reply_ok(waiting),
        Ok(new) => core.context.ask_all(
            waiting,
            move |core| {
                let table = &mut core.context.engine.shard().tracking;
                new.iter().for_each(|prefix| table.listen(prefix));
            },
            |_, _: Vec<()>, reply| {
                reply.ok();
                Ok(())
            },
        ),
        Err(error) => core.reply_to(waiting, |_, _| Err(error)),
    }
}
