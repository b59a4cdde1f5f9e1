//! INFO.

use super::call::{Answered, Call, Handler};
use crate::core::ServerCore;
use crate::core::waiting::Waiting;
use crate::info::collect::{core_metrics, info_report};
use crate::info::section::Wanted;
use crate::log::shipping::{ask_all_and_merge_log, may_lag_in_offset};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;

/// Tips of commands whose replies a cluster client has to combine from all shards.
pub(super) const OF_ALL_SHARDS: &[&str] = &[
    "nondeterministic_output",
    "request_policy:all_shards",
    "response_policy:special",
];

pub(super) const INFO: Command = Command {
    name: "info",
    arity: Arity::AtLeast(1),
    flags: Flags::LOADING.union(Flags::STALE).union(Flags::SENTINEL),
    acl: Acl::DANGEROUS,
    keys: &[],
    tips: OF_ALL_SHARDS,
    docs: Docs::new(
        "server",
        "1.0.0",
        "O(1)",
        "Returns the state and the statistics of the server",
    )
    .arguments(&[Argument::new("section", ArgumentKind::String)
        .optional()
        .multiple()])
    .history(&[("7.0.0", "Takes several sections.")]),
    run: Run::Session(&Handler(info)),
    subcommands: &[],
};

/// INFO [section ..]
fn info(
    call: &mut Call<'_>,
    args: &Args<'_>,
    _: &mut ReplyWriter<'_>,
) -> Result<Answered, CommandError> {
    let wanted = Wanted::read(args);
    let with_commands = wanted.holds_commands();
    // Clients compare `master_repl_offset` with that of a replica to learn whether it has their writes.
    let shows_offset = wanted.holds_replication();
    let metrics = move |core: &mut ServerCore| core_metrics(core, with_commands);
    let write = move |core: &mut ServerCore, cores, reply: &mut ReplyWriter<'_>| {
        reply.verbatim("txt", info_report(core, cores).text(&wanted).as_bytes());
        Ok(())
    };
    if shows_offset
        && may_lag_in_offset(&call.core.context)
        && matches!(call.waiting, Waiting::Client(_))
    {
        ask_all_and_merge_log(&mut call.core.context, call.waiting, metrics, write);
        return Ok(Answered::Later);
    }
    Ok(call.ask_all(metrics, write))
}
