//! Reads that reply in RESP instead of JSON text. Each treats a missing key, path or type in its own way, as in RedisJSON.

use super::access::{self, EXPECTED_STRING, LONG_REPLY, NO_ARRAY, NO_KEY, NO_PATH, nearest};
use super::row::{KEY, KEY_AND_ANY_PATH, PATH, READ_KEY, START, STOP, VALUE, docs, row};
use engine::command::args::Args;
use engine::command::error::{CommandError, CommandResult};
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route};
use engine::command::help::{help, help_row};
use engine::command::keys::KeySpec;
use engine::command::spec::{Arity, Command, Handler, Run};
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::shard::context::ShardContext;
use engine::value::json::path::{Budget, Path};
use engine::value::json::{Json, Kind};

const NO_OBJECT: CommandError = CommandError::new("ERR Path does not exist or not an object");

const fn reading(head: Head, handler: Handler, summary: &'static str) -> Command {
    row(
        head,
        Arity::AtLeast(2),
        Flags::READONLY,
        handler,
        docs(summary, KEY_AND_ANY_PATH),
    )
}

pub(super) const TYPE: Command = reading(
    Head::read("json.type", Needs::Value, Route::ByKey),
    type_names,
    "Returns the types of the values at a path",
);
pub(super) const STRLEN: Command = reading(
    Head::read("json.strlen", Needs::Value, Route::ByKey),
    string_lengths,
    "Returns the lengths in bytes of the strings at a path",
);
pub(super) const ARRLEN: Command = reading(
    Head::read("json.arrlen", Needs::Value, Route::ByKey),
    array_lengths,
    "Returns the lengths of the arrays at a path",
);
pub(super) const OBJLEN: Command = reading(
    Head::read("json.objlen", Needs::Value, Route::ByKey),
    object_lengths,
    "Counts the members of the objects at a path",
);
pub(super) const OBJKEYS: Command = reading(
    Head::read("json.objkeys", Needs::Value, Route::ByKey),
    names,
    "Returns the names in the objects at a path",
);
pub(super) const RESP: Command = reading(
    Head::read("json.resp", Needs::Value, Route::ByKey),
    resp,
    "Returns the values at a path as nested replies",
);

pub(super) const ARRINDEX: Command = row(
    Head::read("json.arrindex", Needs::Value, Route::ByKey),
    Arity::AtLeast(4),
    Flags::READONLY,
    index,
    docs(
        "Finds a value in the arrays at a path",
        &[KEY, PATH, VALUE, START.optional(), STOP.optional()],
    ),
);

pub(super) const DEBUG: Command = Command {
    head: Head::server("json.debug", Route::Local),
    flags: Flags::empty(),
    keys: &[],
    docs: docs("Inspects documents", &[]),
    run: Run::Container,
    subcommands: &[&MEMORY, &help_row("json", "8.0.0", Acl::JSON, show_help)],
    ..TYPE
};

const MEMORY: Command = Command {
    arity: Arity::AtLeast(3),
    keys: &[KeySpec::at(2, READ_KEY)],
    ..reading(
        Head::read("memory", Needs::Value, Route::ByKey),
        memory,
        "Returns the memory in bytes of the values at a path",
    )
};

/// The replies of a read where it finds nothing; `Ok` stands for null.
struct Misses {
    /// A missing key with a `$` path. With a legacy path the reply is null.
    key: CommandResult,
    /// A legacy path without a match.
    path: CommandResult,
    /// The only type that fits, and the error for a legacy path to another one.
    kind: Option<(Kind, CommandError)>,
}

type Answer<'a> = &'a mut dyn FnMut(Json<'_>, &mut ReplyWriter<'_>) -> CommandResult;

impl Misses {
    /// Runs a command that takes a key and perhaps a path.
    fn run(
        self,
        context: &mut ShardContext<'_>,
        args: &Args<'_>,
        reply: &mut ReplyWriter<'_>,
        answer: fn(Json<'_>, &mut ReplyWriter<'_>),
    ) -> CommandResult {
        let path = access::last_path(args, 2)?;
        self.reply(
            access::read(context, args.at(1))?,
            &path,
            reply,
            &mut |value, reply| {
                answer(value, reply);
                Ok(())
            },
        )
    }

    fn reply(
        self,
        root: Option<Json<'_>>,
        path: &Path<'_>,
        reply: &mut ReplyWriter<'_>,
        answer: Answer<'_>,
    ) -> CommandResult {
        let Some(root) = root else {
            reply.null();
            return if path.is_legacy() { Ok(()) } else { self.key };
        };
        let budget = &mut Budget::of(root);
        if path.is_legacy() {
            return match (access::first_match(path, root, budget)?, self.kind) {
                (None, _) => self.path.map(|()| reply.null()),
                (Some(value), Some((kind, error))) if value.kind() != kind => Err(error),
                (Some(value), _) => answer(value, reply),
            };
        }
        let (start, mut count, mut result) = (reply.position(), 0, Ok(()));
        path.select(root, budget, &mut |_, value| {
            count += 1;
            match &self.kind {
                _ if reply.position() - start > access::longest_reply(root) => {
                    result = Err(LONG_REPLY)
                }
                Some((kind, _)) if value.kind() != *kind => reply.null(),
                _ => result = answer(value, reply),
            }
            result.is_ok() && !reply.is_full()
        })?;
        reply.array_at(start, count);
        result
    }
}

