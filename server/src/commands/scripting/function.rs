//! FUNCTION: manages libraries of functions.

use super::FLUSH_MODE;
use super::script::end_busy;
use crate::commands::call::{Answered, Call, Done, Handler};
use crate::scripting::busy::{Kill, Origin};
use crate::scripting::library_changes::{change_libraries, change_under, write_reply};
use engine::command::args::{Args, OwnedArgs};
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Known, Merge, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::row::container;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::table::table;
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use lua::commands::function::HELP;
use lua::commands::row;
use persistence::rdb::format::Version;
use persistence::rdb::functions_payload;
use runtime::waiting::Waiting;
use storage::functions::LibraryChange;

const ON_ALL: &[&str] = &["request_policy:all_shards", "response_policy:all_succeeded"];
const NEW: Flags = Flags::NOSCRIPT.union(Flags::WRITE).union(Flags::DENYOOM);

const EFFECT: WriteEffect = WriteEffect {
    undo: Undo::Impossible,
    removes: Removes::Anything,
    check: None,
};

const fn docs(complexity: &'static str, summary: &'static str) -> Docs {
    Docs::new("scripting", "7.0.0", complexity, summary)
}

pub(super) const FUNCTION: Command = container(
    Head::server("function", Route::Local),
    docs(
        "Depends on the subcommand",
        "Manages libraries of functions",
    ),
    &[
        &DELETE, &DUMP, &FLUSH, &HELP, &KILL, &LIST, &LOAD, &RESTORE, &STATS, &UNDO,
    ],
);

/// FUNCTION DELETE library-name
const DELETE: Command = Command {
    tips: ON_ALL,
    ..row(
        Head::write("delete", Needs::Nothing, Route::Everywhere(Merge::First))
            .effect(EFFECT)
            .known_as(Known::FunctionDelete)
            .with(Traits::REPLAYED),
        &Handler(change),
        Arity::Exactly(3),
        Flags::NOSCRIPT.union(Flags::WRITE),
        docs("O(1)", "Deletes a library and its functions")
            .arguments(&[Argument::new("library-name", ArgumentKind::String)]),
    )
};

/// FUNCTION DUMP
const DUMP: Command = row(
    Head::server("dump", Route::ByKey),
    &Handler(dump),
    Arity::Exactly(2),
    Flags::NOSCRIPT,
    docs(
        "O(N) for N functions",
        "Returns all libraries in the format that FUNCTION RESTORE reads",
    ),
);

/// FUNCTION FLUSH [ASYNC | SYNC]
const FLUSH: Command = Command {
    tips: ON_ALL,
    ..row(
        Head::write("flush", Needs::Nothing, Route::Everywhere(Merge::First))
            .effect(EFFECT)
            .known_as(Known::FunctionFlush)
            .with(Traits::REPLAYED),
        &Handler(change),
        Arity::AtLeast(2),
        Flags::NOSCRIPT.union(Flags::WRITE),
        docs("O(N) for N functions deleted", "Deletes all libraries").arguments(&[FLUSH_MODE]),
    )
};

/// FUNCTION KILL
const KILL: Command = Command {
    tips: &["request_policy:all_shards", "response_policy:one_succeeded"],
    ..row(
        Head::server("kill", Route::Everywhere(Merge::Success)).with(Traits::AUDITED),
        &Handler(|call, _, reply| end_busy(call, Origin::Function, Kill::Plain, reply)),
        Arity::Exactly(2),
        Flags::NOSCRIPT.union(Flags::ALLOW_BUSY),
        docs("O(1)", "Stops the running function"),
    )
};

/// FUNCTION UNDO
const UNDO: Command = Command {
    head: Head::server("undo", Route::Everywhere(Merge::Success)).with(Traits::AUDITED),
    run: Run::Session(&Handler(|call, _, reply| {
        end_busy(call, Origin::Function, Kill::Undo, reply)
    })),
    docs: Docs::new(
        "scripting",
        "1.0.0",
        "O(N) for N writes",
        "Stops the running function, and undoes its writes",
    ),
    ..KILL
};

/// `FUNCTION LIST [LIBRARYNAME pattern] [WITHCODE]`
const LIST: Command = Command {
    tips: &["nondeterministic_output_order"],
    ..row(
        Head::server("list", Route::ByKey),
        &Handler(list),
        Arity::AtLeast(2),
        Flags::NOSCRIPT,
        docs(
            "O(N) for N functions",
            "Lists libraries with their functions",
        )
        .arguments(&[
            Argument::new("library-name-pattern", ArgumentKind::String)
                .token("LIBRARYNAME")
                .optional(),
            Argument::word("withcode", "WITHCODE").optional(),
        ]),
    )
};

