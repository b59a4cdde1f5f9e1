//! CMS.MERGE and TDIGEST.MERGE. Each shard hands over clones of its sketches, from which one core makes the new value.

use super::bounds::Allowance;
use super::count_min::{self, NO_SKETCH};
use super::digest_change::{
    self, COMPRESSION, NO_DIGEST, TOO_FINE, WRONG_KEYWORD, check_compression, digest_error,
    parse_positive,
};
use super::row::{WRITES, integer, store, write, wrong_arity};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::Flags;
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::payload::Payload;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run, Steps};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::shard::parcel::Parcel;
use engine::value::collection::Variant;
use engine::value::paged::Paged;
use engine::value::sketches::{CountMin, TDigest, Weighted};
use engine::value::string::parse_int;
use engine::value::{Contents, Value};

// Indexes of arguments.
const TARGET: usize = 1;
const COUNT: usize = 2;
const FIRST_SOURCE: usize = 3;

const KEYS: &[KeySpec] = &[
    KeySpec::at(TARGET, KeyFlags::RW_ACCESS_UPDATE),
    KeySpec::counted(COUNT, KeyFlags::RO_ACCESS),
];
const DESTINATION: Argument = Argument::new("destination", ArgumentKind::Key(0));
const SOURCES: Argument = Argument::new("source", ArgumentKind::Key(1)).multiple();

pub(super) const COUNT_MIN: Command = Command {
    head: write("cms.merge", Some(|args, _| parse_weights(args).map(drop))),
    arity: Arity::AtLeast(4),
    flags: WRITES.union(Flags::MOVABLE_KEYS),
    keys: KEYS,
    docs: Docs::new(
        "cms",
        "8.0.0",
        "O(N C) for N sketches of C counters",
        "Sets a count-min sketch to the weighted sum of others",
    )
    .arguments(&[
        DESTINATION,
        integer("numkeys"),
        SOURCES,
        integer("weight").token("WEIGHTS").optional().multiple(),
    ]),
    run: Run::ReadThenWrite(&Steps {
        gather: |context, args, key| {
            gather_count_min(context, args, key).unwrap_or_else(Payload::Refused)
        },
        decide: |args, payloads, reply| decide(merge_count_min(args, payloads), payloads, reply),
        apply: |context, args, key, payload| apply(context, args.at(key), payload, "cms.merge"),
    }),
    ..count_min::INCRBY
};

pub(super) const T_DIGEST: Command = Command {
    head: write(
        "tdigest.merge",
        Some(|args, _| DigestOptions::parse(args).map(drop)),
    ),
    acl: digest_change::ADD.acl,
    docs: Docs::new(
        "tdigest",
        "8.0.0",
        "O(N C log C) for N digests with the compression C",
        "Merges t-digests into one",
    )
    .arguments(&[
        DESTINATION,
        integer("numkeys"),
        SOURCES,
        COMPRESSION,
        Argument::word("override", "OVERRIDE").optional(),
    ]),
    run: Run::ReadThenWrite(&Steps {
        gather: |context, args, key| {
            gather_digest(context, args, key).unwrap_or_else(Payload::Refused)
        },
        decide: |args, payloads, reply| decide(merge_digests(args, payloads), payloads, reply),
        apply: |context, args, key, payload| apply(context, args.at(key), payload, "tdigest.merge"),
    }),
    ..COUNT_MIN
};

fn payload_of(sketch: Contents) -> Payload {
    Payload::Value(Parcel::new(sketch.into(), None))
}

/// The sketch that was gathered. None for a missing key.
fn sketch_in<T: Variant>(payload: &Payload) -> CommandResult<Option<&T>> {
    match payload {
        Payload::Value(parcel) => Ok(T::of(parcel.value.as_ref())),
        Payload::Refused(error) => Err(error.clone()),
        _ => Ok(None),
    }
}

/// The work that each source may cause. Its shard sees no other source, so all get equal shares.
fn share_of_work(context: &ShardContext<'_>, args: &Args<'_>) -> Allowance {
    let sources = parse_int(args.at(COUNT))
        .unwrap_or(1)
        .clamp(1, args.len() as i64);
    Allowance {
        work: Allowance::of(context, args).work / sources as usize,
    }
}

fn decide(
    merged: CommandResult<Contents>,
    payloads: &mut [Payload],
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    payloads.fill_with(Payload::default);
    payloads[0] = payload_of(merged?);
    reply.ok();
    Ok(())
}

fn apply(context: &mut ShardContext<'_>, key: &[u8], payload: Payload, event: &'static str) {
    let Payload::Value(Parcel {
        value: Value::Paged(merged),
        ..
    }) = payload
    else {
        return;
    };
    if let Ok(Some(mut target)) = context.edit::<Paged>(key) {
        target.contents = merged.contents;
        target.commit(Event::module(event));
        return;
    }
    store(context, key, merged.contents, event);
}

