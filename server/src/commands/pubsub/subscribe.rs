//! SUBSCRIBE, PSUBSCRIBE, SSUBSCRIBE and their counterparts. Each channel or pattern is confirmed by a message of its own.

use super::BASE;
use crate::commands::call::{Answered, Call, Done, Handler};
use crate::pubsub::Kind;
use crate::pubsub::changes::{Cause, commit_changes};
use engine::command::args::Args;
use engine::command::error::CommandError;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::{Channels, Traits};
use engine::resp::reply::ReplyWriter;

const SHARD_FLAGS: Flags = BASE.union(Flags::NOSCRIPT);
const FLAGS: Flags = SHARD_FLAGS.union(Flags::SENTINEL);
const CHANNEL: Argument = Argument::new("channel", ArgumentKind::String);
const SHARD_CHANNEL: Argument = Argument::new("shardchannel", ArgumentKind::String);
const PATTERN: Argument = Argument::new("pattern", ArgumentKind::Pattern);
const NAMES: &[KeySpec] = &[KeySpec::range(1, -1, 1, KeyFlags::NOT_KEY)];

/// SUBSCRIBE channel [channel ..]
pub(super) const SUBSCRIBE: Command = row(
    Head::server("subscribe", Route::Subscription)
        .with(Traits::WHILE_SUBSCRIBED)
        .channels(Channels::Subscribed),
    &Handler(|call, args, reply| begin(call, args, reply, Kind::Channel, b"subscribe")),
    Arity::AtLeast(2),
    FLAGS,
    Docs::new(
        "pubsub",
        "2.0.0",
        "O(N) with N channels",
        "Subscribes to channels",
    )
    .arguments(&[CHANNEL.multiple()]),
);

/// UNSUBSCRIBE [channel ..]
pub(super) const UNSUBSCRIBE: Command = row(
    Head::server("unsubscribe", Route::Subscription).with(Traits::WHILE_SUBSCRIBED),
    &Handler(|call, args, reply| end(call, args, reply, Kind::Channel, b"unsubscribe")),
    Arity::AtLeast(1),
    FLAGS,
    Docs::new(
        "pubsub",
        "2.0.0",
        "O(N) with N channels",
        "Unsubscribes from some channels, or from all",
    )
    .arguments(&[CHANNEL.optional().multiple()]),
);

/// PSUBSCRIBE pattern [pattern ..]
pub(super) const PSUBSCRIBE: Command = row(
    Head::server("psubscribe", Route::Subscription)
        .with(Traits::WHILE_SUBSCRIBED)
        .channels(Channels::Patterns),
    &Handler(|call, args, reply| begin(call, args, reply, Kind::Pattern, b"psubscribe")),
    Arity::AtLeast(2),
    FLAGS,
    Docs::new(
        "pubsub",
        "2.0.0",
        "O(N) with N patterns",
        "Subscribes to all channels that match patterns",
    )
    .arguments(&[PATTERN.multiple()]),
);

/// PUNSUBSCRIBE [pattern ..]
pub(super) const PUNSUBSCRIBE: Command = row(
    Head::server("punsubscribe", Route::Subscription).with(Traits::WHILE_SUBSCRIBED),
    &Handler(|call, args, reply| end(call, args, reply, Kind::Pattern, b"punsubscribe")),
    Arity::AtLeast(1),
    FLAGS,
    Docs::new(
        "pubsub",
        "2.0.0",
        "O(N) with N patterns",
        "Unsubscribes from some patterns, or from all",
    )
    .arguments(&[PATTERN.optional().multiple()]),
);

/// SSUBSCRIBE shardchannel [shardchannel ..]
pub(super) const SSUBSCRIBE: Command = Command {
    keys: NAMES,
    ..row(
        Head::server("ssubscribe", Route::Subscription)
            .with(Traits::WHILE_SUBSCRIBED)
            .channels(Channels::Subscribed),
        &Handler(|call, args, reply| begin(call, args, reply, Kind::ShardChannel, b"ssubscribe")),
        Arity::AtLeast(2),
        SHARD_FLAGS,
        Docs::new(
            "pubsub",
            "7.0.0",
            "O(N) with N shard channels",
            "Subscribes to shard channels",
        )
        .arguments(&[SHARD_CHANNEL.multiple()]),
    )
};

/// SUNSUBSCRIBE [shardchannel ..]
pub(super) const SUNSUBSCRIBE: Command = Command {
    keys: NAMES,
    ..row(
        Head::server("sunsubscribe", Route::Subscription).with(Traits::WHILE_SUBSCRIBED),
        &Handler(|call, args, reply| end(call, args, reply, Kind::ShardChannel, b"sunsubscribe")),
        Arity::AtLeast(1),
        SHARD_FLAGS,
        Docs::new(
            "pubsub",
            "7.0.0",
            "O(N) with N shard channels",
            "Unsubscribes from some shard channels, or from all",
        )
        .arguments(&[SHARD_CHANNEL.optional().multiple()]),
    )
};

type Reply<'a, 'b> = &'a mut ReplyWriter<'b>;

/// Subscribes to each channel or pattern.
fn begin(
    call: &mut Call<'_>,
    args: &Args<'_>,
    reply: Reply<'_, '_>,
    kind: Kind,
    word: &[u8],
) -> Done {
    if kind == Kind::ShardChannel && call.connection.transaction.is_running() {
        return Err(CommandError::new(
            "ERR SSUBSCRIBE isn't allowed for a DENY BLOCKING client",
        ));
    }
    for name in args.iter().skip(1) {
        let count = call.core.pubsub.subscribe(call.connection, kind, name);
        confirm(reply, word, Some(name), count);
    }
    commit(call)
}

/// Unsubscribes from the given channels or patterns, or from all if none is given.
fn end(
    call: &mut Call<'_>,
    args: &Args<'_>,
    reply: Reply<'_, '_>,
    kind: Kind,
    word: &[u8],
) -> Done {
    if args.len() > 1 {
        for name in args.iter().skip(1) {
            let count = call.core.pubsub.unsubscribe(call.connection, kind, name);
            confirm(reply, word, Some(name), count);
        }
        return commit(call);
    }
    let names = call.connection.pubsub.list(kind);
    if names.is_empty() {
        let count = call.connection.pubsub.confirmed_count(kind);
        confirm(reply, word, None, count);
    }
    for name in names {
        let count = call.core.pubsub.unsubscribe(call.connection, kind, &name);
        confirm(reply, word, Some(&name), count);
    }
    commit(call)
}

fn commit(call: &mut Call<'_>) -> Done {
    commit_changes(call.core, call.connection, Cause::Confirmed);
    Ok(Answered::Unmuted)
}

fn confirm(reply: Reply<'_, '_>, word: &[u8], name: Option<&[u8]>, count: usize) {
    reply.push(3);
    reply.bulk(word);
    match name {
        Some(name) => reply.bulk(name),
        None => reply.null(),
    }
    reply.count(count);
}
