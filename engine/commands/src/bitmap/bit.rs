//! SETBIT and GETBIT.

use super::bit_offset::BitOffset;
use crate::string::stored::raw;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::{ShardContext, Ttl};

pub(super) const SETBIT: Command = Command {
    head: Head::write("setbit", Needs::Value, Route::ByKey).effect(
        WriteEffect::keeps_key_in_place(Some(|args, limits| {
            BitOffset::parse(args.at(2), limits).map(drop)
        })),
    ),
    arity: Arity::Exactly(4),
    flags: Flags::WRITE.union(Flags::DENYOOM),
    acl: Acl::BITMAP,
    keys: &[KeySpec::at(1, KeyFlags::RW_ACCESS_UPDATE)],
    tips: &[],
    docs: Docs::new(
        "bitmap",
        "2.2.0",
        "O(1)",
        "Sets or clears the bit at an offset of a string",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("offset", ArgumentKind::Integer),
        Argument::new("value", ArgumentKind::Integer),
    ]),
    run: Run::OneShard(setbit),
    subcommands: &[],
};

/// Keyspace event of all commands that write single bits.
pub(super) const EVENT: Event = Event::string("setbit");

fn setbit(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (key, offset) = (args.at(1), BitOffset::parse(args.at(2), context.limits())?);
    let on = match args.at(3) {
        b"0" => false,
        b"1" => true,
        _ => {
            return Err(CommandError::new(
                "ERR bit is not an integer or out of range",
            ));
        }
    };
    context.check_string_fit(key, offset.byte())?;
    if let Some(mut string) = context.edit_string(key)? {
        let exists = offset.byte() < string.get().len();
        let byte = &mut string.part_mut(offset.byte()..offset.byte() + 1)[0];
        let old = exists.then_some(*byte & offset.mask() != 0);
        if old == Some(on) {
            string.leave();
        } else {
            write(byte, offset, on);
            string.commit(EVENT);
        }
        reply.integer(old.unwrap_or(false).into());
        return Ok(());
    }
    let mut bytes = vec![0; offset.byte() + 1];
    write(&mut bytes[offset.byte()], offset, on);
    context.put(key, raw(bytes), Ttl::Clear, EVENT);
    reply.integer(0);
    Ok(())
}

fn write(byte: &mut u8, offset: BitOffset, on: bool) {
    *byte = if on {
        *byte | offset.mask()
    } else {
        *byte & !offset.mask()
    };
}

pub(super) const GETBIT: Command = Command {
    head: Head::read("getbit", Needs::Value, Route::ByKey),
    arity: Arity::Exactly(3),
    flags: Flags::READONLY.union(Flags::FAST),
    acl: Acl::BITMAP,
    keys: &[KeySpec::at(1, KeyFlags::RO_ACCESS)],
    tips: &[],
    docs: Docs::new(
        "bitmap",
        "2.2.0",
        "O(1)",
        "Returns the bit at an offset of a string",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("offset", ArgumentKind::Integer),
    ]),
    run: Run::OneShard(getbit),
    subcommands: &[],
};

fn getbit(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let offset = BitOffset::parse(args.at(2), context.limits())?;
    let byte = match context.read_string(args.at(1))? {
        Some(string) => string.with_bytes(|bytes| bytes.get(offset.byte()).copied().unwrap_or(0)),
        None => 0,
    };
    reply.integer((byte & offset.mask() != 0).into());
    Ok(())
}
