//! The commands that read a t-digest.

use super::digest_change::{NO_DIGEST, digest_error, numbers, parse_number};
use super::row::{KEY, READS, READS_FAST, TDIGEST, docs, double, field, integer, read};
use engine::command::args::Args;
use engine::command::error::CommandResult;
use engine::command::spec::{Arity, Command};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::sketches::{DigestHeader, Distribution, TDigest};
use engine::value::string::parse_int;

/// The rank of any value in a digest without observations.
const NO_RANK: i64 = -2;

pub(super) const MIN: Command = TDIGEST.row(
    read("tdigest.min"),
    Arity::Exactly(2),
    READS_FAST,
    |context, args, reply| extreme(context, args, reply, |header| header.min),
    docs(
        "O(1)",
        "Returns the least observation of a t-digest",
        &[KEY],
    ),
);

pub(super) const MAX: Command = TDIGEST.row(
    read("tdigest.max"),
    Arity::Exactly(2),
    READS_FAST,
    |context, args, reply| extreme(context, args, reply, |header| header.max),
    docs(
        "O(1)",
        "Returns the greatest observation of a t-digest",
        &[KEY],
    ),
);

pub(super) const QUANTILE: Command = TDIGEST.row(
    read("tdigest.quantile"),
    Arity::AtLeast(3),
    READS_FAST,
    |context, args, reply| estimates(context, args, reply, parse_quantile, Distribution::quantile),
    docs(
        "O((C + N) log C) for the compression C and N arguments",
        "Estimates the values below which given shares of the observations lie",
        &[KEY, double("quantile").multiple()],
    ),
);

pub(super) const CDF: Command = TDIGEST.row(
    read("tdigest.cdf"),
    Arity::AtLeast(3),
    READS_FAST,
    |context, args, reply| {
        estimates(
            context,
            args,
            reply,
            |word| parse_number(word, "cdf"),
            Distribution::share_below,
        )
    },
    docs(
        "O((C + N) log C) for the compression C and N arguments",
        "Estimates the shares of the observations below given values",
        &[KEY, double("value").multiple()],
    ),
);

pub(super) const BYRANK: Command = TDIGEST.row(
    read("tdigest.byrank"),
    Arity::AtLeast(3),
    READS_FAST,
    |context, args, reply| estimates(context, args, reply, parse_rank, Distribution::at_rank),
    docs(
        "O((C + N) log C) for the compression C and N arguments",
        "Estimates the values with given ranks",
        &[KEY, integer("rank").multiple()],
    ),
);

pub(super) const BYREVRANK: Command = TDIGEST.row(
    read("tdigest.byrevrank"),
    Arity::AtLeast(3),
    READS_FAST,
    |context, args, reply| {
        estimates(
            context,
            args,
            reply,
            parse_rank,
            Distribution::at_reverse_rank,
        )
    },
    docs(
        "O((C + N) log C) for the compression C and N arguments",
        "Estimates the values with given ranks, counted from the greatest",
        &[KEY, integer("reverse_rank").multiple()],
    ),
);

pub(super) const RANK: Command = TDIGEST.row(
    read("tdigest.rank"),
    Arity::AtLeast(3),
    READS_FAST,
    |context, args, reply| ranks(context, args, reply, Distribution::rank),
    docs(
        "O((C + N) log C) for the compression C and N arguments",
        "Estimates the numbers of observations below given values",
        &[KEY, double("value").multiple()],
    ),
);

pub(super) const REVRANK: Command = TDIGEST.row(
    read("tdigest.revrank"),
    Arity::AtLeast(3),
    READS_FAST,
    |context, args, reply| ranks(context, args, reply, Distribution::reverse_rank),
    docs(
        "O((C + N) log C) for the compression C and N arguments",
        "Estimates the numbers of observations above given values",
        &[KEY, double("value").multiple()],
    ),
);

