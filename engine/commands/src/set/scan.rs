//! SSCAN: iterates over the members of a set, one batch per call.
//!
//! The cursor is a position, and the position of a member follows from that member alone. So a cursor stays valid while the set
//! changes. A small set is returned in one call.

use crate::element::reply_element;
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
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::set::Set;

pub(super) const SSCAN: Command = walk(
    Head::read("sscan", Needs::Value, Route::Cursor),
    Acl::SET,
    Docs::new(
        "set",
        "2.8.0",
        "O(1) for each call, O(N) for a complete iteration over N members",
        "Iterates over the members of a set, one batch per call",
    )
    .arguments(&[Argument::key(), CURSOR, MATCH, COUNT]),
    scan,
);

fn scan(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let cursors = ElementCursors::of(context);
    let from = cursors.position(cursor(args.at(2))?);
    // As Redis does, a missing key is answered before the options are parsed.
    let Some(set) = context.read_as::<Set>(args.at(1))? else {
        open_step(0, 0, reply);
        return Ok(());
    };
    let options = ScanOptions::parse(args, 3, false)?;
    write_step(reply, |reply| {
        let mut elements = 0;
        let next = set.scan(from, options.count, &mut |member| {
            if member.with_bytes(|member| options.matches(member)) {
                reply_element(reply, member);
                elements += 1;
            }
        });
        (cursors.cursor(next), elements)
    });
    Ok(())
}
