//! INFO.

use crate::commands::call::{Answered, Call, Done, Handler};
use crate::core::ServerCore;
use crate::forwarding::as_single_server;
use crate::info::collect::{core_metrics, info_report};
use crate::log::shipping::{ask_all_and_merge_log, may_lag_in_offset};
use engine::command::args::Args;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use reports::commands::OF_ALL_SHARDS;
use reports::info::audience::Audience;
use reports::info::section::{Detail, Wanted};
use runtime::waiting::Waiting;

pub(super) const INFO: Command = Command {
    head: Head::server("info", Route::Local).with(Traits::ANY_SERVER),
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
fn info(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let audience = Audience::of(call.connection.login.user(), call.connection.db);
    let wanted = Wanted::read(args, audience);
    let is_plain = call.connection.forwarding.takes_part();
    let detail = wanted.detail();
    let (context, waiting) = (&mut call.core.context, call.waiting);
    // Clients compare `master_repl_offset` with that of a replica to learn whether it has their writes.
    let merges_log = wanted.holds_replication()
        && may_lag_in_offset(context)
        && matches!(waiting, Waiting::Client(_));
    let metrics = move |core: &mut ServerCore| core_metrics(core, detail);
    let write = move |core: &mut ServerCore, cores, reply: &mut ReplyWriter<'_>| {
        let text = info_report(core, cores).text(&wanted);
        let text = if is_plain {
            as_single_server(text)
        } else {
            text
        };
        reply.verbatim("txt", text.as_bytes());
        Ok(())
    };
    if merges_log {
        ask_all_and_merge_log(context, waiting, metrics, write);
    } else if detail > Detail::Nothing {
        context.ask_all(waiting, metrics, write);
    } else {
        write(call.core, Vec::new(), reply)?;
        return Ok(Answered::Now);
    }
    Ok(Answered::Later)
}
