//! Published messages and keyspace events, and the subscriptions that receive them.

use std::fmt;

use super::command::KeyNumber;

/// Names of the channels on which clients publish.
pub(super) const CHANNELS: [&str; 3] = ["talk0", "talk1", "sharded"];
/// Number of the channel for SPUBLISH, which no pattern matches.
pub(super) const SHARD_CHANNEL: usize = 2;
/// Names of the keyspace events that the simulated commands cause.
pub(super) const EVENTS: [&str; 8] = [
    "new",
    "set",
    "incrby",
    "del",
    "rename_from",
    "rename_to",
    "copy_to",
    "evicted",
];

/// A channel with a payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Message {
    Published {
        channel: usize,
        payload: i64,
    },
    /// An event on the channel of its key.
    Keyspace {
        key: KeyNumber,
        event: &'static str,
    },
    /// A key on the channel of its event.
    Keyevent {
        key: KeyNumber,
        event: &'static str,
    },
}

impl Message {
    /// The name of the keyspace event, if the message is one.
    pub(super) fn event(self) -> Option<&'static str> {
        match self {
            Message::Published { .. } => None,
            Message::Keyspace { event, .. } | Message::Keyevent { event, .. } => Some(event),
        }
    }
}

/// A channel or pattern to which a client can subscribe.
///
/// No two patterns match the same channel, as Redis has no order among patterns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Topic {
    FirstChannel,
    SecondChannel,
    ShardChannel,
    /// The channel with the events of key 0.
    FirstKey,
    /// The channel of the event `set`.
    SetEvents,
    /// The pattern for the first and the second channel.
    BothChannels,
    /// The pattern for all events of the contended database.
    AllEvents,
}

impl Topic {
    /// Channels precede patterns, as they do in the deliveries of one message.
    pub(super) const ALL: [Topic; 7] = [
        Topic::FirstChannel,
        Topic::SecondChannel,
        Topic::ShardChannel,
        Topic::FirstKey,
        Topic::SetEvents,
        Topic::BothChannels,
        Topic::AllEvents,
    ];

    pub(super) fn is_pattern(self) -> bool {
        matches!(self, Topic::BothChannels | Topic::AllEvents)
    }

    fn covers(self, message: Message) -> bool {
        match (self, message) {
            (Topic::FirstChannel, Message::Published { channel, .. }) => channel == 0,
            (Topic::SecondChannel, Message::Published { channel, .. }) => channel == 1,
            (Topic::ShardChannel, Message::Published { channel, .. }) => channel == SHARD_CHANNEL,
            (Topic::BothChannels, Message::Published { channel, .. }) => channel != SHARD_CHANNEL,
            (Topic::FirstKey, Message::Keyspace { key, .. }) => key == 0,
            (Topic::SetEvents, Message::Keyevent { event, .. }) => event == "set",
            (Topic::AllEvents, Message::Keyspace { .. } | Message::Keyevent { .. }) => true,
            _ => false,
        }
    }
}

/// The subscriptions of a client, one bit each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Topics(u8);

impl Topics {
    pub(super) fn contains(self, topic: Topic) -> bool {
        self.0 & 1 << topic as u8 != 0
    }

    pub(super) fn add(&mut self, topic: Topic) {
        self.0 |= 1 << topic as u8;
    }

    pub(super) fn remove(&mut self, topic: Topic) {
        self.0 &= !(1 << topic as u8);
    }

    /// The subscriptions through which the client receives a message, in that order.
    pub(super) fn covering(self, message: Message) -> impl Iterator<Item = Topic> {
        let candidates: &[Topic] = if self.0 == 0 { &[] } else { &Topic::ALL };
        candidates
            .iter()
            .copied()
            .filter(move |topic| self.contains(*topic) && topic.covers(message))
    }

    /// The number of subscriptions that the server reports after a change of `changed`. Shard channels are counted apart.
    pub(super) fn reported_count(mut self, changed: Topic) -> u32 {
        if changed == Topic::ShardChannel {
            return self.contains(changed).into();
        }
        self.remove(Topic::ShardChannel);
        self.0.count_ones()
    }
}

/// A change of a key, or a published message, in the order of a unit's commands.
#[derive(Clone, Copy, Debug)]
pub(super) enum Notice {
    Change { key: KeyNumber, event: &'static str },
    Message(Message),
}

impl Notice {
    /// The messages that result with these flags in `notify-keyspace-events`.
    pub(super) fn messages(self, flags: &str) -> [Option<Message>; 2] {
        match self {
            Notice::Message(message) => [Some(message), None],
            Notice::Change { key, event } => {
                let is_on = flags.contains(match event {
                    "new" => 'n',
                    "set" | "incrby" => '$',
                    "evicted" => 'e',
                    _ => 'g',
                });
                [
                    (is_on && flags.contains('K')).then_some(Message::Keyspace { key, event }),
                    (is_on && flags.contains('E')).then_some(Message::Keyevent { key, event }),
                ]
            }
        }
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Published { channel, payload } => {
                write!(f, "{} {payload}", CHANNELS[*channel])
            }
            Message::Keyspace { key, event } => write!(f, "k{key} {event}"),
            Message::Keyevent { key, event } => write!(f, "{event} k{key}"),
        }
    }
}
