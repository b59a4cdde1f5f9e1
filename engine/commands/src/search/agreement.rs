//! The commands by which the primaries of a cluster keep the same definitions. Each takes effect
//! only on the [`Version`] that its sender expects. The crate `cluster` has the protocol.

use search::schema::{Change, Origin, Version};

use super::define::{check, define, everywhere, head, verb_of};
use super::{INTERNAL_WRITE, OPTIONS, docs, node_row, row, speaks_for_all, text};
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route};
use engine::command::spec::{Argument, Arity, Command, Join, Run};
use engine::command::traits::Traits;
use engine::resp::args::Args;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;

const INTERNAL_READ: Flags = Flags::READONLY.union(Flags::ADMIN).union(Flags::NOSCRIPT);
const CONDITIONAL: &[Argument] = &[text("version"), text("command"), OPTIONS];

/// `_FT.DEFINITIONS [DUMP]`: an array with the version and the digest of the known owners of slots, or with DUMP the dump.
pub(super) const DEFINITIONS: Command = row(
    Head::read("_ft.definitions", Needs::Nothing, Route::ByKey).with(Traits::ROUTINE),
    Arity::AtLeast(1),
    INTERNAL_READ,
    Run::OneShard(definitions),
    docs(
        "O(1), or O(N) for N indexes with DUMP",
        "Returns the version of the search indexes, and with DUMP their definitions",
        &[Argument::word("dump", "DUMP").optional()],
    )
    .internal(),
);

/// `_FT.CHECK version|* command ..`: an array with the version. If that is the expected one, the
/// version after the change follows, and the scope of the documents that it deletes, if any.
/// For a dictionary, the third element is the integer that the client is to get.
pub(super) const CHECK: Command = node_row(
    Head::read("_ft.check", Needs::Nothing, Route::ByKey),
    Arity::AtLeast(4),
    INTERNAL_READ,
    everywhere(try_change, Join::First),
    docs(
        "O(N) for N indexes",
        "Tries a change of a search index without making it",
        CONDITIONAL,
    )
    .internal(),
);

/// `_FT.CHANGE version command ..`: an array with the version that it has found.
pub(super) const CHANGE: Command = node_row(
    head("_ft.change", |args, _| {
        version(args.at(1))?;
        Ok(Change::parse(verb_of(args.at(2))?.1, &args.skip(2)).map(drop)?)
    }),
    Arity::AtLeast(4),
    INTERNAL_WRITE,
    everywhere(change, Join::First),
    docs(
        "O(N) for N indexes, and for N documents that are deleted",
        "Changes a search index if the definitions have a certain version",
        CONDITIONAL,
    )
    .internal(),
);

/// `_FT.ADOPT version dump..` replaces the definitions if they have this version, and then replies 1.
/// `_FT.ADOPT version` gives them the version that the log has recorded.
pub(super) const ADOPT: Command = node_row(
    head("_ft.adopt", |args, _| version(args.at(1)).map(drop)),
    Arity::AtLeast(2),
    INTERNAL_WRITE,
    everywhere(adopt, Join::First),
    docs(
        "O(N) for N indexes",
        "Takes the definitions of another node's search indexes",
        &[text("version"), text("dump").optional().multiple()],
    )
    .internal(),
);

fn version(word: &[u8]) -> CommandResult<Version> {
    Version::parse(word).ok_or(CommandError::SYNTAX)
}

fn reply_with(words: &[String], reply: &mut ReplyWriter<'_>) {
    reply.array(words.len());
    words.iter().for_each(|word| reply.bulk(word.as_bytes()));
}

fn definitions(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let catalog = context.shard().catalog();
    match args.len() {
        1 => {
            let slots = context.shard().host.slots.as_ref();
            let owners = slots.map_or(0, |slots| slots.owners);
            reply_with(&[catalog.version().to_string(), owners.to_string()], reply);
        }
        2 if args.is(1, "dump") => {
            check_access_to_all_keys(context, args)?;
            let dump = catalog.dump();
            reply.array(dump.as_args().len());
            dump.as_args().iter().for_each(|word| reply.bulk(word));
        }
        _ => return Err(CommandError::SYNTAX),
    }
    Ok(())
}

/// A dump has the indexes of all users. `darter import` reads it, too, so the caller need not be a node.
fn check_access_to_all_keys(context: &mut ShardContext<'_>, args: &Args<'_>) -> CommandResult {
    let caller = context.caller();
    let host = &mut context.shard().host;
    if caller
        .user
        .is_none_or(|user| (host.permits_prefix)(user, args, b"", false))
    {
        return Ok(());
    }
    host.note_denial(caller, b"*".to_vec());
    Err(CommandError::new(
        "NOPERM The definitions of all indexes need the permission to read all keys",
    ))
}

fn try_change(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let found = context.shard().catalog().version();
    let mut words = vec![found.to_string()];
    if args.at(1) == b"*" || version(args.at(1))? == found {
        let (_, verb) = verb_of(args.at(2))?;
        let checked = check(verb, Origin::Client, context, &args.skip(2))?;
        words.push(checked.catalog.version().to_string());
        if let Some(count) = checked.changed_words {
            reply.array(words.len() + 1);
            words.iter().for_each(|word| reply.bulk(word.as_bytes()));
            reply.count(count);
            return Ok(());
        }
        if let Some(index) = checked.purged {
            words.push(index.definition.scope().to_string());
        }
    }
    reply_with(&words, reply);
    Ok(())
}

fn change(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let found = context.shard().catalog().version();
    let (_, verb) = verb_of(args.at(2))?;
    Change::parse(verb, &args.skip(2))?;
    context.log().nothing();
    if version(args.at(1))? == found {
        define(verb, Origin::Log, context, &args.skip(2))?;
    }
    reply_with(&[found.to_string()], reply);
    Ok(())
}

/// It does not count as a change of the data: a restarted primary that has only caught up must
/// still yield to a replica with more data.
fn adopt(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let old = context.shard().catalog();
    let given = version(args.at(1))?;
    let mut commands = Vec::new();
    let catalog = if args.len() == 2 {
        let mut catalog = (*old).clone();
        catalog.set_version(given);
        catalog
    } else if given == old.version() {
        let adoption = old.adopt(&args.skip(2))?;
        if speaks_for_all(context) {
            warn_of_dropped(context, &adoption.dropped);
        }
        commands = adoption.commands;
        adoption.catalog
    } else {
        context.log().nothing();
        reply.integer(0);
        return Ok(());
    };
    context.log().nothing();
    if speaks_for_all(context) {
        for command in &commands {
            context
                .log()
                .instead(&Vec::from_iter(command.as_args().iter()));
        }
        context
            .log()
            .instead(&[b"PING", catalog.version().note().as_bytes()]);
    }
    context.shard().adopt_catalog(catalog);
    reply.integer(1);
    Ok(())
}

fn warn_of_dropped(context: &mut ShardContext<'_>, names: &[Vec<u8>]) {
    if !names.is_empty() {
        context.shard().warn(|| {
            let names = names.join(&b", "[..]);
            format!(
                "The cluster has dropped or changed these search indexes, and this node follows it and keeps their keys: {}",
                names.escape_ascii()
            )
        });
    }
}
