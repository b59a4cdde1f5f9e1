//! PFDEBUG and PFSELFTEST: inspect a HyperLogLog's registers and encoding.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::hyperloglog::{self, Encoding, Registers, SparseOp, sparse_ops};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::shard::string_guard::StringGuard;

pub(super) const PFDEBUG: Command = Command {
    head: Head::write("pfdebug", Needs::Value, Route::ByKey).effect(WriteEffect::by_copy(None)),
    arity: Arity::Exactly(3),
    flags: Flags::WRITE.union(Flags::DENYOOM).union(Flags::ADMIN),
    keys: &[KeySpec::at(2, KeyFlags::RW.union(KeyFlags::ACCESS))],
    docs: Docs::new(
        "hyperloglog",
        "2.8.9",
        "O(N) for N registers",
        "Inspects or converts the encoding of a HyperLogLog",
    )
    .arguments(&[
        Argument::new("subcommand", ArgumentKind::String),
        Argument::key(),
    ])
    .internal(),
    run: Run::OneShard(pfdebug),
    ..super::add::PFADD
};

pub(super) const PFSELFTEST: Command = Command {
    head: Head::server("pfselftest", Route::Local),
    arity: Arity::Exactly(1),
    flags: Flags::ADMIN,
    acl: Acl::HYPERLOGLOG,
    keys: &[],
    tips: &[],
    docs: Docs::new(
        "hyperloglog",
        "2.8.9",
        "O(1)",
        "Tests the HyperLogLog implementation",
    )
    .internal(),
    run: Run::OneShard(pfselftest),
    subcommands: &[],
};

fn pfselftest(
    context: &mut ShardContext<'_>,
    _: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    hyperloglog::self_test(context.random())
        .map_err(|why| CommandError::with(format!("TESTFAILED {why}")))?;
    reply.ok();
    Ok(())
}

fn pfdebug(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let Some(sketch) = context.edit_string(args.at(2))? else {
        return Err(CommandError::new("ERR The specified key does not exist"));
    };
    let encoding = sketch.get().with_bytes(hyperloglog::encoding)?;
    if args.is(1, "getreg") {
        make_dense(sketch)?;
        return reply_registers(context, args.at(2), reply);
    } else if args.is(1, "decode") {
        if encoding == Encoding::Dense {
            return Err(CommandError::new("ERR HLL encoding is not sparse"));
        }
        let text = sketch.get().with_bytes(decoded);
        reply.bulk(text.as_bytes());
    } else if args.is(1, "encoding") {
        reply.simple(match encoding {
            Encoding::Dense => "dense",
            Encoding::Sparse => "sparse",
        });
    } else if args.is(1, "todense") {
        reply.integer(make_dense(sketch)?.into());
    } else {
        let word = String::from_utf8_lossy(args.at(1)).into_owned();
        return Err(CommandError::with(format!(
            "ERR Unknown PFDEBUG subcommand '{word}'"
        )));
    }
    Ok(())
}

fn make_dense(mut sketch: StringGuard<'_>) -> Result<bool, CommandError> {
    let made = hyperloglog::make_dense(sketch.bytes_mut());
    match made {
        Ok(true) => sketch.commit_without_event(),
        _ => sketch.leave(),
    }
    Ok(made?)
}

fn reply_registers(
    context: &mut ShardContext<'_>,
    key: &[u8],
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let mut registers = Registers::default();
    if let Some(string) = context.edit_string(key)? {
        string.get().with_bytes(|bytes| registers.merge(bytes))?;
    }
    reply.array(registers.ranks().len());
    registers
        .ranks()
        .iter()
        .for_each(|rank| reply.integer((*rank).into()));
    Ok(())
}

fn decoded(bytes: &[u8]) -> String {
    let words: Vec<String> = sparse_ops(bytes)
        .map(|op| match op {
            SparseOp::Zeros(len) => format!("z:{len}"),
            SparseOp::ManyZeros(len) => format!("Z:{len}"),
            SparseOp::Value { rank, len } => format!("v:{rank},{len}"),
        })
        .collect();
    words.join(" ")
}
