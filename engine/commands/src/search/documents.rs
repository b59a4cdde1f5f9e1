//! FT.ADD, FT.DEL and FT.GET. Their key is the document, and they are logged as HSET and DEL.

use std::sync::Arc;

use search::schema::{Addition, Index};

use super::{INDEX, Use, check_access, docs, row, text};
use crate::element::reply_text;
use crate::hash::set_pairs;
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Run};
use engine::effect::event::Event;
use engine::packed::text::Text;
use engine::resp::args::Args;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::shard::indexes::INDEXED;
use engine::value::ValueRef;
use engine::value::hash::Hash;

const UNKNOWN_INDEX: CommandError = CommandError::new("Unknown Index name");
const PAIR: Argument = Argument::new("data", ArgumentKind::Block(&[text("field"), text("value")]));

pub(super) const ADD: Command = Command {
    keys: &[KeySpec::at(
        2,
        KeyFlags::RW.union(KeyFlags::ACCESS).union(KeyFlags::UPDATE),
    )],
    ..row(
        Head::write("ft.add", Needs::Value, Route::ByKey).effect(WriteEffect::by_copy(Some(
            |args, _| Ok(Addition::parse(args).map(drop)?),
        ))),
        Arity::AtLeast(5),
        Flags::WRITE.union(Flags::DENYOOM),
        Run::OneShard(add),
        docs(
            "O(N) for N fields",
            "Writes a document of a search index as a hash",
            &[
                INDEX,
                Argument::key(),
                Argument::new("score", ArgumentKind::Double),
                Argument::word("replace", "REPLACE").optional(),
                Argument::word("partial", "PARTIAL").optional(),
                Argument::word("nocreate", "NOCREATE").optional(),
                text("language").token("LANGUAGE").optional(),
                text("payload").token("PAYLOAD").optional(),
                text("condition").token("IF").optional(),
                PAIR.multiple().token("FIELDS"),
            ],
        ),
    )
};

pub(super) const DEL: Command = Command {
    keys: &[KeySpec::at(2, KeyFlags::RM.union(KeyFlags::DELETE))],
    ..row(
        Head::write("ft.del", Needs::Outline, Route::ByKey)
            .effect(WriteEffect::by_copy(Some(|args, _| check_deletion(args)))),
        Arity::AtLeast(3),
        Flags::WRITE,
        Run::OneShard(delete),
        docs(
            "O(N) for N fields",
            "Deletes a document of a search index",
            &[
                INDEX,
                Argument::key(),
                Argument::word("dd", "DD").optional(),
            ],
        ),
    )
};

pub(super) const GET: Command = Command {
    keys: &[KeySpec::at(2, KeyFlags::RO_ACCESS)],
    ..row(
        Head::read("ft.get", Needs::Value, Route::ByKey),
        Arity::Exactly(3),
        Flags::READONLY,
        Run::OneShard(get),
        docs(
            "O(N) for N fields",
            "Returns the fields of a document of a search index",
            &[INDEX, Argument::key()],
        ),
    )
};

/// The index that the command names, if it exists.
fn find_index(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
) -> CommandResult<Option<Arc<Index>>> {
    if context.db() != INDEXED {
        return Err(CommandError::new(
            "ERR The documents of an index are in database 0",
        ));
    }
    let index = context.shard().catalog().find(args.at(1)).cloned();
    if let Some(index) = &index {
        check_access(context, args, &index.definition, Use::Query)?;
        context.shard().note_index_use(index.serial, 1);
    }
    Ok(index)
}

fn add(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let addition = Addition::parse(args)?;
    let index = find_index(context, args)?.ok_or(CommandError::new("Unknown index name"))?;
    let hset = addition.hset(&index.definition)?;
    let key = args.at(2);
    let now = context.due_by();
    let is_wanted = match context.peek(key).map(|entry| entry.value()) {
        None if addition.must_exist => return Err(CommandError::new("Document does not exist")),
        None => true,
        Some(ValueRef::Hash(hash)) if addition.replaces => {
            addition.condition_holds(&index.definition, hash, now)?
        }
        Some(ValueRef::Hash(_)) => return Err(CommandError::new("Document already exists")),
        Some(_) => return Err(CommandError::new("Invalid Redis key")),
    };
    context.log().nothing();
    if !is_wanted {
        reply.simple("NOADD");
        return Ok(());
    }
    if !addition.is_partial {
        delete_and_log(context, key);
    }
    if let Some(hset) = hset {
        set_pairs(context, &hset.as_args())?;
        context
            .log()
            .instead(&Vec::from_iter(hset.as_args().iter()));
    }
    reply.ok();
    Ok(())
}

/// Since RediSearch 2, the key is deleted also without DD.
fn check_deletion(args: &Args<'_>) -> CommandResult {
    match args.len() {
        3 => Ok(()),
        4 if args.is(3, "dd") => Ok(()),
        _ => Err(CommandError::SYNTAX),
    }
}

fn delete(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    check_deletion(args)?;
    find_index(context, args)?.ok_or(UNKNOWN_INDEX)?;
    context.log().nothing();
    reply.integer(delete_and_log(context, args.at(2)).into());
    Ok(())
}

/// Returns true if the key existed.
fn delete_and_log(context: &mut ShardContext<'_>, key: &[u8]) -> bool {
    let existed = context.delete(key, Event::DEL);
    if existed {
        context.log().instead(&[b"DEL", key]);
    }
    existed
}

fn get(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let index = find_index(context, args)?.ok_or(UNKNOWN_INDEX)?;
    let key = args.at(2);
    let now = context.due_by();
    // A key of another type counts as missing.
    let hash = context.read_as::<Hash>(key).unwrap_or(None);
    let Some(hash) = hash.filter(|hash| index.selects_hash(key, hash, now)) else {
        reply.null();
        return Ok(());
    };
    let mut fields = Vec::from_iter(hash.iter(now));
    for special in index.definition.special_fields() {
        fields.retain(|(name, _)| *name != Text::Bytes(special));
    }
    reply.array(2 * fields.len());
    for (name, value) in fields {
        reply_text(reply, name);
        reply_text(reply, value);
    }
    Ok(())
}
