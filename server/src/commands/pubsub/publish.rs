//! PUBLISH and SPUBLISH.

use super::BASE;
use crate::commands::call::{Answered, Call, Done, Handler};
use crate::commands::sentinel;
use crate::pubsub::delivery::Message;
use crate::pubsub::{Ports, Scope};
use engine::command::args::Args;
use engine::command::flags::Flags;
use engine::command::head::{Head, Route};
use engine::command::keys::{KeyFlags, KeySpec};
use engine::command::row::row;
use engine::command::spec::{Argument, ArgumentKind, Arity, Command, Docs};
use engine::command::traits::{Channels, Traits};
use engine::effect::readers::Reader;
use engine::resp::reply::ReplyWriter;
use runtime::waiting::Waiting;

const MESSAGE: Argument = Argument::new("message", ArgumentKind::String);
const FLAGS: Flags = BASE.union(Flags::FAST).union(Flags::MAY_REPLICATE);

/// PUBLISH channel message
pub(super) const PUBLISH: Command = row(
    Head::server("publish", Route::Publish)
        .with(Traits::REPLAYED)
        .channels(Channels::Published),
    &Handler(publish),
    Arity::Exactly(3),
    FLAGS.union(Flags::SENTINEL),
    Docs::new(
        "pubsub",
        "2.0.0",
        "O(N+M) for N subscribers of the channel and M subscribed patterns",
        "Sends a message to the subscribers of a channel",
    )
    .arguments(&[Argument::new("channel", ArgumentKind::String), MESSAGE]),
);

/// SPUBLISH shardchannel message
pub(super) const SPUBLISH: Command = Command {
    keys: &[KeySpec::at(1, KeyFlags::NOT_KEY)],
    ..row(
        Head::server("spublish", Route::ByKey)
            .with(Traits::REPLAYED)
            .channels(Channels::Published),
        &Handler(spublish),
        Arity::Exactly(3),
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

fn publish(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    if call.core.sentinel.is_some() {
        // Other Sentinels send their hello messages by this command.
        return sentinel::ask(call, args, reply);
    }
    Ok(publish_in(call, args, reply, Scope::Global))
}

fn spublish(call: &mut Call<'_>, args: &Args<'_>, reply: &mut ReplyWriter<'_>) -> Done {
    Ok(publish_in(call, args, reply, Scope::Shard))
}

fn publish_in(
    call: &mut Call<'_>,
    args: &Args<'_>,
    reply: &mut ReplyWriter<'_>,
    scope: Scope,
) -> Answered {
    let message = Message {
        scope,
        channel: args.at(1).into(),
        payload: args.at(2).into(),
        ports: match (scope, &call.core.cluster) {
            (Scope::Shard, Some(_)) => Ports::WithFeeds,
            _ => Ports::All,
        },
    };
    let connection = &mut *call.connection;
    // Notifications of earlier writes come first. They could not reach this client while its command
    // runs, and the writes of a script may still be undone.
    if !connection.pubsub.is_subscribed() && !matches!(call.waiting, Waiting::Script(..)) {
        call.core.pubsub.publish_notices(&mut call.core.context);
    }
    let is_kept_from_replicas = matches!(
        call.waiting,
        Waiting::Script(_, readers) if !readers.has(Reader::Replicas)
    );
    match &call.core.context.process.cluster {
        // The bus reaches the replicas, too.
        Some(bus) => bus.publish(args.at(1), args.at(2), scope == Scope::Shard),
        None if is_kept_from_replicas => {}
        None => {
            call.core.context.engine.log_message(connection.db, args);
        }
    }
    reply.count(
        call.core
            .pubsub
            .publish(&mut call.core.context, Some(connection), message),
    );
    Answered::Now
}
