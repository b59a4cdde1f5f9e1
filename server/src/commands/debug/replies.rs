//! DEBUG LOG and DEBUG REPLICATE: write the client's text to the log or to the replication stream.

use crate::commands::call::{Answered, Call, Done};
use crate::core::ServerCore;
use engine::command::args::Args;
use engine::order::ShardId;
use engine::resp::reply::{Protocol, ReplyWriter};
use engine::user_data::UserData;
use replication::primary::LogStatus;

/// DEBUG LOG message
pub(super) fn log(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    tracing::warn!(
        client = call.connection.id,
        "DEBUG LOG: {}",
        UserData(String::from_utf8_lossy(args.at(2)))
    );
    reply.ok();
    Ok(Answered::Now)
}

/// DEBUG REPLICATE word ..
pub(super) fn replicate(call: &mut Call<'_>, args: &Args<'_>, _: &mut ReplyWriter<'_>) -> Done {
    let (words, mut bytes) = (args.skip(2), Vec::new());
    let mut writer = ReplyWriter::new(&mut bytes, Protocol::Resp2);
    writer.array(words.len());
    words.iter().for_each(|word| writer.bulk(word));
    let waiting = call.waiting;
    let feed = move |core: &mut ServerCore| {
        core.replication
            .feed(&mut core.context, &bytes, LogStatus::Unlogged);
    };
    let core = &mut *call.core;
    core.context.ask_one(ShardId(0), feed, move |core, _| {
        core.reply_ok(waiting);
    });
    Ok(Answered::Later)
}
