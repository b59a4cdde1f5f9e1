//! Applies the stream of the primary, on core 0.
//!
//! A unit is a command or a transaction. Units are submitted in the order of the stream; those of one tick share a timestamp. A
//! unit does not wait until earlier ones have finished on all shards: all request their locks in the same order, and a client
//! that reads a locked key waits for the lock. So readers always see a prefix of the stream. Only scripts, and commands that
//! run outside shards (PUBLISH, FUNCTION), wait until all earlier units have run.
//!
//! Invariants:
//! - Bytes in `sent` are submitted, but the replication offset does not include them before the flush at the end of the tick.
//! - A unit is submitted only if this server can run all of it. The first that it can't run is not in `sent`, and ends applying
//!   until a snapshot has replaced the data.
//! - For the commands applied, an expired key exists until the primary deletes it.

mod on_core;

use super::durable::Durable;
use super::under_way::UnderWay;
use crate::log::recorded::Refusal;
use engine::command::args::OwnedArgs;
use engine::command::table::CommandId;
use engine::order::block::Client;
use engine::order::core::Queued;
use engine::shard::DbIndex;
use replication::replica::Units;
use std::collections::VecDeque;

/// Connection number for the replies to applied units; no client has it. The place in the pipeline is a `Tag`, with the command
/// and the size of the unit.
pub(super) const STREAM: u64 = u64::MAX - 2;

/// True if a reply belongs to an applied unit.
#[inline]
pub fn is_stream(client: Client) -> bool {
    client.connection == STREAM
}

/// Part of a unit that waits until all earlier units have run.
enum Step {
    /// A script, or a command that runs outside shards.
    Alone(CommandId, DbIndex, OwnedArgs),
    /// Commands of a transaction, and its size in bytes.
    Exec(Vec<Queued>, usize),
}

/// See the module comment.
#[derive(Default)]
pub struct Applying {
    units: Units,
    waiting: VecDeque<Step>,
    under_way: UnderWay,
    sent: Vec<u8>,
    /// True if an acknowledgement must be sent, as the primary requested one or the interval has passed.
    tells: bool,
    /// True if the stream comes from a group of which this server is a member. Replies there wait for its acknowledgements, so it
    /// sends them without a request.
    pub(super) is_member: bool,
    /// Last command received.
    pub(super) last: Option<CommandId>,
    /// The command or snapshot of the primary whose effect the data lacks, if there is one.
    pub(super) refusal: Option<Refusal>,
    /// Progress of the applied stream in the append-only file.
    pub(super) durable: Durable,
}

impl Applying {
    /// Sets the database in which the following commands run.
    pub fn select(&mut self, db: DbIndex) {
        self.units.select(db);
    }

    /// Bytes that were received but not submitted.
    pub fn waiting_bytes(&self) -> usize {
        self.units.waiting()
    }

    /// Bytes that were submitted, but are not included in the replication offset yet.
    pub fn sent_bytes(&self) -> usize {
        self.sent.len()
    }

    /// Database selected after the last submitted unit.
    pub fn db(&self) -> DbIndex {
        self.units.db()
    }

    /// Adds received bytes of the stream.
    pub fn put(&mut self, bytes: &[u8]) {
        self.units.put(bytes);
    }

    /// Drops an incomplete unit when the link is lost: the primary sends it again.
    pub fn forget_rest(&mut self) {
        self.durable = Durable::default();
        self.units.forget_rest();
    }

    /// Requests that an acknowledgement be sent at the end of the tick.
    pub fn tell(&mut self) {
        self.tells = true;
    }

    /// True if every unit in the replication offset or in `sent` is with its shards.
    pub(super) fn has_submitted_all(&self) -> bool {
        self.waiting.is_empty()
    }

    /// True if no more units may be submitted at present.
    pub fn is_full(&self) -> bool {
        self.under_way.is_full() || !self.waiting.is_empty()
    }

    /// Returns the bytes submitted since the last call, and true if an acknowledgement must be sent.
    pub fn take_sent(&mut self) -> (Vec<u8>, bool) {
        let tells = std::mem::take(&mut self.tells) || self.is_member && !self.sent.is_empty();
        (std::mem::take(&mut self.sent), tells)
    }
}
