//! Switches of DEBUG. Some exist only because Redis's tests use them, and have no effect.

use crate::commands::call::{Answered, Call, Done};
use crate::commands::config::rewrite::rewrite_file;
use config::memory_size;
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::resp::reply::ReplyWriter;
use std::sync::atomic::Ordering;

/// DEBUG PAUSE-CRON flag
pub(super) fn pause_cron(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let paused = is_on(args.at(2));
    Ok(call.on_all_cores(move |core| core.cron.paused = paused))
}

/// DEBUG CHANGE-REPL-ID
pub(super) fn change_replication_id(
    call: &mut Call<'_>,
    _: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Done {
    tracing::warn!("Changing replication IDs after receiving change-repl-id");
    let replication = &call.core.context.process.replication;
    let id = replication.new_id();
    replication.history().begin_anew(id);
    reply.ok();
    Ok(Answered::Now)
}

/// DEBUG CONFIG-REWRITE-FORCE-ALL
pub(super) fn rewrite_everything(
    call: &mut Call<'_>,
    _: &Args<'_>,
    _: &mut ReplyWriter<'_>,
) -> Done {
    rewrite_file(call, true)
}

/// DEBUG QUICKLIST-PACKED-THRESHOLD size, from 0 to below 4 GiB.
pub(super) fn packed_threshold(
    call: &mut Call<'_>,
    args: &Args<'_>,
    _: &mut ReplyWriter<'_>,
) -> Done {
    let size = memory_size::parse(args.at(2)).and_then(|size| u32::try_from(size).ok());
    let size = size.ok_or(CommandError::new(
        "ERR argument must be a memory value bigger than 1 and smaller than 4gb",
    ))?;
    Ok(call.on_all_cores(move |core| {
        let limits = &mut core.context.engine.shard().limits;
        limits.values.list_packed_threshold = size
    }))
}

/// DEBUG SET-SKIP-CHECKSUM-VALIDATION flag
pub(super) fn skip_checksums(
    call: &mut Call<'_>,
    args: &Args<'_>,
    _: &mut ReplyWriter<'_>,
) -> Done {
    let skips = is_on(args.at(2));
    Ok(call.on_all_cores(move |core| core.context.engine.shard().limits.skips_checksums = skips))
}

/// DEBUG SET-DISABLE-DENY-SCRIPTS flag
pub(super) fn allow_in_scripts(
    call: &mut Call<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Done {
    let all = &call.core.context.process.scripting.may_call_all;
    all.store(is_on(args.at(2)), Ordering::Relaxed);
    reply.ok();
    Ok(Answered::Now)
}

/// True if the leading number of `word` is not 0.
fn is_on(word: &[u8]) -> bool {
    word.iter()
        .take_while(|byte| byte.is_ascii_digit())
        .any(|digit| *digit != b'0')
}
