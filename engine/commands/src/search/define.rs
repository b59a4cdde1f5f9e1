//! The commands that change definitions. They run on all shards at one position of the order.

use std::sync::Arc;

use search::schema::{Catalog, Change, Definition, Index, Origin, Verb};

use super::deletion::{delete_all, drop_with_documents};
use super::{INDEX, Use, check_access, docs, row, speaks_for_all, syntax, text};
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Removes, Route, Undo, WriteEffect};
use engine::command::spec::{Argument, Arity, Command, Handler, Join, Run, anything};
use engine::command::syntax::Check;
use engine::resp::args::Args;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::shard::indexes::INDEXED;
use search::schema::find_verb;

const DEFINES: Flags = Flags::WRITE.union(Flags::DEFINES_INDEX);
const GROWS: Flags = DEFINES.union(Flags::DENYOOM);
const NO_TEMPORARY: CommandError =
    CommandError::new("ERR TEMPORARY is not supported with several primaries");
const SCANS: &str = "O(N) for N existing keys, in the background";
const DELETES: &str = "O(1), or O(N) if N documents are deleted";

pub(super) const fn head(name: &'static str, check: Check) -> Head {
    Head::write(name, Needs::Nothing, Route::ByKey).effect(WriteEffect {
        undo: Undo::Impossible,
        removes: Removes::Anything,
        check: Some(check),
    })
}

pub(super) const fn everywhere(part: Handler, join: Join) -> Run {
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
                |context, args, reply| define_and_reply($verb, context, args, reply),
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
        syntax::CREATE
    )
);

pub(super) const ALTER: Command = defining!(
    "ft.alter",
    Verb::Alter,
    Arity::AtLeast(6),
    GROWS,
    docs(SCANS, "Adds fields to a search index", syntax::ALTER)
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
)
.in_category(Acl::DANGEROUS);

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
)
.in_category(Acl::DANGEROUS);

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
        "O(log N) for each word",
        "Adds words to a group of synonyms",
        &[
            INDEX,
            text("group"),
            syntax::SKIPINITIALSCAN,
            text("word").multiple()
        ]
    )
);

pub(super) const DICTADD: Command = defining!(
    "ft.dictadd",
    Verb::AddWords,
    Arity::AtLeast(3),
    GROWS,
    docs(
        "O(log N) for each word",
        "Adds words to a dictionary for spelling corrections",
        &[text("dictionary"), text("word").multiple()]
    )
);

pub(super) const DICTDEL: Command = defining!(
    "ft.dictdel",
    Verb::DeleteWords,
    Arity::AtLeast(3),
    DEFINES,
    docs(
        "O(log N) for each word",
        "Deletes words from a dictionary for spelling corrections",
        &[text("dictionary"), text("word").multiple()]
    )
);

pub(super) fn verb_of(name: &[u8]) -> CommandResult<(&'static str, Verb)> {
    find_verb(name).ok_or(CommandError::SYNTAX)
}

/// A change that was checked against the shard's catalog.
pub(super) struct Checked {
    /// A temporary index that has ended, and has to free its name first.
    in_the_way: Option<Arc<Index>>,
    /// The index whose documents the change deletes.
    pub(super) purged: Option<Arc<Index>>,
    pub(super) catalog: Catalog,
    /// For a change of a dictionary: the number of words that it adds or deletes.
    pub(super) changed_words: Option<usize>,
}

/// Checks a change and the permissions of its caller. It changes nothing.
pub(super) fn check(
    verb: Verb,
    origin: Origin,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
) -> CommandResult<Checked> {
    if verb == Verb::Create && context.db() != INDEXED {
        return Err(CommandError::new("Cannot create index on db != 0"));
    }
    let is_shared = context.shard().host.has_other_nodes();
    if context.caller().is_script() && is_shared {
        return Err(CommandError::new(
            "CROSSSLOT A script can't change an index on several nodes",
        ));
    }
    let change = Change::parse(verb, args)?;
    let mut old = context.shard().catalog();
    let holder = change.new_name().and_then(|name| old.holder(name));
    let in_the_way = holder.filter(|index| index.ended_at.is_some()).cloned();
    if let Some(index) = &in_the_way {
        old = Arc::new(old.without(index));
    }
    for definition in change.subjects(&old) {
        let is_temporary = verb == Verb::Create && definition.lifetime_ms.is_some();
        if is_temporary && is_shared && origin == Origin::Client {
            return Err(NO_TEMPORARY);
        }
        let deletes = change.deletes_documents() || is_temporary;
        let purpose = if deletes { Use::Deletion } else { Use::Change };
        check_access(context, args, definition, purpose)?;
    }
    let subject = old.find(args.at(1));
    let catalog = change.apply(&old, origin)?;
    let words_before = old.dictionaries().word_count();
    let changed_words = catalog.dictionaries().word_count().abs_diff(words_before);
    Ok(Checked {
        in_the_way,
        purged: subject.filter(|_| change.deletes_documents()).cloned(),
        catalog,
        changed_words: verb.is_for_dictionary().then_some(changed_words),
    })
}

fn define_and_reply(
    verb: Verb,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let origin = if context.caller().applies() {
        Origin::Log
    } else {
        Origin::Client
    };
    match define(verb, origin, context, args)? {
        Some(changed_words) => reply.count(changed_words),
        None => reply.ok(),
    }
    Ok(())
}

/// Makes a change. Returns [`Checked::changed_words`].
pub(super) fn define(
    verb: Verb,
    origin: Origin,
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
) -> CommandResult<Option<usize>> {
    let Checked {
        in_the_way,
        purged,
        catalog,
        changed_words,
    } = check(verb, origin, context, args)?;
    if let Some(index) = in_the_way {
        drop_with_documents(context, &index)?;
    }
    if let Some(index) = purged {
        delete_all(context, index.serial)?;
    }
    let subject = catalog
        .find(args.at(1))
        .filter(|_| !verb.is_for_dictionary())
        .cloned();
    context.shard().adopt_catalog(catalog);
    if speaks_for_all(context) {
        context.shard().changes += 1;
        if let Some(index) = &subject {
            warn_of_unsupported(context, &index.definition);
        }
    }
    // The lifetime of a temporary index begins now, even if an earlier one had its name.
    if let Some(index) = subject.filter(|_| verb == Verb::Create) {
        context.shard().note_index_use(index.serial, 0);
    }
    match verb {
        Verb::Drop | Verb::DropIndex => context.log().instead(&[b"FT.DROPINDEX", args.at(1)]),
        _ => context.log().instead(&Vec::from_iter(args.iter())),
    }
    Ok(changed_words)
}

fn warn_of_unsupported(context: &mut ShardContext<'_>, definition: &Definition) {
    if let Err(error) = definition.check_support() {
        let name = definition.name.escape_ascii();
        let why = error.0;
        let line = || format!("Some queries of the index \"{name}\" will fail: {why}");
        context.shard().warn(line);
    }
}
