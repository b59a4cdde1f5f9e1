//! CLIENT TRACKING: turns client-side caching on or off for a connection.

use super::{Done, OWN, row};
use crate::commands::call::{Answered, Call, Handler};
use crate::core::ServerCore;
use crate::core::waiting::Waiting;
use crate::sessions::Connection;
use crate::tracking::redirect::look_up_target;
use crate::tracking::tracked::{Mode, Redirect, Tracked};
use engine::command::args::Args;
use engine::command::error::{CommandError, printed};
use engine::command::head::{Head, Route};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use runtime::net::ConnId;
use std::collections::BTreeSet;

/// `CLIENT TRACKING ON | OFF [REDIRECT id] [PREFIX prefix ..] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]`
pub(super) const TRACKING: Command = row(
    Head::server("tracking", Route::Subscription).with(Traits::CHANGES_TRACKING),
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

type Prefixes = Vec<Box<[u8]>>;

/// Parsed options.
#[derive(Debug, Default)]
struct TrackingOptions {
    redirect: Option<u64>,
    prefixes: Prefixes,
    broadcast: bool,
    opt_in: bool,
    opt_out: bool,
    no_loop: bool,
}

impl TrackingOptions {
    /// Parses the options after ON or OFF. REDIRECT may be given only once.
    fn read(args: &Args<'_>) -> Result<Self, CommandError> {
        let mut options = TrackingOptions::default();
        let mut at = 3;
        while at < args.len() {
            let value = args.get(at + 1);
            match (args.at(at).to_ascii_lowercase().as_slice(), value) {
                (b"redirect", Some(_)) if options.redirect.is_some_and(|id| id != 0) => {
                    return Err(CommandError::new(
                        "ERR A client can only redirect to a single other client",
                    ));
                }
                (b"redirect", Some(id)) => options.redirect = Some(integer(id)? as u64),
                (b"prefix", Some(prefix)) => options.prefixes.push(prefix.into()),
                (b"bcast", _) => options.broadcast = true,
                (b"optin", _) => options.opt_in = true,
                (b"optout", _) => options.opt_out = true,
                (b"noloop", _) => options.no_loop = true,
                _ => return Err(CommandError::SYNTAX),
            }
            let takes_value = args.is(at, "redirect") || args.is(at, "prefix");
            at += 1 + usize::from(takes_value);
        }
        Ok(options)
    }

    /// Returns the new tracking options of `connection`, and the prefixes that it did not track before.
    fn grant(
        self,
        connection: &Connection,
        redirect: Option<Redirect>,
    ) -> Result<(Tracked, Prefixes), CommandError> {
        let before = connection.tracked.as_ref().map(|tracked| tracked.mode());
        self.check(before)?;
        let (mode, new) = match before {
            Some(Mode::Broadcast(there)) => self.listen(there)?,
            _ if self.broadcast => self.listen(&BTreeSet::new())?,
            Some(mode @ Mode::OptIn { .. }) if self.opt_in => (mode.clone(), Vec::new()),
            Some(mode @ Mode::OptOut { .. }) if self.opt_out => (mode.clone(), Vec::new()),
            _ if self.opt_in => (Mode::OptIn { caches: false }, Vec::new()),
            _ if self.opt_out => (Mode::OptOut { skips: false }, Vec::new()),
            _ => (Mode::Reads, Vec::new()),
        };
        Ok((Tracked::new(mode, self.no_loop, redirect), new))
    }

    /// Checks the options against each other and against the current mode.
    fn check(&self, before: Option<&Mode>) -> Result<(), CommandError> {
        let was_broadcast = |mode: &Mode| matches!(mode, Mode::Broadcast(_));
        let switches = match before {
            Some(Mode::OptIn { .. }) => self.opt_out,
            Some(Mode::OptOut { .. }) => self.opt_in,
            _ => false,
        };
        let wrong = match () {
            () if !self.broadcast && !self.prefixes.is_empty() => {
                "ERR PREFIX option requires BCAST mode to be enabled"
            }
            () if before.is_some_and(|mode| was_broadcast(mode) != self.broadcast) => {
                "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it \
                 with a different mode."
            }
            () if self.broadcast && (self.opt_in || self.opt_out) => {
                "ERR OPTIN and OPTOUT are not compatible with BCAST"
            }
            () if self.opt_in && self.opt_out => {
                "ERR You can't specify both OPTIN mode and OPTOUT mode"
            }
            () if switches => {
                "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it \
                 with a different mode."
            }
            () => return Ok(()),
        };
        Err(CommandError::new(wrong))
    }

    /// Combines the existing prefixes `there` with the requested ones, and returns the new ones separately. Prefixes must not
    /// overlap. The only exception is the empty prefix, which is used when no prefix is given.
    fn listen(&self, there: &BTreeSet<Box<[u8]>>) -> Result<(Mode, Prefixes), CommandError> {
        let faulty = with_overlap(there.iter().chain(&self.prefixes).map(|it| &**it).collect());
        if let Some(index) = self.prefixes.iter().position(|it| faulty.contains(&**it)) {
            let prefix = &self.prefixes[index];
            if let Some(other) = there.iter().find(|other| overlap(prefix, other)) {
                return Err(overlapping(prefix, "an existing prefix", other));
            }
            let behind = &self.prefixes[index + 1..];
            if let Some(other) = behind.iter().find(|other| overlap(prefix, other)) {
                return Err(overlapping(prefix, "another provided prefix", other));
            }
        }
        let mut wanted = self.prefixes.clone();
        if wanted.is_empty() {
            wanted.push(Box::default());
        }
        wanted.retain(|prefix| !there.contains(prefix));
        let all = there.iter().chain(&wanted).cloned().collect();
        Ok((Mode::Broadcast(all), wanted))
    }
}

/// The prefixes that overlap with another one. Sorting puts each right before its extensions.
fn with_overlap(mut prefixes: Vec<&[u8]>) -> BTreeSet<&[u8]> {
    prefixes.sort_unstable();
    let mut found = BTreeSet::new();
    prefixes.dedup_by(|later, kept| {
        let extends = later.starts_with(kept);
        if extends {
            found.extend([*later, *kept]);
        }
        extends
    });
    found
}

fn overlap(one: &[u8], other: &[u8]) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

fn overlapping(prefix: &[u8], whose: &str, other: &[u8]) -> CommandError {
    CommandError::with(format!(
        "ERR Prefix '{}' overlaps with {whose} '{}'. Prefixes for a single client must not overlap.",
        printed(prefix),
        printed(other)
    ))
}

fn tracking(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let options = TrackingOptions::read(args)?;
    let Some(id) = options.redirect.filter(|id| *id != 0) else {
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
    let (tracked, new) = options.grant(connection, redirect)?;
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
