//! Brings the [pieces](crate::value::piece) of values back, for commands and snapshots.

use std::sync::Arc;
use std::task::Poll;

use super::{Fill, Tier, UNREADABLE, Unavailable, tier_of};
use crate::command::error::CommandError;
use crate::command::spec::Command;
use crate::command::value_use::KeyUse;
use crate::command::value_use::wanted_pieces;
use crate::keyspace::{Database, DbIndex, Entry, Key};
use crate::resp::args::Args;
use crate::shard::Shard;
use crate::tier::piece_reads::{PieceId, Request};
use crate::value::piece::{Piece, Want};

/// Above `maxmemory`, optional pieces are loaded only while loaded pieces take less than one part in this many of it.
const OPTIONAL_SHARE: u64 = 16;

/// The pieces that a command lacks of a value.
#[derive(Default)]
pub(crate) struct Lacking {
    pub pieces: Vec<Want>,
    /// True if the command would exceed `tier-max-load`.
    pub is_excessive: bool,
}

impl Tier {
    /// Takes a step of a database's snapshot if its next piece has arrived, and reads ahead.
    pub(in crate::shard) fn walk_some(&mut self, database: &mut Database) {
        let reads = self.piece_reads.get_mut();
        match database
            .upcoming_pieces()
            .first()
            .filter(|piece| !piece.is_loaded())
        {
            Some(piece) if reads.is_requested(PieceId::of(piece)) => return,
            Some(_) => _ = database.fail_walk(),
            None => _ = database.walk_some(),
        }
        let upcoming = database.upcoming_pieces();
        self.sweeps.next_piece = upcoming.first().map(PieceId::of);
        for piece in upcoming.into_iter().filter(|piece| !piece.is_loaded()) {
            reads.request(Want::whole(piece)).is_data = false;
        }
    }
}

impl Shard {
    /// The pieces that a command lacks of `entry`, whose key is its word `at`. Begins to read those
    /// that a consumer will need next.
    pub(crate) fn lacking_pieces(
        &self,
        row: &Command,
        args: &Args<'_>,
        at: usize,
        entry: Entry<'_>,
    ) -> Lacking {
        let Some(tier) = self.tier.as_ref().filter(|_| entry.may_have_pieces()) else {
            return Lacking::default();
        };
        let key = KeyUse {
            args,
            at,
            limits: &self.limits.values,
            is_logged: self.log.is_read,
        };
        let wants = wanted_pieces(row, &key, entry.value());
        // The pieces of a transaction stay until it ends, and those of a query may come faster than the hand unloads them.
        let holders = u64::from(self.owned_slots.placement().shards());
        if wants.are_optional
            && tier.policy.memory == Fill::Exceeded
            && tier.loaded_bytes() as u64 > tier.policy.max_memory / OPTIONAL_SHARE / holders
        {
            return Lacking::default();
        }
        let is_excessive = tier
            .policy
            .max_load
            .is_some_and(|limit| wants.exceeds(limit));
        if tier.policy.max_load.is_none() {
            tier.note_load(row, entry.key(), &wants);
        }
        if !tier.is_crowded() {
            for piece in wants.ahead {
                tier.piece_reads.borrow_mut().request(Want::whole(piece));
            }
        }
        Lacking {
            pieces: wants.needed,
            is_excessive,
        }
    }

    /// Begins to read a piece of the value of `key`, unless that is under way.
    pub(crate) fn fetch_piece(&mut self, key: &[u8], want: Want) {
        self.log_large_load();
        let request = tier_of(&mut self.tier).piece_reads.get_mut().request(want);
        request
            .waiter
            .get_or_insert_with(|| (key.into(), self.meter.now()));
    }

    /// Begins to read a task's own copies of pieces. They may be from the file of any shard.
    pub fn fetch_piece_copies(&mut self, copies: &[Arc<Piece>]) {
        let reads = tier_of(&mut self.tier).piece_reads.get_mut();
        for copy in copies.iter().filter(|copy| !copy.is_loaded()) {
            reads.request(Want::whole(copy.clone())).is_data = false;
        }
    }

    /// The state of one of these reads.
    pub fn poll_piece_copy(&mut self, copy: &Arc<Piece>) -> Poll<Result<(), CommandError>> {
        let reads = tier_of(&mut self.tier).piece_reads.get_mut();
        if copy.is_loaded() {
            Poll::Ready(Ok(()))
        } else if reads.is_requested(PieceId::of(copy)) {
            Poll::Pending
        } else {
            Poll::Ready(Err(UNREADABLE))
        }
    }

    /// Loads a piece of the value of `key`, while the whole shard waits.
    ///
    /// # Errors
    /// The disk did not return it.
    pub fn load_piece_blocking(&mut self, key: &[u8], piece: &Piece) -> Result<(), CommandError> {
        tier_of(&mut self.tier).counts.blocking_reads += 1;
        piece
            .load_blocking()
            .map_err(|error| self.note_unreadable(key, &error))
    }

    /// Loads the next piece whose read has ended. Returns it, and true unless the read has failed.
    pub(crate) fn next_fetched_piece(&mut self) -> Option<(PieceId, bool)> {
        let tier = self.tier.as_mut()?;
        let (
            Request {
                want,
                is_data,
                waiter,
            },
            bytes,
        ) = tier.piece_reads.get_mut().next_arrived()?;
        tier.counts.reads += 1;
        tier.counts.read_bytes += want.piece.size() as u64;
        if let Some((_, began)) = waiter {
            tier.longest_fetch = tier
                .longest_fetch
                .max(self.meter.now().saturating_sub(began));
        }
        // A search may match everywhere. It learns that before it has filled memory.
        let limit = tier.policy.max_load.unwrap_or(tier.large_load());
        let room = (limit / 2).saturating_sub(tier.loaded_bytes());
        let result = bytes.and_then(|bytes| match (want.sought, &want.only_nodes) {
            (Some(element), _) => want.piece.search(&bytes, element, room),
            (None, Some(indices)) => want.piece.load_nodes(&bytes, indices),
            (None, None) => want.piece.load(&bytes),
        });
        if is_data {
            want.piece.charge(&tier.loaded);
        }
        match (&result, waiter) {
            (Ok(()), _) => {}
            (Err(error), Some((key, _))) => _ = self.note_unreadable(&key, error),
            (Err(error), None) => {
                tier.counts.errors += 1;
                self.warn(|| format!("Can't read a piece of a value from tier-dir: {error}"));
            }
        }
        Some((PieceId::of(&want.piece), result.is_ok()))
    }

    /// Loads the pieces that a command needs at its word `at`, while the whole shard waits.
    pub(crate) fn fetch_pieces_blocking(
        &mut self,
        row: &Command,
        db: DbIndex,
        args: &Args<'_>,
        at: usize,
    ) -> Result<(), CommandError> {
        while self.tier.is_some()
            && let Some(entry) = self.database(db).get(Key::new(args.at(at), self.seed))
            && let lacking = self.lacking_pieces(row, args, at, entry)
            && !lacking.pieces.is_empty()
        {
            if lacking.is_excessive {
                return Err(Unavailable::TooLarge.error());
            }
            self.log_large_load();
            for Want { piece, .. } in lacking.pieces {
                self.load_piece_blocking(args.at(at), &piece)?;
                piece.charge(&tier_of(&mut self.tier).loaded);
            }
        }
        Ok(())
    }
}
