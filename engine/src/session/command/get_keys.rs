//! COMMAND GETKEYS and COMMAND GETKEYSANDFLAGS: extract the keys from the arguments of a command.
//!
//! Usually the key specifications determine the keys. Where a specification does not cover all keys (`incomplete`) or their use
//! (`variable_flags`), the arguments are parsed instead.

use super::describe::statuses;
use crate::command::args::Args;
use crate::command::key_arguments::keys_of;
use crate::resp::reply::ReplyWriter;
use crate::session::Done;

/// COMMAND GETKEYS command [arg ..]
pub(super) fn get_keys(args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let words = args.skip(2);
    let keys = keys_of(&words)?;
    reply.array(keys.len());
    keys.into_iter()
        .for_each(|(at, _)| reply.bulk(words.at(at)));
    Ok(())
}

/// COMMAND GETKEYSANDFLAGS command [arg ..]
pub(super) fn get_keys_and_flags(args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    let words = args.skip(2);
    let keys = keys_of(&words)?;
    reply.array(keys.len());
    for (at, flags) in keys {
        reply.array(2);
        reply.bulk(words.at(at));
        statuses(&flags.names().collect::<Vec<_>>(), reply);
    }
    Ok(())
}
