//! DEBUG OBJECT: describes the encoding and size of a value in one line.

use crate::generic::refcount;
use data::limits::Limits;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Needs, Route};
use engine::command::spec::{Argument, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::access;
use engine::shard::context::ShardContext;
use engine::shard::tiering::UNREADABLE;
use engine::value::Encoding;
use engine::value::ValueRef;
use engine::value::collection::Collection;
use engine::value::list::List;
use engine::value::string::StringRef;

pub(super) const OBJECT: Command = Command {
    head: Head::read("object", Needs::Outline, Route::Local),
    arity: Arity::Exactly(3),
    docs: Docs::new(
        "server",
        "1.0.0",
        "O(1)",
        "Returns internal properties of a value",
    )
    .arguments(&[Argument::key()]),
    run: Run::OneShard(describe),
    ..super::debug_listpack::LISTPACK
};

fn describe(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (db, now, limits) = (context.db(), context.now(), *context.limits());
    let line = context.shard().inspect(db, args.at(2), |entry, value| {
        let nodes = match value {
            ValueRef::List(list) if list.encoding() == Encoding::Quicklist => {
                describe_nodes(list, &limits.values)?
            }
            _ => String::new(),
        };
        Ok::<_, CommandError>(format!(
            "Value at:{:p} refcount:{} encoding:{} serializedlength:{} lru:{} lru_seconds_idle:{}{nodes}{}",
            entry.key().as_ptr(),
            refcount(value, limits.shared_integers),
            value.encoding().name(),
            serialized_len(value),
            entry.access(),
            access::idle_millis(entry.access(), now) / 1000,
            if entry.is_cold() { " cold:1" } else if entry.is_compressed() { " compressed:1" } else { "" },
        ))
    })?;
    reply.simple(&line.ok_or(CommandError::NO_SUCH_KEY)??);
    Ok(())
}

/// Describes a list's nodes. `ql_compressed` stands for Redis's own compression, which its parameter turns on.
fn describe_nodes(list: &List, limits: &Limits) -> Result<String, CommandError> {
    let (count, mut bytes) = (list.node_count(), 0);
    list.inspect_nodes(|node| bytes += node.bytes().len())
        .map_err(|_| UNREADABLE)?;
    Ok(format!(
        " ql_nodes:{count} ql_avg_node:{:.2} ql_listpack_max:{} ql_compressed:0 ql_uncompressed_size:{bytes}",
        list.len() as f64 / count as f64,
        limits.list_max_listpack_size,
    ))
}

/// Size of the value in an RDB file before compression. For collections, their size in memory.
fn serialized_len(value: ValueRef<'_>) -> usize {
    match value {
        ValueRef::String(StringRef::Int(number)) => integer_len(number).unwrap_or_else(|| {
            let digits = StringRef::Int(number).len();
            digits + length_len(digits)
        }),
        ValueRef::String(string) => string
            .as_int()
            .filter(|_| string.len() <= 11)
            .and_then(integer_len)
            .unwrap_or_else(|| string.len() + length_len(string.len())),
        collection => collection.collection_bytes(),
    }
}

/// Size of an integer of up to 32 bits, including its type byte.
fn integer_len(number: i64) -> Option<usize> {
    if i8::try_from(number).is_ok() {
        Some(2)
    } else if i16::try_from(number).is_ok() {
        Some(3)
    } else {
        i32::try_from(number).is_ok().then_some(5)
    }
}

fn length_len(len: usize) -> usize {
    match len {
        0..0x40 => 1,
        0x40..0x4000 => 2,
        0x4000..=0xffff_ffff => 5,
        _ => 9,
    }
}

#[cfg(test)]
mod tests {
    use crate::driver::{run, shard};

    #[test]
    fn debug_object_describes_the_value() {
        let mut shard = shard();
        assert_eq!(run(&mut shard, "DEBUG OBJECT a"), "-ERR no such key");
        run(&mut shard, "MSET a 1 b 100000 c 12345678901 d value");
        for (key, part) in [
            (
                "a",
                "refcount:2147483647 encoding:int serializedlength:2 lru:",
            ),
            ("b", "refcount:1 encoding:int serializedlength:5 lru:"),
            ("c", "refcount:1 encoding:int serializedlength:12 lru:"),
            ("d", "refcount:1 encoding:embstr serializedlength:6 lru:"),
        ] {
            let line = run(&mut shard, &format!("DEBUG OBJECT {key}"));
            assert!(
                line.starts_with("+Value at:0x") && line.contains(part),
                "{line}"
            );
            assert!(line.ends_with("lru_seconds_idle:0"), "{line}");
        }
        shard.limits.values.list_max_listpack_size = 2;
        run(&mut shard, "RPUSH l a b c");
        let line = run(&mut shard, "DEBUG OBJECT l");
        let nodes =
            "ql_nodes:2 ql_avg_node:1.50 ql_listpack_max:2 ql_compressed:0 ql_uncompressed_size:23";
        assert!(line.ends_with(nodes), "{line}");
    }
}
