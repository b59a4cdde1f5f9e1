//! BITFIELD and BITFIELD_RO: integers of any width in a string.

use super::bit::EVENT;
use super::field_operation::{Action, FieldOperation};
use crate::string::stored::raw;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::{ShardContext, Ttl};

const ENCODING: Argument = Argument::new("encoding", ArgumentKind::String);
const OFFSET: Argument = Argument::new("offset", ArgumentKind::Integer);

const OPERATION: Argument = Argument::new(
    "operation",
    ArgumentKind::OneOf(&[
        Argument::new("get-block", ArgumentKind::Block(&[ENCODING, OFFSET])).token("GET"),
        Argument::new("write", ArgumentKind::Block(&[OVERFLOW, WRITE])),
    ]),
)
.optional()
.multiple();

const OVERFLOW: Argument = Argument::new(
    "overflow-block",
    ArgumentKind::OneOf(&[
        Argument::word("wrap", "WRAP"),
        Argument::word("sat", "SAT"),
        Argument::word("fail", "FAIL"),
    ]),
)
.token("OVERFLOW")
.optional();

const WRITE: Argument = Argument::new(
    "write-operation",
    ArgumentKind::OneOf(&[
        Argument::new(
            "set-block",
            ArgumentKind::Block(&[
                ENCODING,
                OFFSET,
                Argument::new("value", ArgumentKind::Integer),
            ]),
        )
        .token("SET"),
        Argument::new(
            "incrby-block",
            ArgumentKind::Block(&[
                ENCODING,
                OFFSET,
                Argument::new("increment", ArgumentKind::Integer),
            ]),
        )
        .token("INCRBY"),
    ]),
);

pub(super) const BITFIELD: Command = Command {
    head: Head::write("bitfield", Needs::Value, Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(Some(|args, limits| {
            FieldOperation::parse_all(args, limits).map(drop)
        })))
        .find_keys(find_keys),
    arity: Arity::AtLeast(2),
    keys: &[KeySpec::at(
        1,
        KeyFlags::RW_ACCESS_UPDATE.union(KeyFlags::VARIABLE_FLAGS),
    )
    .note("This command allows both access and modification of the key")],
    docs: Docs::new(
        "bitmap",
        "3.2.0",
        "O(1) for each operation",
        "Reads, sets and increments integers of any width within a string",
    )
    .arguments(&[Argument::key(), OPERATION]),
    run: Run::OneShard(bitfield),
    ..super::bit::SETBIT
};

fn bitfield(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let operations = FieldOperation::parse_all(args, context.limits())?;
    let needed = operations
        .iter()
        .map(FieldOperation::bytes_needed)
        .max()
        .unwrap_or(0);
    if needed == 0 {
        return read(context, args.at(1), &operations, reply);
    }
    context.check_string_fit(args.at(1), needed)?;
    if let Some(mut string) = context.edit_string(args.at(1))? {
        let grows = string.get().len() < needed;
        if grows {
            string.part_mut(needed..needed);
        }
        // A script or a snapshot saves the bytes of each write, and not those between them.
        for write in operations
            .iter()
            .filter(|operation| operation.action != Action::Get)
        {
            string.bytes_mut_in(write.offset.byte()..write.bytes_needed());
        }
        let changed = run(&operations, string.bytes_mut_in(0..0), reply).max(usize::from(grows));
        if changed > 0 {
            string.counts(changed);
            string.commit(EVENT);
        } else {
            string.leave();
        }
        return Ok(());
    }
    let mut bytes = vec![0; needed];
    let changed = run(&operations, &mut bytes, reply).max(1);
    context.put(args.at(1), raw(bytes), Ttl::Clear, EVENT);
    context.counts(changed);
    Ok(())
}

/// Runs all operations. Returns the number of operations that changed the string.
fn run(operations: &[FieldOperation], bytes: &mut [u8], reply: &mut ReplyWriter<'_>) -> usize {
    let mut changed = 0;
    reply.array(operations.len());
    for operation in operations {
        let Some((new, answer)) = operation.outcome(bytes) else {
            reply.null();
            continue;
        };
        if operation.action != Action::Get && new != operation.field.read(bytes, operation.offset) {
            operation.field.write(bytes, operation.offset, new);
            changed += 1;
        }
        reply.integer(answer);
    }
    changed
}

fn read(
    context: &mut ShardContext<'_>,
    key: &[u8],
    operations: &[FieldOperation],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let mut answer = |bytes: &[u8]| {
        reply.array(operations.len());
        operations
            .iter()
            .for_each(|operation| reply.integer(operation.field.read(bytes, operation.offset)));
    };
    match context.read_string(key)? {
        Some(string) => string.with_bytes(answer),
        None => answer(b""),
    }
    Ok(())
}

pub(super) const BITFIELD_RO: Command = Command {
    head: Head::read("bitfield_ro", Needs::Value, Route::ByKey),
    arity: Arity::AtLeast(2),
    docs: Docs::new(
        "bitmap",
        "6.0.0",
        "O(1) for each operation",
        "Reads integers of any width within a string",
    )
    .arguments(&[
        Argument::key(),
        Argument {
            multiple_token: true,
            ..Argument::new("get-block", ArgumentKind::Block(&[ENCODING, OFFSET]))
                .token("GET")
                .optional()
                .multiple()
        },
    ]),
    run: Run::OneShard(bitfield_ro),
    ..super::bit::GETBIT
};

fn bitfield_ro(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let operations = FieldOperation::parse_all(args, context.limits())?;
    if operations
        .iter()
        .any(|operation| operation.action != Action::Get)
    {
        return Err(CommandError::new(
            "ERR BITFIELD_RO only supports the GET subcommand",
        ));
    }
    read(context, args.at(1), &operations, reply)
}

fn find_keys(args: &Args<'_>) -> Option<Vec<(usize, KeyFlags)>> {
    let flags = match only_reads(args) {
        true => KeyFlags::RO,
        false => KeyFlags::RW | KeyFlags::UPDATE,
    };
    Some(vec![(1, flags | KeyFlags::ACCESS)])
}

/// True if BITFIELD has no subcommand that writes.
fn only_reads(args: &Args<'_>) -> bool {
    let mut at = 2;
    while at < args.len() {
        at += match args.len() - at {
            3.. if args.is(at, "get") => 3,
            2.. if args.is(at, "overflow") => 2,
            _ => return false,
        };
    }
    true
}
