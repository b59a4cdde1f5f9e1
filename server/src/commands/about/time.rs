//! TIME.

use crate::commands::call::{Answered, Call, Done, Handler};
use engine::command::args::Args;
use engine::command::flags::{Acl, Flags};
use engine::command::head::{Head, Known, Route};
use engine::command::spec::{Arity, Command, Docs, Run};
use engine::command::traits::Traits;
use engine::resp::reply::ReplyWriter;
use runtime::clock::since_epoch;
use runtime::waiting::Waiting;
use std::time::Duration;

/// TIME
pub(super) const TIME: Command = Command {
    head: Head::server("time", Route::Local)
        .with(Traits::PRIVATE)
        .known_as(Known::Time)
        .with(Traits::ANY_SERVER),
    arity: Arity::Exactly(1),
    flags: Flags::LOADING.union(Flags::STALE).union(Flags::FAST),
    acl: Acl::empty(),
    keys: &[],
    tips: &["nondeterministic_output"],
    docs: Docs::new("server", "2.6.0", "O(1)", "Returns the server's time"),
    run: Run::Session(&Handler(time)),
    subcommands: &[],
};

fn time(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let since = match call.waiting {
        // All commands of a transaction return the same time.
        Waiting::Piece(..) => Duration::from_millis(call.core.context.now.0.max(0) as u64),
        _ => since_epoch(),
    };
    write_time(reply, since);
    Ok(Answered::Now)
}

/// Writes a time since 1970 in the format of TIME.
pub(crate) fn write_time(reply: &mut ReplyWriter<'_>, since: Duration) {
    reply.array(2);
    reply.bulk_integer(since.as_secs() as i64);
    reply.bulk_integer(i64::from(since.subsec_micros()));
}
