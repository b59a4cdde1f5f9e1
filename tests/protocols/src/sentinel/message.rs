//! Messages between simulated processes. Commands and replies are values instead of bytes: parsing would take most of the time.

use std::rc::Rc;

use data::resp::value::Value;

use super::address::Address;
use super::histories::HistoryPosition;
use super::ids::Id;

/// What a connection transports.
#[derive(Clone, Debug)]
pub(super) enum Message {
    /// Request for a connection to this address.
    Open {
        ip: u8,
        port: u16,
    },
    /// End of the connection.
    End,
    Ask(Request),
    Answer(Answer),
    /// A replica requests the data after `position`.
    Sync {
        position: HistoryPosition,
        /// Address that the primary lists in INFO.
        listed: Address,
        /// The sender was the primary, and requests that the receiver takes over (`PSYNC .. FAILOVER`).
        takes_over: bool,
    },
    /// A primary continues from the replica's data.
    Continue,
    /// A primary replaces the replica's data.
    Full(HistoryPosition),
    /// A server has no data to offer.
    NoSync,
    /// The replica has everything up to this position now.
    Stream(HistoryPosition),
    /// The replica has everything up to this offset.
    Ack(u64),
}

/// A command.
#[derive(Clone, Debug)]
pub(super) enum Request {
    Ping,
    Info,
    /// AUTH, CLIENT SETNAME and others that only succeed.
    Accepted,
    Subscribe,
    /// A message for the channel of hellos.
    Publish(Rc<str>),
    KillScript,
    Multi,
    Exec,
    /// SLAVEOF. None is `NO ONE`.
    Follow(Option<Address>),
    /// CONFIG REWRITE.
    Rewrite,
    /// CLIENT KILL TYPE normal.
    KillClients,
    /// CLIENT KILL TYPE pubsub.
    KillSubscribers,
    /// FAILOVER TO host port TIMEOUT ms.
    HandOver {
        to: Option<Address>,
        timeout: i64,
    },
    /// FAILOVER ABORT.
    AbortHandOver,
    /// A client's write.
    Write,
    /// SENTINEL IS-MASTER-DOWN-BY-ADDR.
    IsDown {
        address: Address,
        epoch: u64,
        /// Sentinel that requests a vote.
        candidate: Option<Id>,
    },
    /// SENTINEL GET-MASTER-ADDR-BY-NAME.
    PrimaryOf(u8),
    /// SENTINEL FAILOVER.
    Switch(u8),
    /// SENTINEL RESET.
    Reset(u8),
    /// Words that no simulated process understands.
    Unknown(Rc<str>),
}

/// A reply, or a message to a subscriber.
#[derive(Clone, Debug)]
pub(super) enum Answer {
    Ok,
    Queued,
    Pong,
    Error(&'static str),
    Integer(i64),
    /// Reply of EXEC with this number of `OK`s.
    Executed(usize),
    Info(Rc<str>),
    Subscribed,
    /// A message of the channel of hellos.
    Hello(Rc<str>),
    /// Reply to IS-MASTER-DOWN-BY-ADDR.
    IsDown {
        is_down: bool,
        leader: Option<Id>,
        epoch: u64,
    },
    Address(Option<Address>),
    /// A write was done, and resulted in this position.
    Written(HistoryPosition),
    /// Another reply of our state machine.
    Other(Box<Value>),
}
