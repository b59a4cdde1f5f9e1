//! XTRIM: deletes the oldest entries.

use super::pieces;
use super::references::REFERENCES;
use super::trim_option::{Options, Purpose, TRIM, log_exact, release_of_options};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::spec::{Argument, Arity, Command, Docs, Run};
use engine::command::traits::Requires;
use engine::effect::event::Event;
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::stream::Stream;

pub(super) const XTRIM: Command = Command {
    head: Head::write("xtrim", Needs::Stream(pieces::trimmed), Route::ByKey)
        .effect(WriteEffect::keeps_key_in_place(Some(|args, _| {
            Options::parse(args, Purpose::Trim, true).map(drop)
        })))
        .requires(Requires::ForOptions(release_of_options)),
    arity: Arity::AtLeast(4),
    flags: Flags::WRITE,
    tips: &["nondeterministic_output"],
    docs: Docs::new(
        "stream",
        "5.0.0",
        "O(N) for N entries deleted",
        "Deletes the oldest entries of a stream",
    )
    .arguments(&[Argument::key(), TRIM, REFERENCES.since("8.2.0")])
    .history(&[("6.2.0", "Takes the options `MINID` and `LIMIT`.")]),
    run: Run::OneShard(xtrim),
    ..super::delete::XDEL
};

fn xtrim(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let options = Options::parse(args, Purpose::Trim, context.caller().origin().is_none())?;
    let Some(mut guard) = context.edit::<Stream>(args.at(1))? else {
        reply.integer(0);
        return Ok(());
    };
    guard.keep_mark();
    let trimmed = options.trim.map_or(0, |trim| match options.references {
        None => trim.run(&mut guard),
        Some(references) => trim.run_logged(&mut guard, args.at(1), references),
    });
    if trimmed == 0 {
        guard.leave();
    } else {
        if options.references.is_none() && options.trim.is_some_and(|trim| trim.is_inexact()) {
            let (stream, log) = guard.with_log();
            log_exact(log, args, &options, stream, None);
        }
        guard.counts(trimmed as usize);
        guard.commit(Event::stream("xtrim"));
    }
    reply.count(trimmed as usize);
    Ok(())
}
