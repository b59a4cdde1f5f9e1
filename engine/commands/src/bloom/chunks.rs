//! BF.SCANDUMP and BF.LOADCHUNK: copy a filter in chunks. The cursor of a chunk is 1 plus the bytes of all bitmaps up to its end.

use super::row::{KEY, NOT_FOUND, WRITES, docs, row};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::bloom::{Bloom, ChunkError};
use engine::value::string::parse_int;

const CURSOR: Argument = Argument::new("iterator", ArgumentKind::Integer);
const BAD_DATA: CommandError = CommandError::new("ERR received bad data");

pub(super) const SCANDUMP: Command = row(
    Head::read("bf.scandump", Needs::Value, Route::ByKey),
    Arity::Exactly(3),
    Flags::READONLY,
    dump,
    docs(
        "O(N) for N bytes",
        "Returns the next chunk of a Bloom filter",
        &[KEY, CURSOR],
    ),
);

pub(super) const LOADCHUNK: Command = row(
    Head::write("bf.loadchunk", Needs::Value, Route::ByKey).effect(WriteEffect::by_copy(None)),
    Arity::Exactly(4),
    WRITES,
    load,
    docs(
        "O(N) for N bytes",
        "Restores a chunk of a Bloom filter",
        &[KEY, CURSOR, Argument::new("data", ArgumentKind::String)],
    ),
);

fn dump(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let bloom = context.read_as::<Bloom>(args.at(1))?.ok_or(NOT_FOUND)?;
    let cursor =
        parse_int(args.at(2)).ok_or(CommandError::new("Second argument must be numeric"))?;
    reply.array(2);
    if cursor == 0 {
        reply.integer(1);
        reply.bulk(&bloom.header());
    } else {
        let chunk = usize::try_from(cursor)
            .ok()
            .and_then(|cursor| bloom.chunk(cursor - 1));
        reply.integer(chunk.map_or(0, |chunk| cursor + chunk.len() as i64));
        reply.bulk(chunk.unwrap_or_default());
    }
    Ok(())
}

fn load(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let cursor =
        parse_int(args.at(2)).ok_or(CommandError::new("ERR Second argument must be numeric"))?;
    let (mut bloom, chunk) = (context.edit_or_create::<Bloom>(args.at(1))?, args.at(3));
    match (bloom.filters(), cursor) {
        ([], 1) => *bloom = Bloom::from_header(chunk).ok_or(BAD_DATA)?,
        ([], _) => return Err(NOT_FOUND),
        _ if cursor < chunk.len().max(1) as i64 => return Err(BAD_DATA),
        _ => {
            let offset = (cursor as usize - chunk.len())
                .checked_sub(1)
                .ok_or(ChunkError::Offset);
            if let Err(error) = offset.and_then(|offset| bloom.load_chunk(offset, chunk)) {
                bloom.leave();
                return Err(CommandError::new(match error {
                    ChunkError::Offset => "ERR invalid offset - no link found",
                    ChunkError::Length => "ERR invalid chunk - Too big for current filter",
                }));
            }
        }
    }
    bloom.commit(Event::module("bf.loadchunk"));
    reply.ok();
    Ok(())
}
