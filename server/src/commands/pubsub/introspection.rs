//! PUBSUB: reports the subscriptions of all cores.

use super::BASE;
use crate::commands::call::{Answered, Call, Done, Handler};
use crate::pubsub::Kind;
use crate::pubsub::directory::{Directory, Name};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::head::{Head, Route};
use engine::command::help::{Help, session_help_row};
use engine::command::row::{container, row};
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::ordered::OrderedSet;
use engine::resp::reply::ReplyWriter;

/// PUBSUB
pub(super) const PUBSUB: Command = container(
    Head::server("pubsub", Route::Local),
    Docs::new(
        "pubsub",
        "2.8.0",
        "Depends on the subcommand",
        "Reports channels and their subscribers",
    ),
    &[
        &HELP,
        &NUMSUB,
        &NUMPAT,
        &CHANNELS,
        &SHARDCHANNELS,
        &SHARDNUMSUB,
    ],
);

const PATTERN: Argument = Argument::new("pattern", ArgumentKind::Pattern).optional();

const CHANNELS: Command = row(
    Head::server("channels", Route::Publish),
    &Handler(channels),
    Arity::AtLeast(2),
    BASE,
    Docs::new(
        "pubsub",
        "2.8.0",
        "O(N) for N channels with subscribers",
        "Lists the channels that have subscribers",
    )
    .arguments(&[PATTERN]),
);

const SHARDCHANNELS: Command = row(
    Head::server("shardchannels", Route::Publish),
    &Handler(shard_channels),
    Arity::AtLeast(2),
    BASE,
    Docs::new(
        "pubsub",
        "7.0.0",
        "O(N) for N shard channels with subscribers",
        "Lists the shard channels that have subscribers",
    )
    .arguments(&[PATTERN]),
);

const NUMSUB: Command = row(
    Head::server("numsub", Route::Publish),
    &Handler(numsub),
    Arity::AtLeast(2),
    BASE,
    Docs::new(
        "pubsub",
        "2.8.0",
        "O(N) for N channels given",
        "Counts the subscribers of channels",
    )
    .arguments(&[Argument::new("channel", ArgumentKind::String)
        .optional()
        .multiple()]),
);

const SHARDNUMSUB: Command = row(
    Head::server("shardnumsub", Route::Publish),
    &Handler(shard_numsub),
    Arity::AtLeast(2),
    BASE,
    Docs::new(
        "pubsub",
        "7.0.0",
        "O(N) for N shard channels given",
        "Counts the subscribers of shard channels",
    )
    .arguments(&[Argument::new("shardchannel", ArgumentKind::String)
        .optional()
        .multiple()]),
);

const NUMPAT: Command = row(
    Head::server("numpat", Route::Publish),
    &Handler(numpat),
    Arity::Exactly(2),
    BASE,
    Docs::new(
        "pubsub",
        "2.8.0",
        "O(1)",
        "Counts the patterns that clients are subscribed to",
    ),
);

const HELP: Command = session_help_row(
    "pubsub",
    "6.2.0",
    &Help(&[
        "CHANNELS [<pattern>]",
        "    Lists the channels that somebody listens to, all or those that match the pattern.",
        "NUMPAT",
        "    Counts the patterns that somebody listens by.",
        "NUMSUB [<channel> ...]",
        "    Counts who listens to each channel, patterns left out.",
        "SHARDCHANNELS [<pattern>]",
        "    Lists the shard channels that somebody listens to, all or those that match the pattern.",
        "SHARDNUMSUB [<shardchannel> ...]",
        "    Counts who listens to each shard channel.",
    ]),
);

fn channels(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    list(call, args, reply, Kind::Channel)
}

fn shard_channels(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    list(call, args, reply, Kind::ShardChannel)
}

fn numsub(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    count(call, args, reply, Kind::Channel)
}

fn shard_numsub(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    count(call, args, reply, Kind::ShardChannel)
}

fn numpat(call: &mut Call<'_>, _: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    reply.count(match call.connection.forwarding.takes_part() {
        true => names(call, Kind::Pattern, None).len(),
        false => call
            .core
            .context
            .process
            .pubsub
            .directory
            .len(Kind::Pattern),
    });
    Ok(Answered::Now)
}

fn list(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>, kind: Kind) -> Done {
    if args.len() > 3 {
        return Err(CommandError::subcommand_syntax("PUBSUB", args.at(1)));
    }
    let names = names(call, kind, args.get(2));
    reply.array(names.len());
    names.iter().for_each(|name| reply.bulk(name));
    Ok(Answered::Now)
}

fn count(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>, kind: Kind) -> Done {
    reply.array((args.len() - 2) * 2);
    for name in args.iter().skip(2) {
        reply.bulk(name);
        reply.count(directories(call).map(|it| it.count(kind, name)).sum());
    }
    Ok(Answered::Now)
}

/// The subscribers that count for the client. On `plain-port` they include those of other servers.
fn directories<'a>(call: &'a Call<'_>) -> impl Iterator<Item = &'a Directory> {
    let process = &call.core.context.process;
    let remote = call
        .connection
        .forwarding
        .takes_part()
        .then_some(&process.pubsub.remote);
    remote.into_iter().chain([&process.pubsub.directory])
}

fn names(call: &Call<'_>, kind: Kind, pattern: Option<&[u8]>) -> OrderedSet<Name> {
    directories(call)
        .flat_map(|it| it.list(kind, pattern))
        .collect()
}
