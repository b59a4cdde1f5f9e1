//! Commands that only the whole server has, because they need more than the shards.
//!
//! A parameter, a function and the script cache act as three further registers beside the keys.

use engine::command::args::OwnedArgs;

use super::command::KeyNumber;
use super::message::{CHANNELS, SHARD_CHANNEL, Topic};

/// A parameter that takes any number, and has no effect on a run.
pub(super) const PARAMETER: &str = "acllog-max-len";
const SCRIPT: &str = "return redis.call('get', KEYS[1])";
/// SHA-1 of [`SCRIPT`].
pub(super) const DIGEST: &str = "4e6d8fc8bb01276962cce5371fa795a7763657ae";

/// A command of the connection, or one that looks at the whole server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerCommand {
    Publish {
        channel: usize,
        payload: i64,
    },
    /// Its reply is recorded as the number of subscriptions.
    Subscribe(Topic),
    /// Its reply is recorded as the number of subscriptions.
    Unsubscribe(Topic),
    Ping,
    /// Its reply is recorded as the number of keys in the contended database.
    InfoKeyspace,
    /// One step that is large enough for all keys. They are recorded in the order of their numbers.
    Scan,
    /// Selects a database without keys. The same unit selects the contended database again, and only reads until then.
    SelectEmpty,
    SelectContended,
    ConfigSet(i64),
    ConfigGet,
    /// Replaces the function by one that returns this number.
    FunctionLoad(i64),
    /// Calls the function on the shard of a key.
    FCall(KeyNumber),
    ScriptLoad,
    ScriptFlush,
    /// Reads a key by the script, if that is loaded.
    EvalSha(KeyNumber),
}

impl ServerCommand {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Publish {
                channel: SHARD_CHANNEL,
                ..
            } => "spublish",
            Self::Publish { .. } => "publish",
            Self::Subscribe(Topic::ShardChannel) => "ssubscribe",
            Self::Subscribe(topic) if topic.is_pattern() => "psubscribe",
            Self::Subscribe(_) => "subscribe",
            Self::Unsubscribe(Topic::ShardChannel) => "sunsubscribe",
            Self::Unsubscribe(topic) if topic.is_pattern() => "punsubscribe",
            Self::Unsubscribe(_) => "unsubscribe",
            Self::Ping => "ping",
            Self::InfoKeyspace => "info",
            Self::Scan => "scan",
            Self::SelectEmpty | Self::SelectContended => "select",
            Self::ConfigSet(_) | Self::ConfigGet => "config",
            Self::FunctionLoad(_) => "function",
            Self::FCall(_) => "fcall",
            Self::ScriptLoad | Self::ScriptFlush => "script",
            Self::EvalSha(_) => "evalsha",
        }
    }

    /// Appends the words after the command's name.
    pub(super) fn push_words(self, names: &[String], words: &mut OwnedArgs) {
        let mut push = |all: &[&str]| all.iter().for_each(|word| words.push(word.as_bytes()));
        match self {
            Self::Publish { channel, payload } => push(&[CHANNELS[channel], &payload.to_string()]),
            Self::Subscribe(topic) | Self::Unsubscribe(topic) => push(&[&topic_name(topic, names)]),
            Self::Ping => {}
            Self::InfoKeyspace => push(&["keyspace"]),
            Self::Scan => push(&["0", "count", "10000"]),
            Self::SelectEmpty => push(&["3"]),
            Self::SelectContended => push(&["2"]),
            Self::ConfigSet(value) => push(&["set", PARAMETER, &value.to_string()]),
            Self::ConfigGet => push(&["get", PARAMETER]),
            Self::FunctionLoad(version) => push(&["load", "replace", &library(version)]),
            Self::FCall(key) => push(&["version", "1", &names[key]]),
            Self::ScriptLoad => push(&["load", SCRIPT]),
            Self::ScriptFlush => push(&["flush"]),
            Self::EvalSha(key) => push(&[DIGEST, "1", &names[key]]),
        }
    }

    /// True if the command never changes anything.
    pub(super) fn is_read(self) -> bool {
        matches!(
            self,
            Self::Ping
                | Self::InfoKeyspace
                | Self::Scan
                | Self::ConfigGet
                | Self::FCall(_)
                | Self::EvalSha(_)
        )
    }
}

fn library(version: i64) -> String {
    format!(
        "#!lua name=versioned\nredis.register_function('version', function() return {version} end)"
    )
}

/// The channel or pattern of a topic.
pub(super) fn topic_name(topic: Topic, names: &[String]) -> String {
    match topic {
        Topic::FirstChannel => CHANNELS[0].into(),
        Topic::SecondChannel => CHANNELS[1].into(),
        Topic::ShardChannel => CHANNELS[SHARD_CHANNEL].into(),
        Topic::FirstKey => format!("__keyspace@2__:{}", names[0]),
        Topic::SetEvents => "__keyevent@2__:set".into(),
        Topic::BothChannels => "talk*".into(),
        Topic::AllEvents => "__key*@2__:*".into(),
    }
}
