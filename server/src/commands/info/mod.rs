//! INFO.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::{Acl, Flags};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;

use crate::commands::context::{Answered, Handler, SessionContext};
use crate::core::ServerCore;
use crate::core::waiting::Waiting;
use crate::info::section::Wanted;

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
    context: &mut SessionContext<'_>,
    args: &Args<'_>,
    _: &mut ReplyWriter<'_>,
) -> Result<Answered, CommandError> {
    let wanted = Wanted::read(args);
    let with_commands = wanted.holds_commands();
    // Clients compare `master_repl_offset` with that of a replica to learn whether it has their writes.
    let shows_offset = wanted.holds_replication();
    let metrics = move |core: &mut ServerCore| core.metrics(with_commands);
    let write = move |core: &mut ServerCore, cores, reply: &mut ReplyWriter<'_>| {
        reply.verbatim("txt", core.info_report(cores).text(&wanted).as_bytes());
        Ok(())
    };
    if shows_offset
        && context.core.may_lag_in_offset()
        && matches!(context.waiting, Waiting::Client(_))
    {
        context
            .core
            .ask_all_and_merge_log(context.waiting, metrics, write);
        return Ok(Answered::Later);
    }
    Ok(context.ask_all(metrics, write))
}