/// `FUNCTION LOAD [REPLACE] function-code`
const LOAD: Command = Command {
    tips: ON_ALL,
    ..row(
        Head::write("load", Needs::Nothing, Route::Everywhere(Merge::First))
            .effect(EFFECT)
            .known_as(Known::FunctionLoad)
            .with(Traits::REPLAYED),
        &Handler(change),
        Arity::AtLeast(3),
        NEW,
        docs(
            "O(N) for N bytes of the library, which is compiled",
            "Creates a library of functions",
        )
        .arguments(&[
            Argument::word("replace", "REPLACE").optional(),
            Argument::new("function-code", ArgumentKind::String),
        ]),
    )
};

/// FUNCTION RESTORE serialized-value [FLUSH | APPEND | REPLACE]
const RESTORE: Command = Command {
    tips: ON_ALL,
    ..row(
        Head::write("restore", Needs::Nothing, Route::Everywhere(Merge::First))
            .effect(EFFECT)
            .known_as(Known::FunctionRestore)
            .with(Traits::REPLAYED),
        &Handler(change),
        Arity::AtLeast(3),
        NEW,
        docs(
            "O(N) for N functions restored",
            "Restores libraries from the output of FUNCTION DUMP",
        )
        .arguments(&[
            Argument::new("serialized-value", ArgumentKind::String),
            Argument::new(
                "policy",
                ArgumentKind::OneOf(&[
                    Argument::word("flush", "FLUSH"),
                    Argument::word("append", "APPEND"),
                    Argument::word("replace", "REPLACE"),
                ]),
            )
            .optional(),
        ]),
    )
};

/// FUNCTION STATS
const STATS: Command = Command {
    tips: &[
        "nondeterministic_output",
        "request_policy:all_shards",
        "response_policy:special",
    ],
    ..row(
        Head::server("stats", Route::Local),
        &Handler(stats),
        Arity::Exactly(2),
        Flags::NOSCRIPT.union(Flags::ALLOW_BUSY),
        docs(
            "O(1)",
            "Returns the running function and the number of functions",
        ),
    )
};

/// FUNCTION LOAD, DELETE, FLUSH and RESTORE. The change is applied under all locks, so that it has a definite position in the
/// log.
fn change(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    if matches!(call.waiting, Waiting::Script(..)) {
        return Err(CommandError::new(
            "ERR This Redis command is not allowed from script",
        ));
    }
    let command = table().resolve(args)?;
    let timeout = match call.waiting {
        // The command comes from the primary.
        Waiting::NoReply => lua::KNOWN_LIBRARY_TIMEOUT,
        _ => lua::NEW_LIBRARY_TIMEOUT,
    };
    let change = LibraryChange::within(command, args, timeout)?;
    let Some(change) = change else {
        return Err(CommandError::subcommand_syntax("FUNCTION", args.at(1)));
    };
    let (db, waiting) = (call.connection.db, call.waiting);
    if let Some(locks) = call.connection.transaction.locks() {
        write_reply(
            &change_under(&mut call.core.context, locks, change, db, args)?,
            reply,
        );
        return Ok(Answered::Now);
    }
    change_libraries(
        &mut call.core.context,
        change,
        db,
        OwnedArgs::copy(args),
        waiting,
    );
    Ok(Answered::Later)
}

fn dump(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let libraries = call.core.context.process.scripting.libraries.list();
    let sources = libraries.iter().map(|library| &library.source[..]);
    let version =
        Version(call.core.context.settings.snapshot.rdb_version).where_fields_expire(false);
    reply.bulk(&functions_payload::dump(sources, version));
    Ok(Answered::Now)
}

fn stats(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    crate::scripting::reply_after_running_scripts(call, reply, |scripting, reply| {
        write_stats(scripting, reply);
        Ok(())
    })
}

fn write_stats(scripting: &crate::scripting::SharedScripting, reply: &mut ReplyWriter<'_>) {
    reply.map(2);
    reply.bulk(b"running_script");
    match scripting.busy.running() {
        None => reply.null(),
        Some(running) => {
            reply.map(3);
            reply.bulk(b"name");
            reply.bulk(running.words.as_args().at(1));
            reply.bulk(b"command");
            let words = running.words.as_args();
            reply.array(words.len());
            words.iter().for_each(|word| reply.bulk(word));
            reply.bulk(b"duration_ms");
            reply.integer(running.began.elapsed().as_millis() as i64);
        }
    }
    let (libraries, functions) = scripting.libraries.size();
    reply.bulk(b"engines");
    reply.map(1);
    reply.bulk(b"LUA");
    reply.map(2);
    reply.bulk(b"libraries_count");
    reply.count(libraries);
    reply.bulk(b"functions_count");
    reply.count(functions);
}

fn list(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    lua::commands::function::list(&call.core.context.process.scripting.libraries, args, reply)?;
    Ok(Answered::Now)
}
