//! CF.SCANDUMP and CF.LOADCHUNK: copy a filter in chunks. The cursor of a chunk is 1 plus the bytes of all tables up to its end.

use super::bounds::reserve;
use super::cuckoo_create::{KEY_EXISTS, NOT_FOUND};
use super::row::{CF, KEY, READS, WRITES, docs, integer, read_cells, write_cells};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command};
use engine::command::value_use::KeyUse;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::Contents;
use engine::value::piece::Wants;
use engine::value::sketches::{Cuckoo, CuckooHeader, Sketch};
use engine::value::string::parse_int;

const MOST_CHUNK_BYTES: usize = 1 << 20;
const BAD_CURSOR: CommandError = CommandError::new("Invalid position");
const BAD_CHUNK: CommandError = CommandError::new("Couldn't load chunk!");

pub(super) const SCANDUMP: Command = CF.row(
    read_cells("cf.scandump", want_dumped),
    Arity::Exactly(3),
    READS,
    dump,
    docs(
        "O(N) for N bytes",
        "Returns the next chunk of a cuckoo filter",
        &[KEY, integer("iterator")],
    ),
);

pub(super) const LOADCHUNK: Command = CF.row(
    write_cells("cf.loadchunk", want_loaded_chunk, None),
    Arity::Exactly(4),
    WRITES,
    load,
    docs(
        "O(N) for N bytes",
        "Restores a chunk of a cuckoo filter",
        &[
            KEY,
            integer("iterator"),
            Argument::new("data", ArgumentKind::String),
        ],
    ),
);

fn parse_cursor(word: &[u8]) -> CommandResult<usize> {
    parse_int(word)
        .and_then(|cursor| cursor.try_into().ok())
        .ok_or(BAD_CURSOR)
}

fn want_dumped(value: &Contents, key: &KeyUse<'_>, wants: &mut Wants) -> CommandResult {
    if let Contents::Cuckoo(filter) = value
        && let Some(start) = parse_cursor(key.args.at(2))?.checked_sub(1)
    {
        wants.need_cells(filter.cells(), start..start + MOST_CHUNK_BYTES);
    }
    Ok(())
}

/// Also serves BF.LOADCHUNK, which has the same cursors.
pub(crate) fn want_loaded_chunk(
    value: &Contents,
    key: &KeyUse<'_>,
    wants: &mut Wants,
) -> CommandResult {
    let end = parse_cursor(key.args.at(2))?.saturating_sub(1);
    if let Some(cells) = value.cells() {
        wants.need_cells(cells, end.saturating_sub(key.args.at(3).len())..end);
    }
    Ok(())
}

fn dump(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let cursor = parse_cursor(args.at(2))?;
    let filter = context.read_as::<Cuckoo>(args.at(1))?.ok_or(NOT_FOUND)?;
    let start = cursor.saturating_sub(1);
    reply.array(2);
    // As in RedisBloom, an empty filter has no chunks.
    match filter
        .table_around(start)
        .filter(|_| filter.header().items > 0)
    {
        None => {
            reply.integer(0);
            reply.null();
        }
        Some(_) if cursor == 0 => {
            reply.integer(1);
            reply.bulk(&filter.header().to_bytes());
        }
        Some(table) => {
            let end = table.end.min(start + MOST_CHUNK_BYTES);
            reply.count(end + 1);
            reply.bulk(&filter.cells().read(start..end));
        }
    }
    Ok(())
}

fn load(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let end = parse_cursor(args.at(2))?.checked_sub(1).ok_or(BAD_CURSOR)?;
    let chunk = args.at(3);
    if end == 0 {
        if context.edit::<Cuckoo>(args.at(1))?.is_some() {
            return Err(KEY_EXISTS);
        }
        let filter = CuckooHeader::from_bytes(chunk)
            .and_then(Cuckoo::new)
            .ok_or(CommandError::new("Invalid header"))?;
        reserve(
            context,
            args.at(1),
            Contents::Cuckoo(filter),
            "cf.loadchunk",
        )?;
    } else {
        let mut filter = context.edit::<Cuckoo>(args.at(1))?.ok_or(NOT_FOUND)?;
        let start = end.checked_sub(chunk.len()).ok_or(BAD_CHUNK)?;
        if chunk.is_empty()
            || filter
                .table_around(start)
                .is_none_or(|table| end > table.end)
        {
            return Err(BAD_CHUNK);
        }
        filter.cells_mut().write(start, chunk);
        filter.commit(Event::module("cf.loadchunk"));
    }
    reply.ok();
    Ok(())
}
