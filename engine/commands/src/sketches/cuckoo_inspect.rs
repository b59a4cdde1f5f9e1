//! CF.EXISTS, CF.MEXISTS, CF.COUNT, CF.INFO and CF.DEBUG. For the first three, a key of another type counts as missing.

use super::bounds::{Allowance, want_items};
use super::cuckoo_create::NOT_FOUND;
use super::row::{CF, ITEM, KEY, READS_FAST, docs, field, read, read_cells};
use engine::command::args::Args;
use engine::command::error::CommandResult;
use engine::command::flags::Acl;
use engine::command::spec::{Arity, Command};
use engine::command::value_use::KeyUse;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Contents;
use engine::value::piece::Wants;
use engine::value::sketches::{Cuckoo, Sketch};

pub(super) const EXISTS: Command = CF
    .row(
        read_cells("cf.exists", want_buckets),
        Arity::Exactly(3),
        READS_FAST,
        exists,
        docs(
            "O(T) for T tables",
            "Tests whether an item may be in a cuckoo filter",
            &[KEY, ITEM],
        ),
    )
    .in_category(Acl::SLOW);

pub(super) const MEXISTS: Command = CF
    .row(
        read_cells("cf.mexists", want_buckets),
        Arity::AtLeast(3),
        READS_FAST,
        exist_many,
        docs(
            "O(N T) for N items and T tables",
            "Tests whether items may be in a cuckoo filter",
            &[KEY, ITEM.multiple()],
        ),
    )
    .in_category(Acl::SLOW);

pub(super) const COUNT: Command = CF
    .row(
        read_cells("cf.count", want_buckets),
        Arity::Exactly(3),
        READS_FAST,
        count,
        docs(
            "O(T) for T tables",
            "Estimates how often an item is in a cuckoo filter",
            &[KEY, ITEM],
        ),
    )
    .in_category(Acl::SLOW);

pub(super) const INFO: Command = CF.row(
    read("cf.info"),
    Arity::Exactly(2),
    READS_FAST,
    info,
    docs("O(1)", "Describes a cuckoo filter", &[KEY]),
);

pub(super) const DEBUG: Command = CF.row(
    read("cf.debug"),
    Arity::Exactly(2),
    READS_FAST,
    debug,
    docs("O(1)", "Describes a cuckoo filter in one line", &[KEY]),
);

fn want_buckets(value: &Contents, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    if let Contents::Cuckoo(filter) = value {
        want_items(
            filter,
            key.args,
            1,
            |filter, _| filter.lookup_work(),
            |filter, item| _ = filter.count(item),
            wants,
        );
    }
    Ok(())
}

fn exists(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let filter = context.read_as::<Cuckoo>(args.at(1)).unwrap_or(None);
    reply.boolean(filter.is_some_and(|filter| filter.contains(args.at(2))));
    Ok(())
}

fn exist_many(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let mut allowance = Allowance::of(context, args);
    let filter = context.read_as::<Cuckoo>(args.at(1)).unwrap_or(None);
    let items = args.skip(2);
    allowance.spend(items.len() * filter.map_or(0, Cuckoo::lookup_work))?;
    reply.array(items.len());
    for item in items.iter() {
        reply.boolean(filter.is_some_and(|filter| filter.contains(item)));
    }
    Ok(())
}

fn count(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let filter = context.read_as::<Cuckoo>(args.at(1)).unwrap_or(None);
    reply.count(filter.map_or(0, |filter| filter.count(args.at(2))));
    Ok(())
}

fn info(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let filter = context.read_as::<Cuckoo>(args.at(1))?.ok_or(NOT_FOUND)?;
    let header = filter.header();
    // The size is the one that RedisBloom reports. MEMORY USAGE has that of this server.
    let size = 40 + 16 * u64::from(header.tables) + filter.cells().len() as u64;
    reply.map(8);
    field(reply, "Size", size);
    field(reply, "Number of buckets", header.buckets);
    field(reply, "Number of filters", header.tables.into());
    field(reply, "Number of items inserted", header.items);
    field(reply, "Number of items deleted", header.deletions);
    field(reply, "Bucket size", header.bucket_size.into());
    field(reply, "Expansion rate", header.expansion.into());
    field(reply, "Max iterations", header.iterations.into());
    Ok(())
}

fn debug(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let filter = context.read_as::<Cuckoo>(args.at(1))?.ok_or(NOT_FOUND)?;
    let header = filter.header();
    let line = format!(
        "bktsize:{} buckets:{} items:{} deletes:{} filters:{} max_iterations:{} expansion:{}",
        header.bucket_size,
        header.buckets,
        header.items,
        header.deletions,
        header.tables,
        header.iterations,
        header.expansion
    );
    reply.bulk(line.as_bytes());
    Ok(())
}
