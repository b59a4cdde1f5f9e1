//! ZSCAN: iterates over the members of a sorted set, one batch per call.

use crate::element::reply_text;
use engine::command::args::Args;
use engine::command::common_arguments::COUNT;
use engine::command::cursor::ElementCursors;
use engine::command::error::CommandError;
use engine::command::flags::Acl;
use engine::command::head::{Head, Needs, Route};
use engine::command::scan_options::{
    CURSOR, MATCH, ScanOptions, cursor, open_step, walk, write_step,
};
use engine::command::spec::{Argument, Command, Docs};
use engine::resp::double::{DoubleText, precise_text};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Encoding;
use engine::value::collection::Collection;
use engine::value::sorted_set::SortedSet;

pub(super) const ZSCAN: Command = walk(
    Head::read("zscan", Needs::Value, Route::Cursor),
    Acl::SORTEDSET,
    Docs::new(
        "sorted-set",
        "2.8.0",
        "O(1) for each call, O(N) for a complete iteration over N members",
        "Iterates over the members and scores of a sorted set, one batch per call",
    )
    .arguments(&[
        Argument::key(),
        CURSOR,
        MATCH,
        COUNT,
        Argument::word("noscores", "NOSCORES").optional(),
    ]),
    zscan,
);

fn zscan(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let cursors = ElementCursors::of(context);
    let from = cursors.position(cursor(args.at(2))?);
    // As Redis does, a missing key is answered before the options are parsed.
    let Some(set) = context.read_as::<SortedSet>(args.at(1))? else {
        open_step(0, 0, reply);
        return Ok(());
    };
    let (options, with_scores) = ScanOptions::parse_for_pairs(args, 3, "noscores")?;
    let is_skiplist = set.encoding() == Encoding::Skiplist;
    write_step(reply, |reply| {
        let mut elements = 0;
        let next = set.scan(from, options.count, &mut |member, score| {
            if !member.with_bytes(|member| options.matches(member)) {
                return;
            }
            reply_text(reply, member);
            match with_scores {
                false => {}
                // For a skiplist ZSCAN prints scores with 17 digits, unlike all other commands. Redis does the same.
                true if is_skiplist => reply.bulk(precise_text(score).as_bytes()),
                true => reply.bulk(DoubleText::new(score).as_bytes()),
            }
            elements += 1 + usize::from(with_scores);
        });
        (cursors.cursor(next), elements)
    });
    Ok(())
}
