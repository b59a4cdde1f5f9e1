//! XNACK: takes pending entries from their consumers, so that any consumer can claim them at once.

use super::acknowledge::XACK;
use super::claim::{Outcome, no_group, settle};
use super::id_argument::{IDS, counted, id};
use super::pieces;
use engine::command::args::Args;
use engine::command::error::{CommandError, printed};
use engine::command::head::{Head, Needs, Route, WriteEffect};
use engine::command::number::integer;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::resp::reply::ReplyWriter;
use engine::shard::context::ShardContext;
use engine::value::stream::Stream;
use engine::value::stream::group::MOST_DELIVERIES;
use engine::value::stream::id::StreamId;

const NO_MODE: CommandError = CommandError::new("ERR mode must be SILENT, FAIL, or FATAL");
const NOT_POSITIVE: CommandError = CommandError::new("ERR numids must be a positive integer");
const TOO_FEW: CommandError = CommandError::new("ERR number of IDs doesn't match numids");
const NO_IDS: CommandError = CommandError::new("ERR syntax error, expected IDS keyword");
const NEGATIVE_COUNT: CommandError =
    CommandError::new("ERR Invalid RETRYCOUNT value, must be >= 0");

pub(super) const XNACK: Command = Command {
    head: Head::write("xnack", Needs::Stream(pieces::by_ids), Route::ByKey).effect(
        WriteEffect::in_place(Some(|args, _| Release::parse(args).map(drop))),
    ),
    arity: Arity::AtLeast(7),
    docs: Docs::new(
        "stream",
        "8.8.0",
        "O(log N) for each entry, where the group has N pending entries",
        "Releases pending entries, so that other consumers can claim them at once",
    )
    .arguments(&[
        Argument::key(),
        Argument::new("group", ArgumentKind::String),
        Argument::new(
            "mode",
            ArgumentKind::OneOf(&[
                Argument::word("silent", "SILENT"),
                Argument::word("fail", "FAIL"),
                Argument::word("fatal", "FATAL"),
            ]),
        ),
        IDS,
        Argument::new("count", ArgumentKind::Integer)
            .token("RETRYCOUNT")
            .optional(),
        Argument::word("force", "FORCE").optional(),
    ]),
    run: Run::OneShard(xnack),
    ..XACK
};

/// Change of an entry's number of deliveries.
#[derive(Clone, Copy)]
enum Count {
    Decrement,
    Keep,
    Set(u64),
}

/// Arguments after the group.
struct Release {
    count: Count,
    ids: Vec<StreamId>,
    /// `FORCE`: entries of the stream that are not pending are released, too.
    is_forced: bool,
}

impl Release {
    fn parse(args: &Args<'_>) -> Result<Release, CommandError> {
        let mut count = match () {
            () if args.is(3, "silent") => Count::Decrement,
            () if args.is(3, "fail") => Count::Keep,
            () if args.is(3, "fatal") => Count::Set(MOST_DELIVERIES),
            () => return Err(NO_MODE),
        };
        let (mut words, mut is_forced, mut at) = (None, false, 4);
        while at < args.len() {
            let has_more = at + 1 < args.len();
            if has_more && args.is(at, "ids") {
                // Redis limits this number to 32 bits for XNACK, but not for XACKDEL.
                if integer(args.at(at + 1)).is_ok_and(|number| i32::try_from(number).is_err()) {
                    return Err(NOT_POSITIVE);
                }
                at += 1 + words
                    .insert(counted(args, at + 1, NOT_POSITIVE, TOO_FEW)?)
                    .len();
            } else if has_more && args.is(at, "retrycount") {
                at += 1;
                count =
                    Count::Set(u64::try_from(integer(args.at(at))?).map_err(|_| NEGATIVE_COUNT)?);
            } else if args.is(at, "force") {
                is_forced = true;
            } else {
                let option = printed(args.at(at));
                return Err(CommandError::with(format!(
                    "ERR Unrecognized XNACK option '{option}'"
                )));
            }
            at += 1;
        }
        let ids = words
            .ok_or(NO_IDS)?
            .iter()
            .map(id)
            .collect::<Result<_, _>>()?;
        Ok(Release {
            count,
            ids,
            is_forced,
        })
    }
}

fn xnack(
    context: &mut ShardContext<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
) -> Result<(), CommandError> {
    let (key, name) = (args.at(1), args.at(2));
    let guard = context
        .edit::<Stream>(key)?
        .filter(|stream| stream.group(name).is_some());
    let mut guard = guard.ok_or_else(|| no_group(key, name))?;
    let release = Release::parse(args)?;
    guard.keep_pending(name, release.ids.iter().copied());
    let mut outcome = Outcome::default();
    guard.with_group(name, |stream, group| {
        for id in release.ids {
            let before = match group.pending().get(id) {
                Some(pending) => pending.deliveries,
                None if release.is_forced && stream.has_entry(id) => 0,
                None => continue,
            };
            let deliveries = match release.count {
                Count::Decrement => before.saturating_sub(1),
                Count::Keep => before,
                Count::Set(count) => count,
            };
            group.release(id, deliveries);
            outcome.changes += 1;
        }
    });
    settle(guard, outcome);
    reply.count(outcome.changes);
    Ok(())
}
