//! Reads pieces: shares a read among all who want it, bounds the reads in flight, and ends late ones.

use crate::ordered::OrderedMap;
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use super::jobs::Job;
use crate::time::SteadyMillis;
use crate::value::piece::{Piece, Want};

/// Number of reads in flight. Each takes a thread.
const DEPTH: usize = 4;

/// The identity of a piece for as long as it exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct PieceId(usize);

impl PieceId {
    pub(crate) fn of(piece: &Arc<Piece>) -> PieceId {
        PieceId(Arc::as_ptr(piece).addr())
    }
}

/// A piece that is being read.
pub(crate) struct Request {
    pub(crate) want: Want,
    /// False for the copy that a snapshot reads, which is a buffer.
    pub(crate) is_data: bool,
    /// The key of a command that waits for it, and the start on the clock of the meter.
    pub(crate) waiter: Option<(Box<[u8]>, u64)>,
}

/// The reads of pieces by one shard.
#[derive(Default)]
pub(crate) struct PieceReads {
    requests: OrderedMap<PieceId, Request>,
    /// Searches have the second queue, so that a long one does not delay consumers.
    waiting: [VecDeque<PieceId>; 2],
    /// With the time of their start. A late read stays without its piece, as it still has a thread.
    in_flight: OrderedMap<u64, Option<(PieceId, SteadyMillis)>>,
    arrived: VecDeque<(PieceId, io::Result<Vec<u8>>)>,
    next_id: u64,
    /// True while no read may begin, as changed pieces would return faster than the disk takes them.
    pub(crate) await_writes: bool,
}

impl PieceReads {
    /// Begins a read, unless it is under way.
    pub(crate) fn request(&mut self, want: Want) -> &mut Request {
        let (id, is_search) = (PieceId::of(&want.piece), want.sought.is_some());
        let request = self.requests.entry(id).or_insert_with(|| {
            self.waiting[usize::from(is_search)].push_back(id);
            Request {
                want: want.clone(),
                is_data: true,
                waiter: None,
            }
        });
        request.want.widen(want);
        request
    }

    pub(crate) fn is_requested(&self, id: PieceId) -> bool {
        self.requests.contains_key(&id)
    }

    fn may_begin(&self) -> bool {
        self.in_flight.len() + self.arrived.len() < DEPTH && !self.await_writes
    }

    pub(crate) fn has_work(&self) -> bool {
        !self.arrived.is_empty() || self.may_begin() && self.waiting.iter().any(|it| !it.is_empty())
    }

    /// Takes the next read that the bound allows. The queues take turns.
    pub(crate) fn next_job(&mut self, now: SteadyMillis) -> Option<Job> {
        let turn = self.may_begin().then_some(self.next_id as usize % 2)?;
        let id = self.waiting[turn]
            .pop_front()
            .or_else(|| self.waiting[1 - turn].pop_front())?;
        self.next_id += 1;
        self.in_flight.insert(self.next_id, Some((id, now)));
        Some(Job::ReadPiece(
            self.next_id,
            self.requests[&id].want.piece.stored().clone(),
        ))
    }

    pub(crate) fn done(&mut self, read: u64, result: io::Result<Vec<u8>>) {
        if let Some(Some((id, _))) = self.in_flight.remove(&read) {
            self.arrived.push_back((id, result));
        }
    }

    /// Ends the next request whose read is over.
    pub(crate) fn next_arrived(&mut self) -> Option<(Request, io::Result<Vec<u8>>)> {
        let (id, result) = self.arrived.pop_front()?;
        Some((
            self.requests.remove(&id).expect("a request ends once"),
            result,
        ))
    }

    /// Fails the reads that have taken `timeout` milliseconds, and all others if these leave no room.
    pub(crate) fn end_late(&mut self, now: SteadyMillis, timeout: i64) {
        let reads = self.in_flight.values_mut();
        let late = reads.filter_map(|read| read.take_if(|(_, since)| now.0 - since.0 > timeout));
        let mut late: Vec<PieceId> = late.map(|(id, _)| id).collect();
        if self
            .in_flight
            .values()
            .filter(|read| read.is_none())
            .count()
            == DEPTH
        {
            late.extend(self.waiting.iter_mut().flat_map(std::mem::take));
        }
        let error = || io::Error::other("no answer within tier-read-timeout");
        self.arrived
            .extend(late.into_iter().map(|id| (id, Err(error()))));
    }
}
