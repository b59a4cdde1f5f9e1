//! FUNCTION LIST and FUNCTION HELP.

use crate::{FLAG_NAMES, Libraries, Library};
use engine::command::args::Args;
use engine::command::error::{CommandError, printed};
use engine::command::flags::Acl;
use engine::command::help::{help, help_row};
use engine::command::spec::Command;
use engine::key::glob;
use engine::resp::reply::ReplyWriter;
use engine::session::Done;

/// FUNCTION HELP
pub const HELP: Command = help_row("scripting", "7.0.0", Acl::SCRIPTING, |_, _, reply| {
    help("FUNCTION", LINES, reply);
    Ok(())
});

/// Writes the reply of FUNCTION LIST.
pub fn list(libraries: &Libraries, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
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
    let mut libraries = libraries.list();
    libraries.retain(|library| {
        pattern.is_none_or(|pattern| glob::matches(pattern, &library.name, glob::Case::Ignore))
    });
    reply.array(libraries.len());
    libraries
        .iter()
        .for_each(|library| write_library(library, has_code, reply));
    Ok(())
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

const LINES: &[&str] = &[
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
    "UNDO",
    "    Ends the function that runs, and undoes its writes.",
    "FLUSH [ASYNC|SYNC]",
    "    Deletes all libraries.",
    "DUMP",
    "    Hands out all libraries in one string.",
    "RESTORE <PAYLOAD> [FLUSH|APPEND|REPLACE]",
    "    Adds the libraries that were dumped.",
];
