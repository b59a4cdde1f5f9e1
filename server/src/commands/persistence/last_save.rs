//! LASTSAVE.

use crate::commands::call::{Answered, Call, Done, Handler};
use engine::command::args::Args;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Route};
use engine::command::spec::{Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;

/// LASTSAVE
pub(super) const LASTSAVE: Command = Command {
    head: Head::server("lastsave", Route::Local),
    arity: Arity::Exactly(1),
    flags: Flags::LOADING.union(Flags::STALE).union(Flags::FAST),
    acl: Acl::DANGEROUS.union(Acl::ADMIN),
    keys: &[],
    tips: &["nondeterministic_output"],
    docs: Docs::new(
        "server",
        "1.0.0",
        "O(1)",
        "Returns the Unix time of the last successful snapshot",
    ),
    run: Run::Session(&Handler(last_save)),
    subcommands: &[],
};

fn last_save(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let context = &call.core.context;
    let saved = context.process.storage.saves.last().saved;
    reply.integer(context.process.instance.last_save(saved));
    Ok(Answered::Now)
}
