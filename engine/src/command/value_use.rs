//! Which keys a command can handle while their values are cold. By default it needs the value.
//!
//! Redis's flags of keys can't tell: HEXISTS and HLEN have the same.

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
