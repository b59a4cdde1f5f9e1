//! The commands that change definitions. They run on all shards at one position of the order.

use search::Budget;
use search::schema::{Change, Origin, Serial, Verb};

use super::{Done, INDEX, OPTIONS, Use, check_access, docs, row, text};
use crate::command::error::CommandError;
use crate::command::flags::Flags;
use crate::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use crate::command::number::integer;
use crate::command::spec::{Argument, Arity, Command, Handler, Join, Run, anything};
use crate::command::syntax::Check;
use crate::effect::event::Event;
use crate::resp::args::Args;
use crate::resp::reply::ReplyWriter;
use crate::shard::context::ShardContext;
use crate::shard::indexes::{Disk, INDEXED};

const DEFINES: Flags = Flags::WRITE.union(Flags::DEFINES_INDEX);
const GROWS: Flags = DEFINES.union(Flags::DENYOOM);
const FIELDS: Argument = text("field-and-options").multiple();
const NO_TEMPORARY: CommandError =
    CommandError::new("ERR TEMPORARY is not supported with several primaries");
const SCANS: &str = "O(N) for N existing keys, in the background";
const DELETES: &str = "O(1), or O(N) if N documents are deleted";

/// The public name of each change, and the one under which Redis logs it.
const VERBS: [(&str, &str, Verb); 8] = [
    ("FT.CREATE", "FT._CREATEIFNX", Verb::Create),
    ("FT.ALTER", "FT._ALTERIFNX", Verb::Alter),
    ("FT.DROPINDEX", "FT._DROPINDEXIFX", Verb::DropIndex),
    ("FT.DROP", "FT._DROPIFX", Verb::Drop),
    ("FT.ALIASADD", "FT._ALIASADDIFNX", Verb::AddAlias),
    ("FT.ALIASUPDATE", "FT.ALIASUPDATE", Verb::UpdateAlias),
    ("FT.ALIASDEL", "FT._ALIASDELIFX", Verb::DeleteAlias),
    ("FT.SYNUPDATE", "FT.SYNUPDATE", Verb::AddSynonyms),
];

const fn head(name: &'static str, check: Check) -> Head {
    Head::write(name, Needs::Nothing, Route::ByKey).effect(WriteEffect {
        undo: Undo::Impossible,
        removes: Removes::Anything,
        check: Some(check),
    })
}

const fn everywhere(part: Handler, join: Join) -> Run {
    Run::EveryShard {
        validate: anything,
        part,
        join,
    }
}

/// The row of a change. Its two functions can't capture the verb.
macro_rules! defining {
    ($name:literal, $verb:expr, $arity:expr, $flags:expr, $docs:expr) => {
        row(
            head($name, |args, _| Ok(Change::parse($verb, args).map(drop)?)),
            $arity,
            $flags,
            everywhere(
                |context, args, reply| define($verb, false, context, args, reply),
                Join::First,
            ),
            $docs,
        )
    };
}

pub(super) const CREATE: Command = defining!(
    "ft.create",
    Verb::Create,
    Arity::AtLeast(5),
    GROWS,
    docs(
        SCANS,
        "Creates a search index over hashes or JSON documents",
        &[INDEX, OPTIONS, FIELDS.token("SCHEMA")]
    )
);

pub(super) const ALTER: Command = defining!(
    "ft.alter",
    Verb::Alter,
    Arity::AtLeast(6),
    GROWS,
    docs(
        SCANS,
        "Adds fields to a search index",
        &[
            INDEX,
            Argument::word("skipinitialscan", "SKIPINITIALSCAN").optional(),
            Argument::word("schema", "SCHEMA"),
            FIELDS.token("ADD")
        ]
    )
);

pub(super) const DROPINDEX: Command = defining!(
    "ft.dropindex",
    Verb::DropIndex,
    Arity::AtLeast(2),
    DEFINES,
    docs(
        DELETES,
        "Drops a search index, and with DD its documents",
        &[INDEX, Argument::word("dd", "DD").optional()]
    )
);

