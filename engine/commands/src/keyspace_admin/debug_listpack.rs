//! DEBUG LISTPACK: lists the elements of a listpack with their sizes.

use std::fmt::Write as _;

use super::debug_flags::DEBUG_FLAGS;
use std::borrow::Cow;

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Acl;
use engine::command::head::{Head, Needs, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, Arity, Command, Docs, Run};
use engine::packed::element::Element;
use engine::packed::listpack::Listpack;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::ValueRef;

pub(super) const LISTPACK: Command = Command {
    head: Head::read("listpack", Needs::Value, Route::Local),
    arity: Arity::Exactly(3),
    flags: DEBUG_FLAGS,
    acl: Acl::empty(),
    keys: &[KeySpec::at(2, KeyFlags::RO)],
    tips: &[],
    docs: Docs::new(
        "server",
        "7.0.0",
        "O(N) with the elements",
        "Returns the elements of a small collection with their sizes",
    )
    .arguments(&[Argument::key()]),
    run: Run::OneShard(show),
    subcommands: &[],
};

const NO_LISTPACK: CommandError = CommandError::new("ERR Not a listpack encoded object.");

fn show(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let entry = context.peek(args.at(2)).ok_or(CommandError::NO_SUCH_KEY)?;
    let pack = listpack(entry.value()).ok_or(NO_LISTPACK)?;
    reply.verbatim("txt", describe(&pack).as_bytes());
    Ok(())
}

fn listpack(value: ValueRef<'_>) -> Option<Cow<'_, Listpack>> {
    match value {
        ValueRef::List(list) => list.listpack().map(Cow::Borrowed),
        ValueRef::Hash(hash) => hash.listpack().map(Cow::Owned),
        ValueRef::Set(set) => set.listpack().map(Cow::Borrowed),
        ValueRef::SortedSet(set) => set.listpack().map(Cow::Borrowed),
        ValueRef::String(_)
        | ValueRef::Stream(_)
        | ValueRef::Json(_)
        | ValueRef::VectorSet(_)
        | ValueRef::Paged(_)
        | ValueRef::Suggestions(_) => None,
    }
}

/// Formats the elements. This goes to the client; Redis prints it to its standard output.
fn describe(pack: &Listpack) -> String {
    let mut text = format!("{} bytes, {} elements", pack.bytes().len(), pack.len());
    for (index, element) in pack.iter().enumerate() {
        let bytes = element.packed_len();
        let _ = match element {
            Element::Int(number) => write!(text, "\n{index}: {bytes} bytes, integer {number}"),
            Element::Bytes(own) => {
                let own = own.escape_ascii();
                write!(text, "\n{index}: {bytes} bytes, string \"{own}\"")
            }
        };
    }
    text
}

#[cfg(test)]
mod tests {
    use crate::driver::{run, shard};

    #[test]
    fn elements_are_listed_with_their_sizes() {
        let mut shard = shard();
        assert_eq!(run(&mut shard, "DEBUG LISTPACK k"), "-ERR no such key");
        run(&mut shard, "RPUSH k a 300");
        let expected =
            "$67 13 bytes, 2 elements\n0: 3 bytes, string \"a\"\n1: 3 bytes, integer 300";
        assert_eq!(run(&mut shard, "DEBUG LISTPACK k"), expected);
        run(&mut shard, "HSET h f v");
        run(&mut shard, "SADD s f");
        run(&mut shard, "ZADD z 1 f");
        for key in ["h", "s", "z"] {
            assert!(run(&mut shard, &format!("DEBUG LISTPACK {key}")).contains("\"f\""));
        }
        run(&mut shard, "SET string 1");
        run(&mut shard, "SADD ints 1");
        shard.limits.values.list_max_listpack_size = 1;
        run(&mut shard, "RPUSH long a b");
        for key in ["string", "ints", "long"] {
            let reply = run(&mut shard, &format!("DEBUG LISTPACK {key}"));
            assert_eq!(reply, "-ERR Not a listpack encoded object.", "{key}");
        }
    }
}
