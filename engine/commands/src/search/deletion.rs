//! The deletion of an index's documents, at once or in batches that the server sends.

use engine::budget::Budget;
use search::schema::{Index, Serial};

use super::define::{everywhere, head};
use super::{
    INDEX, INTERNAL_WRITE, OPTIONS, Use, check_access, docs, node_row, speaks_for_all, text,
};
use engine::command::error::{CommandError, CommandResult};
use engine::command::number::integer;
use engine::command::spec::{Arity, Command, Join};
use engine::effect::event::Event;
use engine::resp::args::Args;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::shard::indexes::{Disk, INDEXED};

/// Number of documents of a temporary index that a shard deletes at once.
const TEMPORARY_BATCH: usize = 16;
/// The same at the moment of its end. So an index of a usual size goes in one step with its documents.
const FIRST_TEMPORARY_BATCH: usize = 1024;

/// `_FT.PURGE count command index [option] [SCOPE scope]`
pub(super) const PURGE: Command = node_row(
    head("_ft.purge", |args, _| integer(args.at(1)).map(drop)),
    Arity::AtLeast(4),
    INTERNAL_WRITE,
    everywhere(purge, Join::Sum),
    docs(
        "O(count)",
        "Deletes some of the documents that a command is about to drop",
        &[text("count"), text("command"), INDEX, OPTIONS],
    )
    .internal(),
);

/// `_FT.EXPIRE serial BEGIN last-use | DELETE | DROP | CANCEL`
pub(super) const EXPIRE: Command = node_row(
    head("_ft.expire", |args, _| Step::parse(args).map(drop)),
    Arity::AtLeast(3),
    INTERNAL_WRITE,
    everywhere(expire, Join::Sum),
    docs(
        "O(1), or O(N) if N documents are left at the last step",
        "Takes a step in the removal of a temporary index",
        &[text("serial"), text("step"), text("last-use").optional()],
    )
    .internal(),
);

/// Replies 0 if the shard has no further documents.
fn purge(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let count = integer(args.at(1))?.max(1) as usize;
    let change = &args.skip(2);
    let catalog = context.shard().catalog();
    let last = args.len() - 1;
    let is_meant = |index: &Index| {
        let is_named = last > 4 && args.is(last - 1, "scope");
        !is_named || args.at(last) == index.definition.scope().to_string().as_bytes()
    };
    let index = catalog.find(change.at(1)).filter(|index| is_meant(index));
    let index = index.ok_or(CommandError::new("Unknown Index name"))?;
    check_access(context, change, &index.definition, Use::Deletion)?;
    let is_done = delete_some(context, index.serial, count, Disk::Later)?;
    reply.integer((!is_done).into());
    Ok(())
}

/// A step in the removal of a temporary index.
enum Step {
    Begin { last_use: u64 },
    Delete,
    Drop,
    Cancel,
}

impl Step {
    fn parse(args: &Args<'_>) -> CommandResult<Step> {
        match (&args.at(2).to_ascii_lowercase()[..], args.len()) {
            (b"begin", 4) => Ok(Step::Begin {
                last_use: integer(args.at(3))? as u64,
            }),
            (b"delete", 3) => Ok(Step::Delete),
            (b"drop", 3) => Ok(Step::Drop),
            (b"cancel", 3) => Ok(Step::Cancel),
            _ => Err(CommandError::SYNTAX),
        }
    }
}

/// Replies 0 unless DELETE has left documents on the shard.
fn expire(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let step = Step::parse(args)?;
    let catalog = context.shard().catalog();
    let index = catalog.get(Serial(integer(args.at(1))? as u64));
    let mut is_done = true;
    context.log().nothing();
    // A new index may have needed the name, and has then completed the removal.
    if let Some(index) = index.filter(|index| index.definition.lifetime_ms.is_some()) {
        check_access(context, args, &index.definition, Use::Deletion)?;
        match (step, index.ended_at) {
            (Step::Begin { last_use }, None) => {
                context
                    .shard()
                    .adopt_catalog(catalog.with_end(index, Some(last_use)));
                delete_some(context, index.serial, FIRST_TEMPORARY_BATCH, Disk::Later)?;
            }
            (Step::Delete, Some(_)) => {
                is_done = delete_some(context, index.serial, TEMPORARY_BATCH, Disk::Later)?;
            }
            (Step::Drop, Some(_)) => drop_with_documents(context, index)?,
            (Step::Cancel, Some(_)) => context.shard().adopt_catalog(catalog.with_end(index, None)),
            (Step::Begin { .. }, Some(_)) | (Step::Delete | Step::Drop | Step::Cancel, None) => {}
        }
    }
    reply.integer((!is_done).into());
    Ok(())
}

/// Drops a temporary index that has ended.
pub(super) fn drop_with_documents(context: &mut ShardContext<'_>, index: &Index) -> CommandResult {
    delete_all(context, index.serial)?;
    let catalog = context.shard().catalog().without(index);
    context.shard().adopt_catalog(catalog);
    if speaks_for_all(context) {
        context.shard().changes += 1;
    }
    context
        .log()
        .instead(&[b"FT.DROPINDEX", &index.definition.name]);
    Ok(())
}

pub(super) fn delete_all(context: &mut ShardContext<'_>, serial: Serial) -> CommandResult {
    // Documents may have come behind the cursor of earlier batches.
    context.shard().indexes.deletions.remove(&serial);
    while !delete_some(context, serial, 1024, Disk::Blocks)? {}
    Ok(())
}

/// Deletes up to `count` documents of an index. Returns true if it has no more.
fn delete_some(
    context: &mut ShardContext<'_>,
    serial: Serial,
    count: usize,
    disk: Disk,
) -> CommandResult<bool> {
    if context.db() != INDEXED {
        return Err(CommandError::new(
            "ERR Documents can only be deleted while database 0 is selected",
        ));
    }
    let (now, shard) = (context.now(), context.shard());
    let is_complete = shard.complete_index(serial, now, disk, &mut Budget::new(shard.limits.step));
    let count = match is_complete {
        true => count,
        // Delete more documents than one step of indexing adds, so that the index stops growing.
        false if shard.is_over_limit() => count.max(256),
        false => return Ok(false),
    };
    let catalog = shard.catalog();
    let Some(keys) = catalog
        .get(serial)
        .and_then(|index| shard.documents_to_delete(index, count, now))
    else {
        context.log().nothing();
        return Ok(is_complete);
    };
    let is_last = shard.indexes.deletions.get(&serial) == Some(&u32::MAX);
    if !is_complete {
        // The scan gives the freed ids to further documents.
        shard.indexes.deletions.remove(&serial);
    }
    let deleted = keys
        .iter()
        .map(Vec::as_slice)
        .filter(|key| context.delete(key, Event::DEL));
    let deleted = Vec::from_iter(deleted);
    context.log().nothing();
    deleted
        .iter()
        .for_each(|key| context.log().instead(&[b"UNLINK", key]));
    Ok(is_complete && is_last)
}
