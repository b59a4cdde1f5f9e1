//! XDELEX and XACKDEL: delete entries with regard to consumer groups.

use super::delete::XDEL;
use super::id_argument::{IDS, counted, id};
use super::pieces;
use super::propagation::log_ids;
use super::references::{REFERENCES, References, acknowledge};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::stream::Stream;

const NOT_POSITIVE: CommandError =
    CommandError::new("ERR Number of IDs must be a positive integer");
const TOO_FEW: CommandError =
    CommandError::new("ERR The `numids` parameter must match the number of arguments");
const NO_IDS: CommandError = CommandError::new("ERR IDS option is required");
const COMPLEXITY: &str = "O(G) for each entry, where the stream has G groups";

const ABSENT: i64 = -1;
const DELETED: i64 = 1;
const SPARED: i64 = 2;

pub(super) const XDELEX: Command = Command {
    head: Head::write("xdelex", Needs::Stream(pieces::deleted), Route::ByKey).effect(
        WriteEffect::in_place(Some(|args, _| parse(args, 2).map(drop))),
    ),
    arity: Arity::AtLeast(5),
    docs: Docs::new(
        "stream",
        "8.2.0",
        COMPLEXITY,
        "Deletes entries from a stream with regard to its consumer groups",
    )
    .arguments(&[Argument::key(), REFERENCES, IDS]),
    run: Run::OneShard(|context, args, reply| delete(context, args, None, reply)),
    ..XDEL
};

pub(super) const XACKDEL: Command = Command {
    head: Head::write("xackdel", Needs::Stream(pieces::deleted), Route::ByKey).effect(
        WriteEffect::in_place(Some(|args, _| parse(args, 3).map(drop))),
    ),
    arity: Arity::AtLeast(6),
    keys: &[KeySpec::at(
        1,
        KeyFlags::RW.union(KeyFlags::UPDATE).union(KeyFlags::DELETE),
    )],
    docs: Docs::new(
        "stream",
        "8.2.0",
        COMPLEXITY,
        "Acknowledges entries in a consumer group and deletes them from the stream",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("group", ArgumentKind::String),
        REFERENCES,
        IDS,
    ]),
    run: Run::OneShard(|context, args, reply| delete(context, args, Some(args.at(2)), reply)),
    ..XDEL
};

/// Parses the arguments from index `at` on. Returns the option and the words of the ids.
fn parse<'a>(args: &Args<'a>, mut at: usize) -> Result<(References, Args<'a>), CommandError> {
    let (mut references, mut ids) = (None, None);
    while at < args.len() {
        if args.is(at, "ids") && at + 1 < args.len() {
            at += 2 + ids
                .insert(counted(args, at + 1, NOT_POSITIVE, TOO_FEW)?)
                .len();
        } else {
            let option = References::at(args, at).filter(|_| references.is_none());
            references = Some(option.ok_or(CommandError::SYNTAX)?);
            at += 1;
        }
    }
    Ok((references.unwrap_or_default(), ids.ok_or(NO_IDS)?))
}

/// Deletes entries. With a `group`, it acknowledges them there first, and skips those that were not pending.
fn delete(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    group: Option<&[u8]>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let key = args.at(1);
    let stream = context.edit::<Stream>(key)?;
    let (references, words) = parse(args, 2 + usize::from(group.is_some()))?;
    reply.array(words.len());
    let stream = stream.filter(|stream| group.is_none_or(|name| stream.group(name).is_some()));
    let Some(mut stream) = stream else {
        words.iter().for_each(|_| reply.integer(ABSENT));
        return Ok(());
    };
    let mut ids = words.iter().map(id).collect::<Result<Vec<_>, _>>()?;
    let spared = (references == References::Spare).then(|| stream.needed_among(&ids, group));
    let mut deleted = Vec::new();
    stream.keep_mark();
    ids.retain(|&id| {
        let is_concerned = group.is_none_or(|name| acknowledge(&mut stream, name, id));
        reply.integer(if !is_concerned {
            ABSENT
        } else if spared.as_ref().is_some_and(|spared| spared.contains(&id)) {
            SPARED
        } else {
            stream.keep_node_of(id);
            let existed = stream.delete(id);
            deleted.extend(existed.then_some(id));
            if existed || group.is_some() {
                DELETED
            } else {
                ABSENT
            }
        });
        is_concerned
    });
    let mut changes = deleted.len() + references.clear(&mut stream, key, &ids);
    if let Some(name) = group {
        log_ids(stream.log(), &[b"XACK", key, name], &ids);
        changes += ids.len();
    }
    log_ids(stream.log(), &[b"XDEL", key], &deleted);
    if changes == 0 {
        stream.leave();
        return Ok(());
    }
    stream.counts(changes);
    if deleted.is_empty() {
        stream.note(None);
    } else {
        stream.commit(Event::stream("xdel"));
    }
    Ok(())
}
