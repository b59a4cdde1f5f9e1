//! Learns which keys change, in the best way that the source allows. A thread for each primary listens all the time, so that
//! nothing piles up in the source while the copy is slow.
//!
//! A listener sets a mark, a PING, many times a second. When a mark comes back, all changes from before the previous one have arrived: a
//! server may announce a change only at the end of the turn in which it answers.

use super::changes::{ANY_DB, Changes};
use super::events;
use crate::live::counters::{changes_any_key, has_no_event};
use crate::live::side::Side;
use crate::live::{Result, Trouble};
use crate::reach::client::{Client, lost};
use data::resp::value::Value;
use parking_lot::{Mutex, MutexGuard};
use runtime::clock::Instant;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// Interval of the marks, and longest wait of a listener for data.
pub(super) const BEAT: Duration = Duration::from_millis(50);
/// Time without an answer to a mark after which a connection counts as cut.
const SILENCE: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    Tracking,
    Events,
    Passes,
}

/// The listeners of all primaries. They end when it is dropped.
pub(super) struct Feed {
    pub(super) way: Way,
    shared: Arc<Shared>,
}

struct Shared {
    changes: Mutex<Changes>,
    /// For each listener, the time up to which it has all changes, or the reason why it has ended.
    heard_until: Mutex<Vec<Result<Instant, String>>>,
}

impl Way {
    pub(super) fn name(self) -> &'static str {
        match self {
            Way::Tracking => "client tracking",
            Way::Events => "keyspace events",
            Way::Passes => {
                "further passes, as the source offers neither client tracking (with SUBSCRIBE __redis__:invalidate) nor keyspace events (KA)"
            }
        }
    }

    /// True if this write command may change keys that the feed does not name.
    pub(super) fn misses_keys_of(self, command: &str) -> bool {
        changes_any_key(command) || self == Way::Events && has_no_event(command)
    }

    /// Begins to listen to all primaries. None if one of them does not offer this way.
    fn open(self, source: &mut Side) -> Result<Option<Vec<Client>>> {
        match self {
            Way::Passes => Ok(Some(Vec::new())),
            // Its tracking needs reads, and its events are only those of expiry.
            _ if source.features.is_dragonfly => Ok(None),
            Way::Tracking => source
                .nodes()
                .map(|node| track(source.open(node)?))
                .collect(),
            Way::Events => source
                .nodes()
                .map(|node| events::subscribe(source, node))
                .collect(),
        }
    }
}

impl Feed {
    pub(super) fn open(source: &mut Side) -> Result<Feed> {
        for way in [Way::Tracking, Way::Events] {
            if let Some(listeners) = way.open(source)? {
                return Ok(Feed::start(way, listeners));
            }
        }
        Ok(Feed::start(Way::Passes, Vec::new()))
    }

    fn start(way: Way, listeners: Vec<Client>) -> Feed {
        let shared = Arc::new(Shared {
            changes: Mutex::default(),
            heard_until: Mutex::new(vec![Ok(Instant::now()); listeners.len()]),
        });
        for (node, mut listener) in listeners.into_iter().enumerate() {
            let shared = Arc::downgrade(&shared);
            std::thread::spawn(move || {
                if let (Err(why), Some(shared)) =
                    (listen(&mut listener, node, &shared), shared.upgrade())
                {
                    shared.heard_until.lock()[node] = Err(why);
                }
            });
        }
        Feed { way, shared }
    }

    pub(super) fn changes(&self) -> MutexGuard<'_, Changes> {
        self.shared.changes.lock()
    }

    /// The time up to which all changes have arrived. Errors: a listener was cut off.
    pub(super) fn heard_until(&self) -> Result<Instant> {
        self.shared.heard_until.lock().iter().try_fold(
            Instant::now(),
            |earliest, until| match until {
                Ok(until) => Ok(earliest.min(*until)),
                Err(why) => Err(Trouble::Cut(format!("{}: {why}", self.way.name()))),
            },
        )
    }

    /// Waits until all changes up to now have arrived.
    pub(super) fn catch_up(&self) -> Result<()> {
        let now = Instant::now();
        while self.heard_until()? < now {
            std::thread::sleep(BEAT / 10);
        }
        Ok(())
    }

    /// Fails if the events were turned off meanwhile, which no subscriber is told.
    pub(super) fn confirm(&self, source: &mut Side) -> Result<()> {
        match self.way == Way::Events && self.way.open(source)?.is_none() {
            true => Err(Trouble::Unsettled(
                "the source's keyspace events have stopped".to_owned(),
            )),
            false => Ok(()),
        }
    }
}

fn listen(listener: &mut Client, node: usize, shared: &Weak<Shared>) -> Result<(), String> {
    let mut previous = Instant::now();
    while let Some(shared) = shared.upgrade() {
        let marked = Instant::now();
        listener.send(&["PING"])?;
        while !receive(listener, &shared.changes)? {
            if marked.elapsed() > SILENCE {
                return Err("the source does not answer".to_owned());
            }
        }
        shared.heard_until.lock()[node] = Ok(std::mem::replace(&mut previous, marked));
        while marked.elapsed() < BEAT {
            receive(listener, &shared.changes)?;
        }
    }
    Ok(())
}

/// Turns the timeout of a read into None.
pub(super) fn unless_silent<T>(read: io::Result<T>) -> Result<Option<T>, String> {
    match read {
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::WouldBlock | ErrorKind::TimedOut | ErrorKind::Interrupted
            ) =>
        {
            Ok(None)
        }
        other => other.map(Some).map_err(lost),
    }
}

fn track(mut client: Client) -> Result<Option<Client>> {
    // Only the buffer of a subscriber has a limit by default. The tool's machine may stall, and the source must not fill up then.
    // SUBSCRIBE comes first, or an invalidation could be taken for its reply.
    let is_on = matches!(client.ask(&["HELLO", "3"])?, Value::Map(_))
        && !matches!(
            client.ask(&["SUBSCRIBE", "__redis__:invalidate"])?,
            Value::Error(_)
        )
        && client
            .ask(&["CLIENT", "TRACKING", "ON", "BCAST"])?
            .text()
            .is_some();
    client.set_timeout(BEAT).map_err(lost)?;
    Ok(is_on.then_some(client))
}

/// Notes an invalidation or event that arrives within a [`BEAT`]. Returns true if the last mark has come back instead.
fn receive(listener: &mut Client, changes: &Mutex<Changes>) -> Result<bool, String> {
    let parts = match unless_silent(listener.reply())? {
        None => return Ok(false),
        Some(Value::Push(parts) | Value::Array(parts)) => parts,
        // An error has its place among the messages, too. A server that can't save answers each PING with one.
        Some(_) => return Ok(true),
    };
    let mut changes = changes.lock();
    match (parts.first().and_then(Value::text), parts.get(1)) {
        (Some(b"pong"), _) => return Ok(true),
        (Some(b"invalidate"), Some(Value::Array(names))) => {
            names
                .iter()
                .filter_map(Value::text)
                .for_each(|name| changes.add(ANY_DB, name));
        }
        (Some(b"invalidate"), _) => changes.needs_pass = true,
        _ => {
            if let Some(event) = events::parse(&parts) {
                changes.hears_evictions |= event.name == b"evicted";
                changes.add(event.db, event.key);
            }
        }
    }
    Ok(false)
}
