//! TDIGEST.CREATE, TDIGEST.RESET and TDIGEST.ADD.

use super::row::{
    KEY, TDIGEST, WRITES, WRITES_FAST, docs, double, integer, store, write, wrong_arity,
};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::spec::{Argument, Arity, Command};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Contents;
use engine::value::sketches::TDigest;
use engine::value::string::float::parse_float;
use engine::value::string::parse_int;

const DEFAULT_COMPRESSION: u32 = 100;
/// Highest compression that a client can ask for. A read sorts up to six times as many centroids.
const MOST_COMPRESSION: u32 = 100_000;

pub(super) const NO_DIGEST: CommandError = CommandError::new("ERR T-Digest: key does not exist");
pub(super) const WRONG_KEYWORD: CommandError = CommandError::new("ERR T-Digest: wrong keyword");
pub(super) const TOO_FINE: CommandError = CommandError::new("ERR T-Digest: allocation failed");

pub(super) const COMPRESSION: Argument = integer("compression").token("COMPRESSION").optional();

pub(super) const CREATE: Command = TDIGEST.row(
    write("tdigest.create", Some(|args, _| new_digest(args).map(drop))),
    Arity::AtLeast(2),
    WRITES,
    create,
    docs("O(1)", "Creates an empty t-digest", &[KEY, COMPRESSION]),
);

pub(super) const RESET: Command = TDIGEST.row(
    write("tdigest.reset", None),
    Arity::Exactly(2),
    WRITES_FAST,
    reset,
    docs("O(1)", "Empties a t-digest", &[KEY]),
);

pub(super) const ADD: Command = TDIGEST.row(
    write(
        "tdigest.add",
        Some(|args, _| numbers(args, observation).map(drop)),
    ),
    Arity::AtLeast(3),
    WRITES,
    add,
    docs(
        "O(N log C) on average for N values and the compression C",
        "Adds observations to a t-digest",
        &[KEY, double("value").multiple()],
    ),
);

pub(super) fn digest_error(text: &str) -> CommandError {
    CommandError::with(format!("ERR T-Digest: {text}"))
}

pub(super) fn parse_number(word: &[u8], name: &str) -> CommandResult<f64> {
    parse_float(word).ok_or_else(|| digest_error(&format!("error parsing {name}")))
}

/// Parses an integer from 1 on. A huge one becomes `u32::MAX`.
pub(super) fn parse_positive(word: &[u8], name: &str) -> CommandResult<u32> {
    match parse_int(word) {
        Some(number @ 1..) => Ok(number.try_into().unwrap_or(u32::MAX)),
        Some(_) => Err(digest_error(&format!(
            "{name} needs to be a positive integer"
        ))),
        None => Err(digest_error(&format!("error parsing {name}"))),
    }
}

/// Parses all arguments after the key.
pub(super) fn numbers(
    args: &Args<'_>,
    parse: fn(&[u8]) -> CommandResult<f64>,
) -> CommandResult<Vec<f64>> {
    args.skip(2).iter().map(parse).collect()
}

pub(super) fn check_compression(context: &ShardContext<'_>, compression: u32) -> CommandResult {
    match compression > MOST_COMPRESSION && !context.caller().applies() {
        true => Err(TOO_FINE),
        false => Ok(()),
    }
}

fn new_digest(args: &Args<'_>) -> CommandResult<TDigest> {
    let compression = match args.len() {
        2 => DEFAULT_COMPRESSION,
        4 if args.is(2, "compression") => parse_positive(args.at(3), "compression parameter")?,
        4 => return Err(WRONG_KEYWORD),
        _ => return Err(wrong_arity(args)),
    };
    TDigest::new(compression).ok_or(TOO_FINE)
}

fn create(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    if context.edit::<TDigest>(args.at(1))?.is_some() {
        return Err(digest_error("key already exists"));
    }
    let digest = new_digest(args)?;
    check_compression(context, digest.compression())?;
    store(
        context,
        args.at(1),
        Contents::TDigest(digest),
        "tdigest.create",
    );
    reply.ok();
    Ok(())
}

fn reset(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let mut digest = context.edit::<TDigest>(args.at(1))?.ok_or(NO_DIGEST)?;
    digest.reset();
    digest.commit(Event::module("tdigest.reset"));
    reply.ok();
    Ok(())
}

fn observation(word: &[u8]) -> CommandResult<f64> {
    match parse_number(word, "val parameter")? {
        value if value.is_finite() => Ok(value),
        _ => Err(digest_error("val parameter needs to be a finite number")),
    }
}

fn add(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let mut digest = context.edit::<TDigest>(args.at(1))?.ok_or(NO_DIGEST)?;
    let values = numbers(args, observation)?;
    if !digest.has_room_for(values.len() as f64) {
        return Err(digest_error("overflow detected"));
    }
    for value in values {
        digest.add(value);
    }
    digest.commit(Event::module("tdigest.add"));
    reply.ok();
    Ok(())
}
