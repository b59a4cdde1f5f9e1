//! BF.SCANDUMP and BF.LOADCHUNK: copy a filter in chunks. The cursor of a chunk is 1 plus the bytes of all bitmaps up to its end.

use std::ops::Range;

use super::options::fitting;
use super::row::{KEY, NOT_FOUND, WRITES, docs, row};
use crate::sketches::{note_new_cells, room_for_bitmaps, want_loaded_chunk};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command};
use engine::command::value_use::KeyUse;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Contents;
use engine::value::bloom::{Bloom, ChunkError};
use engine::value::piece::Wants;
use engine::value::sketches::Sketch;
use engine::value::string::parse_int;

const CURSOR: Argument = Argument::new("iterator", ArgumentKind::Integer);
const BAD_DATA: CommandError = CommandError::new("ERR received bad data");

pub(super) const SCANDUMP: Command = row(
    Head::read("bf.scandump", Needs::Sketch(want_dumped), Route::ByKey),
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
    Head::write(
        "bf.loadchunk",
        Needs::Sketch(want_loaded_chunk),
        Route::ByKey,
    )
    .effect(WriteEffect::by_copy(None)),
    Arity::Exactly(4),
    WRITES,
    load,
    docs(
        "O(N) for N bytes",
        "Restores a chunk of a Bloom filter",
        &[KEY, CURSOR, Argument::new("data", ArgumentKind::String)],
    ),
);

fn chunk_at(bloom: &Bloom, cursor: i64) -> Option<Range<usize>> {
    bloom.chunk(usize::try_from(cursor).ok()?.checked_sub(1)?)
}

fn want_dumped(value: &Contents, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    if let Contents::Bloom(bloom) = value
        && let Some(chunk) = parse_int(key.args.at(2)).and_then(|cursor| chunk_at(bloom, cursor))
    {
        wants.need_cells(bloom.cells(), chunk);
    }
    Ok(())
}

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
        let chunk = chunk_at(bloom, cursor).unwrap_or_default();
        reply.count(if chunk.is_empty() { 0 } else { chunk.end + 1 });
        reply.bulk(&bloom.cells().read(chunk));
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
    let room = room_for_bitmaps(context);
    let (mut bloom, chunk) = (context.edit_or_create::<Bloom>(args.at(1))?, args.at(3));
    let is_new = bloom.filters().is_empty();
    match (bloom.filters(), cursor) {
        ([], 1) => *bloom = fitting(Bloom::from_header(chunk).ok_or(BAD_DATA)?, room)?,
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
    if is_new {
        note_new_cells(context, args.at(1), 0);
    }
    reply.ok();
    Ok(())
}
