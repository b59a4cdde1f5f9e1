//! The row of a command on one key whose type is that of a module in Redis.

use engine::command::flags::{Acl, Flags};
use engine::command::head::Head;
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Arity, Command, Docs, Handler, Run};

pub(super) const fn row(
    head: Head,
    arity: Arity,
    flags: Flags,
    handler: Handler,
    docs: Docs,
) -> Command {
    const READ: &[KeySpec] = &[KeySpec::at(1, KeyFlags::RO_ACCESS)];
    const WRITTEN: &[KeySpec] = &[KeySpec::at(1, KeyFlags::RW.union(KeyFlags::UPDATE))];
    let keys = if flags.contains(Flags::WRITE) {
        WRITTEN
    } else {
        READ
    };
    Command {
        head,
        arity,
        flags,
        acl: Acl::empty(),
        keys,
        tips: &[],
        docs,
        run: Run::OneShard(handler),
        subcommands: &[],
    }
}
