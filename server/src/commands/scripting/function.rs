//! FUNCTION: manages libraries of functions.

use super::script::end_busy;
use crate::commands::call::{Answered, Call, Done};
use crate::core::waiting::Waiting;
use crate::scripting::busy::Origin;
use crate::scripting::library_change::LibraryChange;
use crate::scripting::library_changes::change_libraries;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::table::table;
use engine::resp::reply::ReplyWriter;
use persistence::rdb::format::Version;
use persistence::rdb::functions_payload;

type Context<'c, 's> = &'c mut Call<'s>;

/// FUNCTION LOAD, DELETE, FLUSH and RESTORE. The change is applied under all locks, so that it has a definite position in the
/// log.
pub(super) fn change(call: Context<'_, '_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    if matches!(call.waiting, Waiting::Script(..)) {
        return Err(CommandError::new(
            "ERR This Redis command is not allowed from script",
        ));
    }
    let command = table().resolve(args)?;
    let change = LibraryChange::of(command, args)?;
    let Some(change) = change else {
        return Err(CommandError::subcommand_syntax("FUNCTION", args.at(1)));
    };
    let (db, waiting) = (call.connection.db, call.waiting);
    change_libraries(
        &mut call.core.context,
        change,
        db,
        OwnedArgs::copy(args),
        waiting,
    );
    Ok(Answered::Later)
}

pub(super) fn dump(call: Context<'_, '_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let libraries = call.core.context.process.libraries.list();
    let sources = libraries.iter().map(|library| &library.source[..]);
    let version =
        Version(call.core.context.settings.snapshot.rdb_version).where_fields_expire(false);
    reply.bulk(&functions_payload::dump(sources, version));
    Ok(Answered::Now)
}

pub(super) fn kill(call: Context<'_, '_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    end_busy(call, Origin::Function, reply)
}

pub(super) fn stats(call: Context<'_, '_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let process = &call.core.context.process;
    reply.map(2);
    reply.bulk(b"running_script");
    match process.busy.running() {
        None => reply.null(),
        Some(running) => {
            reply.map(3);
            reply.bulk(b"name");
            reply.bulk(&running.name);
            reply.bulk(b"command");
            let words = running.words.as_args();
            reply.array(words.len());
            words.iter().for_each(|word| reply.bulk(word));
            reply.bulk(b"duration_ms");
            reply.integer(running.began.elapsed().as_millis() as i64);
        }
    }
    let (libraries, functions) = process.libraries.size();
    reply.bulk(b"engines");
    reply.map(1);
    reply.bulk(b"LUA");
    reply.map(2);
    reply.bulk(b"libraries_count");
    reply.count(libraries);
    reply.bulk(b"functions_count");
    reply.count(functions);
    Ok(Answered::Now)
}

pub(super) fn list(call: Context<'_, '_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    lua::commands::function::list(&call.core.context.process.libraries, args, reply)?;
    Ok(Answered::Now)
}
