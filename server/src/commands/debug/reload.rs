//! DEBUG RELOAD and DEBUG FAIL-SNAPSHOT.

use crate::commands::call::{Answered, Call, Done};
use crate::snapshot::reload::{Reload, reload_data};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::resp::reply::ReplyWriter;
use persistence::snapshot::batch::Duplicates;

const UNKNOWN: CommandError =
    CommandError::new("ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.");

/// DEBUG FAIL-SNAPSHOT
pub(super) fn fail_snapshot(
    call: &mut Call<'_>,
    _: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Done {
    if !call.core.context.process.storage.saves.fail(|_| true) {
        return Err(CommandError::new("ERR No snapshot is under way"));
    }
    reply.ok();
    Ok(Answered::Now)
}

/// `DEBUG RELOAD [NOSAVE] [NOFLUSH] [MERGE]`
pub(super) fn reload(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let mut reload = Reload {
        saves: true,
        flushes: true,
        duplicates: Duplicates::Refuse,
    };
    for word in args.skip(2).iter() {
        match word.to_ascii_lowercase().as_slice() {
            b"nosave" => reload.saves = false,
            b"noflush" => reload.flushes = false,
            b"merge" => reload.duplicates = Duplicates::Replace,
            _ => return Err(UNKNOWN),
        }
    }
    reload_data(&mut call.core.context, reload, call.waiting);
    Ok(Answered::Later)
}