/// Returns the weight of each source.
fn parse_weights(args: &Args<'_>) -> CommandResult<Vec<i64>> {
    let count = match parse_int(args.at(COUNT)) {
        Some(count @ 1..) => count as usize,
        Some(_) => return Err(CommandError::new("CMS: Number of keys must be positive")),
        None => return Err(CommandError::new("CMS: invalid numkeys")),
    };
    let end = FIRST_SOURCE + count;
    if end == args.len() {
        return Ok(vec![1; count]);
    }
    match (FIRST_SOURCE..args.len()).rfind(|at| args.is(*at, "weights")) {
        Some(at) if at == end && args.len() - at - 1 == count => {
            let weights: Option<_> = args.skip(at + 1).iter().map(parse_int).collect();
            weights.ok_or(CommandError::new("CMS: invalid weight value"))
        }
        Some(_) => Err(CommandError::new("CMS: wrong number of keys/weights")),
        None => Err(CommandError::new("CMS: wrong number of keys")),
    }
}

fn gather_count_min(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
) -> CommandResult<Payload> {
    let mut allowance = share_of_work(context, args);
    let Some(sketch) = context.read_as::<CountMin>(args.at(key))? else {
        return Ok(Payload::Nothing);
    };
    allowance.spend(sketch.merge_work())?;
    Ok(payload_of(Contents::CountMin(sketch.clone())))
}

fn merge_count_min(args: &Args<'_>, payloads: &[Payload]) -> CommandResult<Contents> {
    let weights = parse_weights(args)?;
    let grid = sketch_in::<CountMin>(&payloads[0])?
        .ok_or(NO_SKETCH)?
        .grid();
    let mut sources = Vec::with_capacity(weights.len());
    for (payload, weight) in payloads[1..].iter().zip(weights) {
        let sketch = sketch_in::<CountMin>(payload)?.ok_or(NO_SKETCH)?;
        if sketch.grid() != grid {
            return Err(CommandError::new("CMS: width/depth is not equal"));
        }
        sources.push(Weighted { sketch, weight });
    }
    CountMin::merged(grid, &sources)
        .map(Contents::CountMin)
        .ok_or(CommandError::new("CMS: MERGE overflow"))
}

#[derive(Default)]
struct DigestOptions {
    compression: Option<u32>,
    /// True if the observations of the target are dropped.
    overrides: bool,
}

impl DigestOptions {
    fn parse(args: &Args<'_>) -> CommandResult<DigestOptions> {
        let end = FIRST_SOURCE + parse_positive(args.at(COUNT), "numkeys")? as usize;
        if end > args.len() {
            return Err(wrong_arity(args));
        }
        let mut options = DigestOptions::default();
        let mut words = args.skip(end).iter();
        while let Some(word) = words.next() {
            if word.eq_ignore_ascii_case(b"override") {
                options.overrides = true;
            } else if word.eq_ignore_ascii_case(b"compression") {
                let number = words.next().ok_or_else(|| wrong_arity(args))?;
                options
                    .compression
                    .get_or_insert(parse_positive(number, "compression parameter")?);
            } else {
                return Err(WRONG_KEYWORD);
            }
        }
        Ok(options)
    }
}

fn gather_digest(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    key: usize,
) -> CommandResult<Payload> {
    if key == TARGET
        && let Some(compression) = DigestOptions::parse(args)?.compression
    {
        check_compression(context, compression)?;
    }
    let mut allowance = share_of_work(context, args);
    let Some(digest) = context.read_as::<TDigest>(args.at(key))? else {
        return Ok(Payload::Nothing);
    };
    if key != TARGET {
        allowance.spend(digest.merge_work())?;
    }
    Ok(payload_of(Contents::TDigest(digest.clone())))
}

fn merge_digests(args: &Args<'_>, payloads: &[Payload]) -> CommandResult<Contents> {
    let options = DigestOptions::parse(args)?;
    let kept = sketch_in::<TDigest>(&payloads[0])?.filter(|_| !options.overrides);
    let mut sources = Vec::from_iter(kept);
    let mut highest = 0;
    for payload in &payloads[1..] {
        let source = sketch_in::<TDigest>(payload)?.ok_or(NO_DIGEST)?;
        highest = highest.max(source.compression());
        sources.push(source);
    }
    let compression = options.compression.or(kept.map(TDigest::compression));
    let empty = TDigest::new(compression.unwrap_or(highest)).ok_or(TOO_FINE)?;
    empty
        .merged(&sources)
        .map(Contents::TDigest)
        .ok_or_else(|| digest_error("overflow detected"))
}
