//! BF.EXISTS, BF.MEXISTS, BF.CARD, BF.INFO and BF.DEBUG.

use super::row::{ITEM, KEY, NOT_FOUND, READS, docs, row};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::Acl;
use engine::command::head::{Head, Needs, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command};
use engine::command::value_use::KeyUse;
use engine::resp::double::general_text;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::context::ShardContext;
use engine::value::Contents;
use engine::value::bloom::{Bloom, Filter};
use engine::value::piece::Wants;

pub(super) const EXISTS: Command = row(
    Head::read("bf.exists", Needs::Sketch(want_tested), Route::ByKey),
    Arity::Exactly(3),
    READS,
    exists,
    docs(
        "O(K) for K hash functions",
        "Tests whether an item may be in a Bloom filter",
        &[KEY, ITEM],
    ),
)
.in_category(Acl::SLOW);

pub(super) const MEXISTS: Command = row(
    Head::read("bf.mexists", Needs::Sketch(want_tested), Route::ByKey),
    Arity::AtLeast(3),
    READS,
    exist_many,
    docs(
        "O(K N) for K hash functions and N items",
        "Tests whether items may be in a Bloom filter",
        &[KEY, ITEM.multiple()],
    ),
)
.in_category(Acl::SLOW);

pub(super) const CARD: Command = row(
    Head::read("bf.card", Needs::Value, Route::ByKey),
    Arity::Exactly(2),
    READS,
    count,
    docs(
        "O(1)",
        "Counts the items that were added to a Bloom filter",
        &[KEY],
    ),
);

pub(super) const INFO: Command = row(
    Head::read("bf.info", Needs::Value, Route::ByKey),
    Arity::AtLeast(2),
    READS,
    info,
    docs(
        "O(1)",
        "Describes a Bloom filter",
        &[KEY, Argument::new("field", ArgumentKind::String).optional()],
    ),
);

pub(super) const DEBUG: Command = row(
    Head::read("bf.debug", Needs::Value, Route::ByKey),
    Arity::Exactly(2),
    READS,
    debug,
    docs(
        "O(N) for N bitmaps",
        "Describes each bitmap of a Bloom filter",
        &[KEY],
    ),
);

/// Names the pieces for testing items. Each round reads one more bit of an item, as most tests end at an early bit.
pub(super) fn want_items(bloom: &Bloom, items: &Args<'_>, wants: &mut Wants) {
    wants.rehearse(bloom, |bloom| {
        items.iter().for_each(|item| _ = bloom.contains(item))
    });
}

fn want_tested(value: &Contents, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    if let Contents::Bloom(bloom) = value {
        want_items(bloom, &key.args.skip(2), wants);
    }
    Ok(())
}

fn exists(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    // A key of another type counts as missing.
    let bloom = context.read_as::<Bloom>(args.at(1)).unwrap_or(None);
    for item in args.skip(2).iter() {
        reply.boolean(bloom.is_some_and(|bloom| bloom.contains(item)));
    }
    Ok(())
}

fn exist_many(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    reply.array(args.len() - 2);
    exists(context, args, reply)
}

fn count(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let bloom = context.read_as::<Bloom>(args.at(1))?;
    reply.integer(bloom.map_or(0, |bloom| bloom.summary().items as i64));
    Ok(())
}

fn info(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    if args.len() > 3 {
        return Err(CommandError::arity("bf.info"));
    }
    let bloom = context.read_as::<Bloom>(args.at(1))?.ok_or(NOT_FOUND)?;
    let (summary, shapes) = (bloom.summary(), bloom.filters().iter().map(Filter::shape));
    // The size is the one that RedisBloom reports. MEMORY USAGE has that of this server.
    let size = shapes
        .clone()
        .fold(32, |size, shape| size + 64 + shape.bits / 8);
    let mut fields = vec![
        (
            "capacity",
            "Capacity",
            Some(shapes.map(|shape| shape.capacity).sum()),
        ),
        ("size", "Size", Some(size)),
        (
            "filters",
            "Number of filters",
            Some(bloom.filters().len() as u64),
        ),
        ("items", "Number of items inserted", Some(summary.items)),
        (
            "expansion",
            "Expansion rate",
            summary.scales().then_some(summary.expansion.into()),
        ),
    ];
    fields.retain(|(word, ..)| args.len() == 2 || args.is(2, word));
    let has_names = args.len() == 2 || reply.protocol() == Protocol::Resp3;
    match fields.len() {
        0 => return Err(CommandError::new("Invalid information value")),
        count if has_names => reply.map(count),
        count => reply.array(count),
    }
    for (_, name, value) in fields {
        if has_names {
            reply.simple(name);
        }
        match value {
            Some(number) => reply.integer(number as i64),
            None => reply.null(),
        }
    }
    Ok(())
}

fn debug(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let bloom = context.read_as::<Bloom>(args.at(1))?.ok_or(NOT_FOUND)?;
    reply.array(1 + bloom.filters().len());
    reply.bulk(format!("size:{}", bloom.summary().items).as_bytes());
    for shape in bloom.filters().iter().map(Filter::shape) {
        let line = format!(
            "bytes:{} bits:{} hashes:{} hashwidth:64 capacity:{} size:{} ratio:{}",
            shape.bytes(),
            shape.bits,
            shape.hashes,
            shape.capacity,
            shape.items,
            general_text(shape.error, 6)
        );
        reply.bulk(line.as_bytes());
    }
    Ok(())
}