fn type_names(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    if reply.protocol() == Protocol::Resp3 {
        reply.array(1);
    }
    let misses = Misses {
        key: Ok(()),
        path: Ok(()),
        kind: None,
    };
    misses.run(context, args, reply, |value, reply| {
        reply.bulk(match value.kind() {
            Kind::Null => b"null",
            Kind::Boolean => b"boolean",
            Kind::Integer => b"integer",
            Kind::Float => b"number",
            Kind::String => b"string",
            Kind::Array => b"array",
            Kind::Object => b"object",
        });
    })
}

fn length(value: Json<'_>, reply: &mut ReplyWriter<'_>) {
    reply.count(value.len());
}

fn string_lengths(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let misses = Misses {
        key: Err(NO_KEY),
        path: Err(NO_PATH),
        kind: Some((Kind::String, EXPECTED_STRING)),
    };
    misses.run(context, args, reply, length)
}

fn array_lengths(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let misses = Misses {
        key: Err(NO_KEY),
        path: Err(NO_PATH),
        kind: Some((Kind::Array, NO_ARRAY)),
    };
    misses.run(context, args, reply, length)
}

fn object_lengths(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let other_kind = CommandError::new("WRONGTYPE wrong type of path value - expected object");
    let misses = Misses {
        key: Err(NO_OBJECT),
        path: Ok(()),
        kind: Some((Kind::Object, other_kind)),
    };
    misses.run(context, args, reply, length)
}

fn names(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let misses = Misses {
        key: Err(NO_KEY),
        path: Ok(()),
        kind: Some((Kind::Object, NO_OBJECT)),
    };
    misses.run(context, args, reply, |object, reply| {
        reply.array(object.len());
        object.children().for_each(|(name, _)| reply.bulk(name));
    })
}

const ANY_VALUE: Misses = Misses {
    key: Ok(()),
    path: Err(NO_PATH),
    kind: None,
};

fn resp(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    ANY_VALUE.run(context, args, reply, reply_nested)
}

fn reply_nested(value: Json<'_>, reply: &mut ReplyWriter<'_>) {
    match (value.kind(), value.number()) {
        (_, Some(number)) => access::reply_number(number, reply),
        (Kind::Boolean, _) => reply.simple(if value.boolean() == Some(true) {
            "true"
        } else {
            "false"
        }),
        (Kind::String, _) => reply.bulk(&value.string().unwrap_or_default()),
        (Kind::Array, _) => {
            reply.array(1 + value.len());
            reply.simple("[");
            value
                .children()
                .for_each(|(_, element)| reply_nested(element, reply));
        }
        (Kind::Object, _) => {
            reply.array(1 + 2 * value.len());
            reply.simple("{");
            for (name, member) in value.children() {
                reply.bulk(name);
                reply_nested(member, reply);
            }
        }
        _ => reply.null(),
    }
}

fn index(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    access::at_most(args, 6)?;
    let (path, wanted) = (
        access::path(args.at(2))?,
        access::value(args.at(3), context.seed())?,
    );
    let bound = |at| args.get(at).map_or(Ok(0), access::integer);
    let (start, stop) = (bound(4)?, bound(5)?);
    let root = access::read(context, args.at(1))?.ok_or(NO_PATH)?;
    let other_kind = CommandError::new("WRONGTYPE wrong type of path value - expected array");
    let misses = Misses {
        kind: Some((Kind::Array, other_kind)),
        ..ANY_VALUE
    };
    let mut budget = Budget::of(root);
    misses.reply(Some(root), &path, reply, &mut |array, reply| {
        budget.spend(array.memory() / 4)?;
        let len = array.len();
        let end = match stop {
            0 => len,
            ..0 => nearest(stop, len),
            _ => stop as usize,
        };
        let elements = array
            .children()
            .enumerate()
            .take(end)
            .skip(nearest(start, len));
        for (at, (_, element)) in elements {
            if element.is_same(wanted.view(), &mut budget)? {
                reply.count(at);
                return Ok(());
            }
        }
        reply.integer(-1);
        Ok(())
    })
}

fn memory(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> CommandResult {
    let path = access::last_path(args, 3)?;
    match access::read(context, args.at(2))? {
        None if path.is_legacy() => reply.count(0),
        None => reply.array(0),
        root => ANY_VALUE.reply(root, &path, reply, &mut |value, reply| {
            reply.count(value.memory());
            Ok(())
        })?,
    }
    Ok(())
}

fn show_help(_: &mut ShardContext<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> CommandResult {
    help(
        "JSON.DEBUG",
        &[
            "MEMORY <key> [<path>]",
            "    Returns the memory of values in bytes.",
        ],
        reply,
    );
    Ok(())
}
