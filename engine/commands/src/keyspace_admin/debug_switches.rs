//! DEBUG SET-ACTIVE-EXPIRE and DEBUG STRINGMATCH-LEN: let tests disable active expiry, and match patterns without keys.

use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Join, Run, anything};
use engine::key::glob::{Case, matches};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;

pub(super) const SET_ACTIVE_EXPIRE: Command = Command {
    head: Head::server("set-active-expire", Route::Local),
    arity: Arity::Exactly(3),
    docs: Docs::new(
        "server",
        "2.8.0",
        "O(1)",
        "Chooses whether expired keys are deleted in the background",
    )
    .arguments(&[Argument::new("flag", ArgumentKind::Integer)]),
    run: Run::EveryShard {
        validate: anything,
        part: set_active_expire,
        join: Join::First,
    },
    ..super::debug_digest::DIGEST
};

pub(super) const STRINGMATCH_LEN: Command = Command {
    head: Head::server("stringmatch-len", Route::Local),
    arity: Arity::Exactly(4),
    docs: Docs::new(
        "server",
        "5.0.0",
        "O(N*M) with both lengths",
        "Checks whether a pattern matches a string",
    )
    .arguments(&[
        Argument::new("pattern", ArgumentKind::Pattern),
        Argument::new("text", ArgumentKind::String),
    ]),
    run: Run::OneShard(match_string),
    ..super::debug_digest::DIGEST
};

/// Like Redis, reads the digits at the start of the word; none count as 0.
fn set_active_expire(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let digits = args.at(2).iter().take_while(|byte| byte.is_ascii_digit());
    context.shard().active_expire = digits.into_iter().any(|digit| *digit != b'0');
    reply.ok();
    Ok(())
}

fn match_string(
    _: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    reply.integer(matches(args.at(2), args.at(3), Case::Exact).into());
    Ok(())
}

#[cfg(test)]
mod tests {
    use crate::driver::{LATER, run, shard};

    #[test]
    fn active_expiry_can_be_disabled() {
        let mut shard = shard();
        run(&mut shard, "SET a 1 PX 1");
        assert_eq!(run(&mut shard, "DEBUG SET-ACTIVE-EXPIRE 0"), "+OK");
        assert_eq!(shard.expire_some(LATER, 10), 0);
        assert_eq!(run(&mut shard, "DEBUG SET-ACTIVE-EXPIRE 1"), "+OK");
        assert_eq!(shard.expire_some(LATER, 10), 1);
        run(&mut shard, "DEBUG SET-ACTIVE-EXPIRE nope");
        assert!(!shard.active_expire);
    }

    #[test]
    fn stringmatch_len_matches_patterns() {
        let mut shard = shard();
        assert_eq!(run(&mut shard, "DEBUG STRINGMATCH-LEN a* abc"), ":1");
        assert_eq!(run(&mut shard, "DEBUG STRINGMATCH-LEN b* abc"), ":0");
    }
}
