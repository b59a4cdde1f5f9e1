//! CF.RESERVE, and the creation of a filter by its first item.

use super::bounds::{TOO_LARGE, reserve};
use super::row::{CF, KEY, WRITES_FAST, docs, integer, write, wrong_arity};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::spec::{Arity, Command};
use engine::effect::log_form::ShardLog;
use engine::limits::CuckooSettings;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Contents;
use engine::value::sketches::{Cuckoo, CuckooHeader};
use engine::value::string::parse_int;

pub(super) const NOT_FOUND: CommandError = CommandError::new("ERR not found");
pub(super) const KEY_EXISTS: CommandError = CommandError::new("ERR item exists");
pub(super) const BAD_CAPACITY: CommandError = CommandError::new("Bad capacity");

pub(super) const RESERVE: Command = CF.row(
    write(
        "cf.reserve",
        Some(|args, limits| parse(args, limits.cuckoo).map(drop)),
    ),
    Arity::AtLeast(3),
    WRITES_FAST,
    create_empty,
    docs(
        "O(1)",
        "Creates an empty cuckoo filter",
        &[
            KEY,
            integer("capacity"),
            integer("bucketsize").token("BUCKETSIZE").optional(),
            integer("maxiterations").token("MAXITERATIONS").optional(),
            integer("expansion").token("EXPANSION").optional(),
        ],
    ),
);

fn parse(args: &Args<'_>, defaults: CuckooSettings) -> CommandResult<CuckooSettings> {
    if args.len().is_multiple_of(2) {
        return Err(wrong_arity(args));
    }
    let mut settings = defaults;
    settings.capacity = parse_int(args.at(2)).ok_or(BAD_CAPACITY)?;
    // Backwards, since the first of a repeated option counts in RedisBloom.
    for at in (3..args.len()).step_by(2).rev() {
        let word = args.at(at + 1);
        match &args.at(at).to_ascii_lowercase()[..] {
            b"bucketsize" => settings.bucket_size = option("BUCKETSIZE", word, 1, 255)? as u8,
            b"maxiterations" => settings.iterations = option("MAXITERATIONS", word, 1, 65_535)?,
            b"expansion" => settings.expansion = option("EXPANSION", word, 0, 32_768)?,
            _ => return Err(CommandError::SYNTAX),
        }
    }
    Ok(settings)
}

fn option(name: &str, word: &[u8], least: u16, most: u16) -> CommandResult<u16> {
    match parse_int(word).map(u16::try_from) {
        Some(Ok(number)) if (least..=most).contains(&number) => Ok(number),
        Some(_) => Err(CommandError::with(format!(
            "{name}: value must be an integer between {least} and {most}, inclusive."
        ))),
        None => Err(CommandError::with(format!("Couldn't parse {name}"))),
    }
}

pub(super) fn check_capacity(settings: CuckooSettings) -> CommandResult {
    match settings.capacity < 2 * i64::from(settings.bucket_size) {
        true => Err(CommandError::new(
            "Capacity must be at least (BucketSize * 2)",
        )),
        false => Ok(()),
    }
}

fn create_empty(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let settings = parse(args, context.limits().cuckoo)?;
    check_capacity(settings)?;
    if context.edit::<Cuckoo>(args.at(1))?.is_some() {
        return Err(KEY_EXISTS);
    }
    let filter = new_filter(settings)?;
    let header = filter.header();
    reserve(context, args.at(1), Contents::Cuckoo(filter), "cf.reserve")?;
    log_creation(context.log(), args.at(1), header);
    reply.ok();
    Ok(())
}

pub(super) fn new_filter(settings: CuckooSettings) -> CommandResult<Cuckoo> {
    let buckets = (settings.capacity / i64::from(settings.bucket_size)).max(2) as u64;
    let header = CuckooHeader {
        buckets: buckets.next_power_of_two(),
        tables: 1,
        bucket_size: settings.bucket_size,
        iterations: settings.iterations,
        expansion: match settings.expansion {
            0 => 0,
            factor => factor.next_power_of_two(),
        },
        ..CuckooHeader::default()
    };
    Cuckoo::new(header).ok_or(TOO_LARGE)
}

/// Logs all properties of a new filter, as readers of the log may have other defaults.
pub(super) fn log_creation(log: &mut ShardLog, key: &[u8], header: CuckooHeader) {
    // The least capacity for this many buckets, so that it is never above the largest that Redis accepts.
    let capacity = (header.buckets / 2 + 1) * u64::from(header.bucket_size);
    let options = format!(
        "{capacity} BUCKETSIZE {} MAXITERATIONS {} EXPANSION {}",
        header.bucket_size, header.iterations, header.expansion
    );
    let mut words = vec![&b"CF.RESERVE"[..], key];
    words.extend(options.split(' ').map(str::as_bytes));
    log.instead(&words);
}
