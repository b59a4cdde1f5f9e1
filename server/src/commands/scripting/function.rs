//! FUNCTION: manages libraries of functions.

use super::script::end_busy;
use crate::commands::call::{Answered, Call};
use crate::core::waiting::Waiting;
use crate::scripting::busy::Origin;
use crate::scripting::library_change::LibraryChange;
use crate::scripting::library_changes::change_libraries;
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::{CommandError, printed};
use engine::command::help::help;
use engine::command::table::table;
use engine::key::glob;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use lua::FLAG_NAMES;
use lua::Library;
use persistence::rdb::format::Version;
use persistence::rdb::functions_payload;

type Done = Result<Answered, CommandError>;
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
    let (mut pattern, mut has_code) = (None, false);
    let mut at = 2;
    while at < args.len() {
        if !has_code && args.is(at, "withcode") {
            has_code = true;
        } else if pattern.is_none() && args.is(at, "libraryname") {
            at += 1;
            let given = args.get(at);
            pattern =
                Some(given.ok_or(CommandError::new("ERR library name argument was not given"))?);
        } else {
            let word = printed(args.at(at));
            return Err(CommandError::with(format!("ERR Unknown argument {word}")));
        }
        at += 1;
    }
    let mut libraries = call.core.context.process.libraries.list();
    libraries.retain(|library| {
        pattern.is_none_or(|pattern| glob::matches(pattern, &library.name, glob::Case::Ignore))
    });
    reply.array(libraries.len());
    libraries
        .iter()
        .for_each(|library| write_library(library, has_code, reply));
    Ok(Answered::Now)
}

fn write_library(library: &Library, has_code: bool, reply: &mut ReplyWriter<'_>) {
    reply.map(if has_code { 4 } else { 3 });
    reply.bulk(b"library_name");
    reply.bulk(&library.name);
    reply.bulk(b"engine");
    reply.bulk(b"LUA");
    reply.bulk(b"functions");
    reply.array(library.functions.len());
    for function in &library.functions {
        reply.map(3);
        reply.bulk(b"name");
        reply.bulk(&function.name);
        reply.bulk(b"description");
        match &function.description {
            Some(description) => reply.bulk(description),
            None => reply.null(),
        }
        reply.bulk(b"flags");
        let named = FLAG_NAMES
            .iter()
            .filter(|(_, flag)| function.flags.contains(*flag));
        reply.set(named.clone().count());
        named.for_each(|(name, _)| reply.simple(name));
    }
    if has_code {
        reply.bulk(b"library_code");
        reply.bulk(&library.source);
    }
}

pub(super) fn show_help(
    _: &mut ShardContext<'_>,
    _: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    const LINES: [&str; 16] = [
        "LOAD [REPLACE] <FUNCTION CODE>",
        "    Adds a library.",
        "DELETE <LIBRARY NAME>",
        "    Deletes a library.",
        "LIST [LIBRARYNAME PATTERN] [WITHCODE]",
        "    Lists libraries with their functions.",
        "STATS",
        "    Tells which function runs, and how many there are.",
        "KILL",
        "    Ends the function that runs, unless it has written.",
        "FLUSH [ASYNC|SYNC]",
        "    Deletes all libraries.",
        "DUMP",
        "    Hands out all libraries in one string.",
        "RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]",
        "    Adds the libraries that were dumped.",
    ];
    help("FUNCTION", &LINES, reply);
    Ok(())
}