pub(super) const DROP: Command = defining!(
    "ft.drop",
    Verb::Drop,
    Arity::AtLeast(2),
    DEFINES,
    docs(
        DELETES,
        "Drops a search index, and without KEEPDOCS its documents",
        &[INDEX, Argument::word("keepdocs", "KEEPDOCS").optional()]
    )
);

pub(super) const ALIASADD: Command = defining!(
    "ft.aliasadd",
    Verb::AddAlias,
    Arity::Exactly(3),
    GROWS,
    docs(
        "O(1)",
        "Gives a search index a further name",
        &[text("alias"), INDEX]
    )
);

pub(super) const ALIASUPDATE: Command = defining!(
    "ft.aliasupdate",
    Verb::UpdateAlias,
    Arity::Exactly(3),
    DEFINES,
    docs(
        "O(1)",
        "Adds an alias, or moves it to another search index",
        &[text("alias"), INDEX]
    )
);

pub(super) const ALIASDEL: Command = defining!(
    "ft.aliasdel",
    Verb::DeleteAlias,
    Arity::Exactly(2),
    DEFINES,
    docs(
        "O(1)",
        "Deletes an alias of a search index",
        &[text("alias")]
    )
);

pub(super) const SYNUPDATE: Command = defining!(
    "ft.synupdate",
    Verb::AddSynonyms,
    Arity::AtLeast(4),
    GROWS,
    docs(
        "O(1)",
        "Adds words to a group of synonyms",
        &[INDEX, text("group"), text("word").multiple()]
    )
);

pub(super) const APPLY: Command = row(
    head("_ft.apply", |args, _| {
        Ok(Change::parse(verb_of(args.at(1))?.1, &args.skip(1)).map(drop)?)
    }),
    Arity::AtLeast(3),
    DEFINES.union(Flags::ADMIN).union(Flags::NOSCRIPT),
    everywhere(
        |context, args, reply| define(verb_of(args.at(1))?.1, true, context, &args.skip(1), reply),
        Join::First,
    ),
    docs(
        DELETES,
        "Repeats another node's change of a search index",
        &[text("command"), OPTIONS],
    )
    .internal(),
);

pub(super) const PURGE: Command = row(
    head("_ft.purge", |args, _| integer(args.at(1)).map(drop)),
    Arity::AtLeast(4),
    Flags::WRITE.union(Flags::ADMIN).union(Flags::NOSCRIPT),
    everywhere(purge, Join::Sum),
    docs(
        "O(count)",
        "Deletes some of the documents that a command is about to drop",
        &[text("count"), text("command"), INDEX, OPTIONS],
    )
    .internal(),
);

fn verb_of(name: &[u8]) -> Done<(&'static str, Verb)> {
    // From version 8 on, Redis logs them with an underscore before.
    let is_meant = |known: &str| {
        name.strip_prefix(b"_")
            .unwrap_or(name)
            .eq_ignore_ascii_case(known.as_bytes())
    };
    VERBS
        .iter()
        .find(|it| is_meant(it.0) || is_meant(it.1))
        .map(|it| (it.0, it.2))
        .ok_or(CommandError::SYNTAX)
}

/// The command that does what one in the log of a Redis does.
pub fn public_name(logged: &[u8]) -> Option<&'static str> {
    Some(verb_of(logged).ok()?.0)
}

/// The words of a change that deletes documents, if the command is or repeats one.
pub fn deleting_change<'a>(args: &Args<'a>) -> Option<Args<'a>> {
    let args = args.skip(args.is(0, "_ft.apply").into());
    Change::parse(verb_of(args.at(0)).ok()?.1, &args)
        .ok()?
        .deletes_documents()
        .then_some(args)
}

