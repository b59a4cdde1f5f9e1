//! The use that commands make of cold values. By default a command needs the value, and may do anything with its key.
//!
//! Redis's flags of keys can't tell: HEXISTS and HLEN have the same.

use super::flags::Flags;
use super::keys::{KeyFlags, KeySpec};
use super::spec::{Command, Run};
use crate::resp::args::Args;

/// False if the command uses nothing but the [outline](crate::keyspace::cold::Outline) of these keys, or replaces them.
#[rustfmt::skip]
pub fn needs_value(row: &Command, spec: &KeySpec, args: &Args<'_>) -> bool {
    match row.name {
        "exists" | "type" | "touch" | "del" | "unlink"
        | "ttl" | "pttl" | "expiretime" | "pexpiretime" | "expire" | "pexpire" | "expireat" | "pexpireat" | "persist"
        | "strlen" | "llen" | "hlen" | "scard" | "zcard" | "xlen"
        // Subcommands of OBJECT, and DEBUG OBJECT, which reads by itself.
        | "encoding" | "idletime" | "freq" | "object" => false,
        "set" => (3..args.len()).any(|at| ["get", "ifeq", "ifne", "ifdeq", "ifdne"].iter().any(|word| args.is(at, word))),
        // The commands of a script are checked one by one.
        _ => !spec.flags.contains(KeyFlags::OW) && !matches!(row.run, Run::Script),
    }
}

/// Largest number of elements that the command removes from an existing key. `None` if that is unknown, or if the command may
/// delete the key in another way, or change its type or expiry.
#[rustfmt::skip]
pub(crate) fn most_removed(row: &Command, args: &Args<'_>) -> Option<usize> {
    match row.name {
        "append" | "setrange" | "setbit" | "bitfield" | "incr" | "incrby" | "incrbyfloat" | "decr" | "decrby" | "pfadd" | "pfmerge"
        | "hset" | "hmset" | "hsetnx" | "hincrby" | "hincrbyfloat"
        | "lpush" | "rpush" | "lpushx" | "rpushx" | "linsert" | "lset"
        | "sadd" | "zadd" | "zincrby" | "geoadd"
        | "bf.add" | "bf.madd" | "bf.insert" | "json.set" | "json.numincrby" | "json.arrappend" | "json.strappend"
        // An empty stream stays.
        | "xadd" | "xack" | "xdel" | "xtrim" | "xclaim" | "xautoclaim" | "xreadgroup" => Some(0),
        "hdel" | "srem" | "zrem" => Some(args.len() - 2),
        "lpop" | "rpop" | "spop" | "zpopmin" | "zpopmax" if args.len() == 2 => Some(1),
        _ => row.flags.contains(Flags::READONLY).then_some(0),
    }
}
