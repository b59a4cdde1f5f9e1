//! REPLCONF: a replica sends its settings before it requests data, and its offset afterwards.

use super::FLAGS;
use crate::commands::call::{Answered, Call, Handler};
use crate::commands::row::row;
use crate::replication::members::on_primary::greet_member;
use crate::replication::primary::delivery::replica_acknowledges;
use cluster::nodes::NodeId;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Known, Route};
use engine::command::number::integer;
use engine::command::spec::{Arity, Command, Docs};
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use replication::ReplicationOffset;
use replication::primary::{Content, Introduction, Product};
use replication::restart::Holding;

/// REPLCONF option value ..
pub(super) const REPLCONF: Command = row(
    Head::server("replconf", Route::Refused)
        .known_as(Known::Replconf)
        .with(Traits::SKIPPED_IN_REPLAY),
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

/// Maximum length of an address announced by a replica, in bytes.
const LONGEST_ADDRESS: usize = 255;

const NOT_A_NUMBER: CommandError = CommandError::new("ERR value is not an integer or out of range");

fn replconf(
    call: &mut Call<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<Answered, CommandError> {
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
    let introduction = call.connection.replication.introduction();
    for at in (1..args.len()).step_by(2) {
        introduce(introduction, args, at)?;
    }
    reply.ok();
    Ok(Answered::Now)
}

fn introduce(
    introduction: &mut Introduction,
    args: &Args<'_>,
    at: usize,
) -> Result<(), CommandError> {
    let value = args.at(at + 1);
    match args.at(at).to_ascii_lowercase().as_slice() {
        b"listening-port" => {
            let port = integer(value).map_err(|_| NOT_A_NUMBER)?;
            introduction.port = u16::try_from(port).map_err(|_| NOT_A_NUMBER)?;
        }
        b"ip-address" if value.len() <= LONGEST_ADDRESS => {
            introduction.ip = String::from_utf8_lossy(value).into_owned();
        }
        b"ip-address" => {
            let length = value.len();
            return Err(CommandError::with(format!(
                "ERR REPLCONF ip-address provided by replica instance is too long: {length} bytes"
            )));
        }
        b"capa" if value.eq_ignore_ascii_case(b"eof") => introduction.knows_eof = true,
        b"capa" if value.eq_ignore_ascii_case(b"psync2") => introduction.knows_psync2 = true,
        b"capa" if value.eq_ignore_ascii_case(b"darter") => introduction.product = Product::Darter,
        // Capabilities that this server does not use are ignored.
        b"capa" => introduction.holding = Holding::parse(value).unwrap_or(introduction.holding),
        b"version" => {
            let major = value.split(|byte| *byte == b'.').next().map(integer);
            let product = match major {
                Some(Ok(9..)) => Product::Valkey,
                _ => Product::Valkey8,
            };
            introduction.product = introduction.product.max(product);
        }
        b"set-cluster-node-id" => {
            introduction.node_id = NodeId::parse(value).map(|id| id.to_string())
        }
        b"rdb-only" => {
            let wants = integer(value).map_err(|_| NOT_A_NUMBER)?;
            introduction.wants_snapshot_only = wants == 1;
        }
        b"rdb-filter-only" => introduction.content = content(value)?,
        other => {
            let other = String::from_utf8_lossy(other);
            return Err(CommandError::with(format!(
                "ERR Unrecognized REPLCONF option: {other}"
            )));
        }
    }
    Ok(())
}

/// Parses the list of contents that the snapshot should have.
fn content(words: &[u8]) -> Result<Content, CommandError> {
    let words = words.split(|byte| *byte == b' ');
    let mut content = Content::Nothing;
    for word in words.filter(|word| !word.is_empty()) {
        if !word.eq_ignore_ascii_case(b"functions") {
            let word = String::from_utf8_lossy(word);
            return Err(CommandError::with(format!(
                "ERR Unsupported rdb-filter-only option: {word}"
            )));
        }
        content = Content::Functions;
    }
    Ok(content)
}

/// Handles REPLCONF ACK offset [FACK offset], which has no reply.
fn acknowledge(call: &mut Call<'_>, args: &Args<'_>) {
    let offset = |at: usize| {
        let number = integer(args.get(at)?).ok()?;
        u64::try_from(number).ok().map(ReplicationOffset)
    };
    if !call.connection.is_replica() {
        return;
    }
    let durable = if args.is(3, "fack") { offset(4) } else { None };
    if let Some(received) = offset(2) {
        replica_acknowledges(&mut call.core.context, call.connection, received, durable);
    }
}
