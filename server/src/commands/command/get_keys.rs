//! COMMAND GETKEYS and COMMAND GETKEYSANDFLAGS: extract the keys from the arguments of a command.
//!
//! Usually the key specifications determine the keys. Where a specification does not cover all keys (`incomplete`) or their use
//! (`variable_flags`), the arguments are parsed instead.

use crate::commands::keys::keys_of;
use engine::command::args::Args;
use engine::resp::reply::ReplyWriter;

use super::Done;
use super::describe::statuses;
use crate::commands::call::{Answered, Call};

/// COMMAND GETKEYS command [arg ..]
pub(super) fn get_keys(_: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let words = args.skip(2);
    let keys = keys_of(&words)?;
    reply.array(keys.len());
    keys.into_iter()
        .for_each(|(at, _)| reply.bulk(words.at(at)));
    Ok(Answered::Now)
}

/// COMMAND GETKEYSANDFLAGS command [arg ..]
pub(super) fn get_keys_and_flags(
    _: &mut Call<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Done {
    let words = args.skip(2);
    let keys = keys_of(&words)?;
    reply.array(keys.len());
    for (at, flags) in keys {
        reply.array(2);
        reply.bulk(words.at(at));
        statuses(&flags.names().collect::<Vec<_>>(), reply);
    }
    Ok(Answered::Now)
}
