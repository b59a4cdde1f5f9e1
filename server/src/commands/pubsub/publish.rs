//! PUBLISH and SPUBLISH. Shards run them, see [`engine::effect::message`].

use super::BASE;
use crate::commands::call::Handler;
use crate::commands::sentinel;
use crate::pubsub::Scope;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::row::container;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs, Run};
use engine::command::traits::Channels;

const MESSAGE: Argument = Argument::new("message", ArgumentKind::String);
const FLAGS: Flags = BASE.union(Flags::FAST).union(Flags::MAY_REPLICATE);

const fn row(head: Head, scope: Scope, flags: Flags, docs: Docs) -> Command {
    Command {
        run: Run::Publish(scope),
        arity: Arity::Exactly(3),
        flags,
        ..container(head.channels(Channels::Published), docs, &[])
    }
}

/// PUBLISH channel message
pub(super) const PUBLISH: Command = row(
    Head::server("publish", Route::Publish),
    Scope::Global,
    FLAGS.union(Flags::SENTINEL),
    Docs::new(
        "pubsub",
        "2.0.0",
        "O(N+M) for N subscribers of the channel and M subscribed patterns",
        "Sends a message to the subscribers of a channel",
    )
    .arguments(&[Argument::new("channel", ArgumentKind::String), MESSAGE]),
);

/// PUBLISH of a Sentinel, by which other Sentinels send their hello messages.
pub(in crate::commands) const PUBLISH_TO_SENTINEL: Command = Command {
    run: Run::Session(&Handler(sentinel::ask)),
    ..PUBLISH
};

/// SPUBLISH shardchannel message
pub(super) const SPUBLISH: Command = Command {
    keys: &[KeySpec::at(1, KeyFlags::NOT_KEY)],
    ..row(
        Head::server("spublish", Route::ByKey),
        Scope::Shard,
        FLAGS,
        Docs::new(
            "pubsub",
            "7.0.0",
            "O(N) with N subscribers of the shard channel",
            "Sends a message to the subscribers of a shard channel",
        )
        .arguments(&[Argument::new("shardchannel", ArgumentKind::String), MESSAGE]),
    )
};