fn define(
    verb: Verb,
    is_repeated: bool,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Done {
    if verb == Verb::Create && context.db() != INDEXED {
        return Err(CommandError::new("Cannot create index on db != 0"));
    }
    let is_shared = context.shard().indexes.are_on_several_nodes();
    if context.caller().is_script() && is_shared {
        return Err(CommandError::new(
            "CROSSSLOT A script can't change an index on several nodes",
        ));
    }
    let origin = if is_repeated || context.caller().applies() {
        Origin::Log
    } else {
        Origin::Client
    };
    let (change, old) = (Change::parse(verb, args)?, context.shard().catalog());
    change.subjects(&old).try_for_each(|it| {
        let is_temporary = verb == Verb::Create && it.lifetime_ms.is_some();
        if is_temporary && is_shared && matches!(origin, Origin::Client) {
            return Err(NO_TEMPORARY);
        }
        let deletes = change.deletes_documents() || is_temporary;
        check_access(
            context,
            args,
            it,
            if deletes { Use::Deletion } else { Use::Change },
        )
    })?;
    let new = change.apply(&old, origin)?;
    if let Some(index) = old.find(args.at(1)).filter(|_| change.deletes_documents()) {
        while !delete_some(context, index.serial, 1024, Disk::Blocks)? {}
    }
    // One shard speaks for all.
    let is_first = context.owned_slots().holds(b"");
    if is_first
        && let Some(index) = new.find(args.at(1))
        && let Err(error) = index.definition.check_support()
    {
        context.shard().warn(|| {
            format!(
                "Some queries of the index \"{}\" will fail: {}",
                index.definition.name.escape_ascii(),
                error.0
            )
        });
    }
    let created = new
        .find(args.at(1))
        .filter(|_| verb == Verb::Create)
        .map(|it| it.serial);
    let has_changed = !is_repeated
        || old
            .all()
            .map(|it| &it.definition)
            .ne(new.all().map(|it| &it.definition));
    reply.ok();
    if !has_changed {
        return Ok(());
    }
    context.shard().adopt_catalog(new);
    // The lifetime of a temporary index begins now, even if an earlier one had its name.
    created.inspect(|it| context.shard().note_index_use(*it, 0));
    context.shard().changes += u64::from(is_first);
    match verb {
        Verb::Drop | Verb::DropIndex => context.log().instead(&[b"FT.DROPINDEX", args.at(1)]),
        _ => context.log().instead(&Vec::from_iter(args.iter())),
    }
    Ok(())
}

/// Replies 0 if the shard has no further documents.
fn purge(context: &mut ShardContext<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let (catalog, count, args) = (
        context.shard().catalog(),
        integer(args.at(1))?.max(1),
        &args.skip(2),
    );
    let index = catalog
        .find(args.at(1))
        .ok_or(CommandError::new("Unknown Index name"))?;
    check_access(context, args, &index.definition, Use::Deletion)?;
    reply.integer((!delete_some(context, index.serial, count as usize, Disk::Later)?).into());
    Ok(())
}

/// Deletes up to `count` documents of an index. Returns true if it has no more.
fn delete_some(
    context: &mut ShardContext<'_>,
    serial: Serial,
    count: usize,
    disk: Disk,
) -> Done<bool> {
    if context.db() != INDEXED {
        return Err(CommandError::new(
            "ERR Documents can only be deleted while database 0 is selected",
        ));
    }
    let (now, shard) = (context.now(), context.shard());
    let is_complete = shard.complete_index(
        serial,
        now,
        disk,
        &mut Budget::new(shard.limits.search.step),
    );
    let count = match is_complete {
        true => count,
        // More than a step adds, so the index does not grow any further.
        false if shard.is_over_limit() => count.max(256),
        false => return Ok(false),
    };
    let keys = shard
        .indexes
        .stores()
        .iter()
        .flat_map(|it| it.keys(serial, now))
        .filter(|key| !shard.hidden.hides(key));
    let keys = Vec::from_iter(keys.take(count).map(Vec::from));
    let deleted = keys
        .iter()
        .map(Vec::as_slice)
        .filter(|key| context.delete(key, Event::DEL));
    let deleted = Vec::from_iter(deleted);
    context.log().nothing();
    deleted
        .iter()
        .for_each(|key| context.log().instead(&[b"UNLINK", key]));
    Ok(is_complete && (keys.len() < count || deleted.is_empty()))
}
