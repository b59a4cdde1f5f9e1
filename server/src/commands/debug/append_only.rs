//! DEBUG LOADAOF and DEBUG AOF-FLUSH-SLEEP.

use crate::aof::reload::reload_log;
use crate::commands::call::{Answered, Call, Done};
use engine::command::args::Args;
use engine::command::number::integer;
use engine::resp::reply::ReplyWriter;
use std::sync::atomic::Ordering;

/// DEBUG LOADAOF
pub(super) fn load(call: &mut Call<'_>, _: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    reload_log(call.core, call.waiting);
    Ok(Answered::Later)
}

/// DEBUG AOF-FLUSH-SLEEP microseconds
pub(super) fn flush_sleep(
    call: &mut Call<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Done {
    let micros = integer(args.at(2))?.max(0) as u64;
    let sleep = &call.core.context.process.storage.append_only.flush_sleep;
    sleep.store(micros, Ordering::Relaxed);
    reply.ok();
    Ok(Answered::Now)
}
