//! BF.RESERVE, BF.ADD, BF.MADD and BF.INSERT: create filters and add items.

use super::inspect::want_items;
use super::options::Options;
use super::row::{ITEM, KEY, WRITES, docs, row};
use crate::sketches::{note_new_cells, room_for_bitmaps};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command};
use engine::command::value_use::KeyUse;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Contents;
use engine::value::bloom::{AddError, Bloom};
use engine::value::piece::Wants;
use engine::value::sketches::Sketch;

const ADDS: Flags = WRITES.union(Flags::FAST);
const ERROR: Argument = Argument::new("error", ArgumentKind::Double);
const CAPACITY: Argument = Argument::new("capacity", ArgumentKind::Integer);
const EXPANSION: Argument = Argument::new("expansion", ArgumentKind::Integer)
    .token("EXPANSION")
    .optional();
const NONSCALING: Argument = Argument::word("nonscaling", "NONSCALING").optional();

pub(super) const RESERVE: Command = row(
    Head::write("bf.reserve", Needs::Value, Route::ByKey).effect(WriteEffect::by_copy(Some(
        |args, _| Options::of_reserve(args).map(drop),
    ))),
    Arity::AtLeast(4),
    ADDS,
    reserve,
    docs(
        "O(1)",
        "Creates an empty Bloom filter",
        &[KEY, ERROR, CAPACITY, EXPANSION, NONSCALING],
    ),
);

pub(super) const ADD: Command = row(
    Head::write("bf.add", Needs::Sketch(want_added), Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(None)),
    Arity::Exactly(3),
    ADDS,
    |context, args, reply| add(&Options::DEFAULT, context, args, reply).map(drop),
    docs(
        "O(K) for K hash functions",
        "Adds an item to a Bloom filter",
        &[KEY, ITEM],
    ),
)
.in_category(Acl::SLOW);

pub(super) const MADD: Command = row(
    Head::write("bf.madd", Needs::Sketch(want_added), Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(None)),
    Arity::AtLeast(3),
    ADDS,
    |context, args, reply| add_many(&Options::DEFAULT, context, args, reply),
    docs(
        "O(K N) for K hash functions and N items",
        "Adds items to a Bloom filter",
        &[KEY, ITEM.multiple()],
    ),
)
.in_category(Acl::SLOW);

pub(super) const INSERT: Command = row(
    Head::write("bf.insert", Needs::Sketch(want_inserted), Route::ByKey).effect(
        WriteEffect::keeps_key_in_place(Some(|args, _| Options::of_insert(args).map(drop))),
    ),
    Arity::AtLeast(4),
    ADDS,
    |context, args, reply| add_many(&Options::of_insert(args)?, context, args, reply),
    docs(
        MADD.docs.complexity,
        "Adds items to a Bloom filter, with options for creating it",
        &[
            KEY,
            CAPACITY.token("CAPACITY").optional(),
            ERROR.token("ERROR").optional(),
            EXPANSION,
            Argument::word("nocreate", "NOCREATE").optional(),
            NONSCALING,
            ITEM.token("ITEMS").multiple(),
        ],
    ),
)
.in_category(Acl::SLOW);

fn want_additions(value: &Contents, items: &Args<'_>, wants: &mut Wants) {
    if let Contents::Bloom(bloom) = value {
        want_items(bloom, items, wants);
        for item in items.iter() {
            bloom.want_bits(item, wants);
        }
    }
}

fn want_added(value: &Contents, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    want_additions(value, &key.args.skip(2), wants);
    Ok(())
}

fn want_inserted(value: &Contents, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    want_additions(
        value,
        &key.args.skip(Options::of_insert(key.args)?.first_item),
        wants,
    );
    Ok(())
}

fn reserve(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let options = Options::of_reserve(args)?;
    let (defaults, room) = (context.limits().bloom, room_for_bitmaps(context));
    let mut bloom = context.edit_or_create::<Bloom>(args.at(1))?;
    if !bloom.filters().is_empty() {
        return Err(CommandError::new("ERR item exists"));
    }
    let shape;
    (*bloom, shape) = options.create(defaults, room)?;
    bloom.log().instead(&Vec::from_iter(
        args.iter()
            .take(2)
            .chain(shape.iter().map(String::as_bytes)),
    ));
    bloom.commit(Event::module("bf.reserve"));
    note_new_cells(context, args.at(1), 0);
    reply.ok();
    Ok(())
}

fn add_many(
    options: &Options,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let start = reply.position();
    let count = add(options, context, args, reply)?;
    reply.array_at(start, count);
    Ok(())
}

/// Replies for each item, up to the first that finds no room. Returns the number of replies.
fn add(
    options: &Options,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult<usize> {
    let items = args.skip(options.first_item);
    let (defaults, room) = (context.limits().bloom, room_for_bitmaps(context));
    let mut bloom = context.edit_or_create::<Bloom>(args.at(1))?;
    let former_len = bloom.cells().len();
    let mut shape = Vec::new();
    if bloom.filters().is_empty() {
        (*bloom, shape) = options.create(defaults, room)?;
    }
    bloom.keep_bits(items.iter());
    let max_len = former_len.saturating_add(room);
    let (mut done, mut has_changed) = (0, false);
    let result = items.iter().try_for_each(|item| {
        let is_new = bloom.add(item, max_len)?;
        reply.boolean(is_new);
        (done, has_changed) = (done + 1, has_changed || is_new);
        Ok(())
    });
    match result {
        Ok(()) => {}
        Err(AddError::Full) => reply.error("ERR non scaling filter is full"),
        Err(AddError::TooLarge) => reply.error("ERR problem inserting into filter"),
    }
    if has_changed && let [error, capacity, growth @ ..] = &shape[..] {
        let options = ["ERROR", error, "CAPACITY", capacity]
            .into_iter()
            .chain(growth.iter().map(String::as_str))
            .chain(["ITEMS"]);
        let head = [b"BF.INSERT", args.at(1)]
            .into_iter()
            .chain(options.map(str::as_bytes));
        bloom
            .log()
            .instead(&Vec::from_iter(head.chain(items.iter().take(done))));
    } else if has_changed && result.is_err() {
        // A replica with more memory must not add the rest.
        let words: Vec<&[u8]> = args.iter().take(options.first_item + done).collect();
        bloom.log().instead(&words);
    }
    if has_changed {
        let has_grown = bloom.cells().len() > former_len;
        bloom.commit(Event::module("bf.add"));
        if has_grown {
            note_new_cells(context, args.at(1), former_len);
        }
    } else {
        bloom.leave();
    }
    Ok(done + usize::from(result.is_err()))
}
