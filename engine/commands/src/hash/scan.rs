//! HSCAN: iterates over the fields of a hash, one batch per call.

use crate::element::reply_element;
use engine::command::args::Args;
use engine::command::common_arguments::COUNT;
use engine::command::error::CommandError;
use engine::command::flags::Acl;
use engine::command::head::{Head, Needs, Route};
use engine::command::scan_options::{
    CURSOR, MATCH, ScanOptions, cursor, open_step, walk, write_step,
};
use engine::command::spec::{Argument, Command, Docs};

use engine::command::cursor::ElementCursors;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::hash::Hash;

pub(super) const HSCAN: Command = walk(
    Head::read("hscan", Needs::Value, Route::Cursor),
    Acl::HASH,
    Docs::new(
        "hash",
        "2.8.0",
        "O(1) for each call, O(N) for a complete iteration over N fields",
        "Iterates over the fields and values of a hash, one batch per call",
    )
    .arguments(&[
        Argument::key(),
        CURSOR,
        MATCH,
        COUNT,
        Argument::word("novalues", "NOVALUES").optional(),
    ]),
    hscan,
);

fn hscan(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let cursors = ElementCursors::of(context);
    let from = cursors.position(cursor(args.at(2))?);
    let now = context.due_by();
    let Some(hash) = context.read_as::<Hash>(args.at(1))? else {
        open_step(0, 0, reply);
        return Ok(());
    };
    let (options, with_values) = ScanOptions::parse_for_pairs(args, 3, "novalues")?;
    write_step(reply, |reply| {
        let mut elements = 0;
        let next = hash.scan(from, options.count, now, &mut |name, value| {
            if name.with_bytes(|name| options.matches(name)) {
                reply_element(reply, name);
                if with_values {
                    reply_element(reply, value);
                }
                elements += 1 + usize::from(with_values);
            }
        });
        (cursors.cursor(next), elements)
    });
    Ok(())
}
