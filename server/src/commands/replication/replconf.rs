//! REPLCONF: a replica sends its settings before it requests data, and its offset afterwards.

use super::FLAGS;
use crate::commands::call::{Answered, Call, Done, Handler};
use crate::replication::agreement::take_fingerprints;
use crate::replication::members::on_primary::{greet_member, member_stops};
use crate::replication::members::takeover::hand_over_to;
use crate::replication::primary::delivery::replica_acknowledges;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Known, Route};
use engine::command::number::integer;
use engine::command::row::row;
use engine::command::spec::{Arity, Command, Docs};
use engine::command::traits::{OptionValues, Secrets, Traits};
use engine::resp::reply::ReplyWriter;
use replication::ReplicationOffset;
use replication::arguments::replconf::introduce;

/// REPLCONF option value ..
pub(super) const REPLCONF: Command = row(
    Head::server("replconf", Route::Refused)
        .with(Traits::ROUTINE)
        .known_as(Known::Replconf)
        .with(Traits::SKIPPED_IN_REPLAY)
        .secrets(Secrets::InOptions(1, option_values)),
    &Handler(replconf),
    Arity::AtLeast(1),
    FLAGS
        .union(Flags::LOADING)
        .union(Flags::STALE)
        .union(Flags::ALLOW_BUSY),
    Docs::new(
        "server",
        "3.0.0",
        "O(1)",
        "Exchanges settings and offsets between a replica and its primary",
    )
    .internal(),
);

/// The fingerprints would let a reader of the slow log test guesses of a password.
fn option_values(name: &[u8]) -> Option<OptionValues> {
    Some(match name {
        b"fingerprints" => OptionValues::Secret(1),
        _ => OptionValues::Public(1),
    })
}

fn replconf(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    if args.len().is_multiple_of(2) {
        return Err(CommandError::SYNTAX);
    }
    if args.is(1, "ack") {
        acknowledge(call, args);
        return Ok(Answered::Nothing);
    }
    if args.is(1, "getack") {
        // GETACK has a meaning only within the replication stream that a replica receives.
        return Ok(Answered::Nothing);
    }
    if args.is(1, "member") && args.len() == 3 && !call.connection.is_replica() {
        let text = std::str::from_utf8(args.at(2)).ok();
        let hello = text.and_then(|text| text.parse().ok());
        let hello = hello.ok_or(CommandError::SYNTAX)?;
        super::psync::note_address(call.connection);
        match greet_member(&mut call.core.context, call.connection, hello)? {
            Some(welcome) => reply.simple(&format!("MEMBER {welcome}")),
            None => reply.ok(),
        }
        return Ok(Answered::Now);
    }
    if args.is(1, "backup") && args.is(2, "verified") {
        let context = &call.core.context;
        *context.process.records.last_backup.lock() = Some(context.now);
        reply.ok();
        return Ok(Answered::Now);
    }
    let introduction = call.connection.replication.introduction();
    for at in (1..args.len()).step_by(2) {
        introduce(introduction, args, at)?;
    }
    reply.ok();
    Ok(Answered::Now)
}

/// Handles REPLCONF ACK offset [FACK offset], the words STOPPING and TAKEOVER of members, and SETTINGS FINGERPRINTS line.
/// None has a reply.
fn acknowledge(call: &mut Call<'_>, args: &Args<'_>) {
    let offset = |at: usize| {
        let number = integer(args.get(at)?).ok()?;
        u64::try_from(number).ok().map(ReplicationOffset)
    };
    if !call.connection.is_replica() {
        return;
    }
    if args.is(2, "stopping") {
        return member_stops(&call.core.context, call.connection);
    }
    if args.is(2, "takeover") {
        return hand_over_to(&mut call.core.context, call.connection);
    }
    if args.is(2, "settings") {
        let line = args.get(4).unwrap_or_default();
        return take_fingerprints(&call.core.context, call.connection, line);
    }
    let durable = if args.is(3, "fack") { offset(4) } else { None };
    if let Some(received) = offset(2) {
        replica_acknowledges(&mut call.core.context, call.connection, received, durable);
    }
}