pub(super) const TRIMMED_MEAN: Command = TDIGEST.row(
    read("tdigest.trimmed_mean"),
    Arity::Exactly(4),
    READS,
    trimmed_mean,
    docs(
        "O(C log C) for the compression C",
        "Estimates the mean of the observations between two quantiles",
        &[KEY, double("low_cut_quantile"), double("high_cut_quantile")],
    ),
);

pub(super) const INFO: Command = TDIGEST.row(
    read("tdigest.info"),
    Arity::Exactly(2),
    READS_FAST,
    info,
    docs("O(C) for the compression C", "Describes a t-digest", &[KEY]),
);

fn digest<'c>(context: &'c mut ShardContext<'_>, args: &Args<'_>) -> CommandResult<&'c TDigest> {
    context.read_as(args.at(1))?.ok_or(NO_DIGEST)
}

fn parse_quantile(word: &[u8]) -> CommandResult<f64> {
    match parse_number(word, "quantile")? {
        share @ 0.0..=1.0 => Ok(share),
        _ => Err(digest_error("quantile should be in [0,1]")),
    }
}

fn parse_rank(word: &[u8]) -> CommandResult<f64> {
    match parse_int(word) {
        Some(rank @ 0..) => Ok(rank as f64),
        Some(_) => Err(digest_error("rank needs to be non negative")),
        None => Err(digest_error("error parsing rank")),
    }
}

fn extreme(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    select: fn(DigestHeader) -> f64,
) -> CommandResult {
    let header = digest(context, args)?.header();
    reply.double(if header.weight > 0.0 {
        select(header)
    } else {
        f64::NAN
    });
    Ok(())
}

fn estimates(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    parse: fn(&[u8]) -> CommandResult<f64>,
    estimate: fn(&Distribution, f64) -> f64,
) -> CommandResult {
    let curve = digest(context, args)?.distribution();
    let inputs = numbers(args, parse)?;
    reply.array(inputs.len());
    for input in inputs {
        reply.double(curve.map_or(f64::NAN, |curve| estimate(curve, input)));
    }
    Ok(())
}

fn ranks(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    rank: fn(&Distribution, f64) -> i64,
) -> CommandResult {
    let curve = digest(context, args)?.distribution();
    let values = numbers(args, |word| parse_number(word, "value"))?;
    reply.array(values.len());
    for value in values {
        reply.integer(curve.map_or(NO_RANK, |curve| rank(curve, value)));
    }
    Ok(())
}

fn trimmed_mean(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let curve = digest(context, args)?.distribution();
    let low = parse_number(args.at(2), "low_cut_percentile")?;
    let high = parse_number(args.at(3), "high_cut_percentile")?;
    if low.min(high) < 0.0 || low.max(high) > 1.0 {
        return Err(digest_error(
            "low_cut_percentile and high_cut_percentile should be in [0,1]",
        ));
    }
    if low >= high {
        return Err(digest_error(
            "low_cut_percentile should be lower than high_cut_percentile",
        ));
    }
    reply.double(curve.map_or(f64::NAN, |curve| curve.trimmed_mean(low, high)));
    Ok(())
}

fn info(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let digest = digest(context, args)?;
    let DigestHeader { weight, joins, .. } = digest.header();
    let unmerged = digest.centroids_from(digest.settled());
    let unmerged_weight: f64 = unmerged.iter().map(|centroid| centroid.weight).sum();
    reply.map(9);
    field(reply, "Compression", digest.compression().into());
    field(reply, "Capacity", digest.capacity() as u64);
    field(reply, "Merged nodes", digest.settled() as u64);
    field(reply, "Unmerged nodes", unmerged.len() as u64);
    field(reply, "Merged weight", (weight - unmerged_weight) as u64);
    field(reply, "Unmerged weight", unmerged_weight as u64);
    field(reply, "Observations", weight as u64);
    field(reply, "Total compressions", joins);
    // The size is the one that RedisBloom reports. MEMORY USAGE has that of this server.
    field(reply, "Memory usage", 8 + 16 * digest.capacity() as u64);
    Ok(())
}
